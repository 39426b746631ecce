// migrate-mongo, by its command line, with migrations that change collections. The workers write through Mongoose.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { once } from "node:events"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout } from "node:timers/promises"
import mongoose from "mongoose"

const [url, word, name] = process.argv.slice(2)
const ORDERS = 100
const MIGRATIONS = {
    "1-users": {
        up: async (db) => {
            await db.collection("users").insertMany([{ _id: 1 }, { _id: 2, name: "Ada", email: "ada@example.org" }])
            await db.collection("users").createIndex({ email: 1 }, { sparse: true })
            await db.collection("sessions").createIndex({ at: 1 }, { expireAfterSeconds: 60 })
        },
        down: (db) => Promise.all(["users", "sessions"].map((collection) => db.dropCollection(collection))),
    },
    "2-rules": {
        up: async (db) => {
            const validator = { $jsonSchema: { bsonType: "object", required: ["name"] } }
            await db.command({ collMod: "users", validator, validationLevel: "moderate", validationAction: "error" })
            await db.command({ collMod: "users", index: { name: "email_1", prepareUnique: true } })
            await db.command({ collMod: "users", index: { name: "email_1", unique: true } })
            await db.command({ collMod: "sessions", index: { keyPattern: { at: 1 }, expireAfterSeconds: 3600 } })
        },
        down: (db) => db.command({ collMod: "users", validator: {}, validationLevel: "off" }),
    },
    "3-reports": {
        up: async (db) => {
            const pipeline = [
                { $group: { _id: "$user", total: { $sum: "$total" } } },
                { $lookup: { from: "users", localField: "_id", foreignField: "_id", as: "user" } },
            ]
            await db.createCollection("totals", { viewOn: "orders", pipeline })
            await db.createCollection("requests", { capped: true, size: 1_000_000, max: 1000 })
        },
        down: (db) => Promise.all(["totals", "requests"].map((collection) => db.dropCollection(collection))),
    },
}

function migrateMongo(command) {
    const folder = mkdtempSync(join(tmpdir(), "migrations-"))
    const settings = {
        mongodb: { url },
        migrationsDir: "migrations",
        changelogCollectionName: "changelog",
        lockCollectionName: "changelog_lock",
        lockTtl: 60,
        moduleSystem: "commonjs",
    }
    try {
        mkdirSync(join(folder, "migrations"))
        writeFileSync(join(folder, "migrate-mongo-config.js"), `module.exports = ${JSON.stringify(settings)}`)
        for (const [title, { up, down }] of Object.entries(MIGRATIONS)) {
            writeFileSync(join(folder, "migrations", `${title}.js`), `module.exports = { up: ${up}, down: ${down} }`)
        }
        const program = join(import.meta.dirname, "node_modules", ".bin", "migrate-mongo")
        return execFileSync(process.execPath, [program, command], { cwd: folder, encoding: "utf8" })
    } finally {
        rmSync(folder, { recursive: true })
    }
}

const { db } = (await mongoose.connect(url)).connection
const model = (title, ...schema) => mongoose.model(title, new mongoose.Schema(...schema))
const Order = model("Order", { number: { type: Number, unique: true }, user: Number, total: Number })
const Audit = model("Audit", { worker: String }, { capped: { size: 100_000, max: 10 } })
await Promise.all([Order.init(), Audit.init()])

async function migrate() {
    migrateMongo("up")
    assert.doesNotMatch(migrateMongo("status"), /PENDING/)
    await db.collection("requests").insertOne({ worker: "nobody" }) // a tailable cursor needs a first document
}

async function work() {
    const requests = db.collection("requests").find({ worker: name }, { tailable: true, awaitData: true })
    console.log("ready")
    const serving = (async () => {
        for await (const { number, isLast } of requests) {
            if (isLast) return
            await Audit.create({ worker: name })
            await Order.create({ number, user: 2, total: number })
        }
    })()
    await Promise.all([serving, once(process.stdin.resume(), "end")])
}

async function day() {
    const [users, requests, totals] = ["users", "requests", "totals"].map((title) => db.collection(title))
    for (let number = 0; number < ORDERS; number++) await requests.insertOne({ worker: "ab"[number % 2], number })
    await requests.insertMany(["a", "b"].map((worker) => ({ worker, isLast: true })))
    while ((await Order.countDocuments()) < ORDERS) await setTimeout(100)
    assert.equal(await Audit.countDocuments(), 10)
    assert.ok(await db.collection("audits").isCapped())
    const { total, user } = await totals.findOne({ _id: 2 })
    assert.deepEqual([total, user[0].name], [(ORDERS * (ORDERS - 1)) / 2, "Ada"])

    await assert.rejects(totals.insertOne({}), { code: 166 })
    await assert.rejects(users.insertOne({}), { code: 121 })
    await assert.rejects(users.insertOne({ name: "Eve", email: "ada@example.org" }), { code: 11000 })
    assert.equal((await users.updateOne({ _id: 1 }, { $set: { age: 3 } })).modifiedCount, 1)
    assert.equal((await db.collection("sessions").indexes())[1].expireAfterSeconds, 3600)
    assert.deepEqual(await Order.diffIndexes(), { toDrop: [], toCreate: [] })

    assert.equal((await db.stats()).views, 1)
    assert.ok((await db.admin().validateCollection("orders")).valid)
    assert.ok((await db.admin().listDatabases()).databases.find((entry) => entry.name === "shop").sizeOnDisk > 0)
    assert.ok((await db.admin().serverStatus()).connections.current >= 3)

    migrateMongo("down")
    migrateMongo("down")
    await users.insertOne({})
    assert.deepEqual(await db.listCollections({ type: "view" }).toArray(), [])
}

await { migrate, work, day }[word]()
await mongoose.disconnect()
