// Parse Server on MongoDB: each worker is a server, and the day uses both by their REST interface.
import assert from "node:assert/strict"
import { once } from "node:events"
import express from "express"

process.chdir(import.meta.dirname) // the import makes a folder for logs
const { ParseServer } = await import("parse-server")

const [url, word, name] = process.argv.slice(2)
const POSTS = 60
const MASTER = { "X-Parse-Master-Key": "master" }
const SCHEMA = {
    className: "Post",
    fields: {
        title: { type: "String", required: true },
        likes: { type: "Number", defaultValue: 0 },
        tags: { type: "Array" },
        author: { type: "Pointer", targetClass: "_User" },
        fans: { type: "Relation", targetClass: "_User" },
    },
    indexes: { by_likes: { likes: -1 } },
    classLevelPermissions: Object.fromEntries(
        ["find", "count", "get", "create", "update", "delete"].map((operation) => [operation, { "*": true }]),
    ),
}

const app = express()
const listener = app.listen(0, "127.0.0.1")
await once(listener, "listening")
const own = `http://127.0.0.1:${listener.address().port}/parse`
const parse = new ParseServer({
    databaseURI: url,
    appId: "shop",
    masterKey: "master",
    maintenanceKey: "maintenance",
    serverURL: own,
    silent: true,
    logsFolder: null,
    encodeParseObjectInCloudFunction: true,
    enableInsecureAuthAdapters: false,
    idempotencyOptions: { paths: ["classes/Post"], ttl: 60 },
    ...(word === "migrate" && { schema: { definitions: [SCHEMA], strict: false } }),
})
await parse.start()
app.use("/parse", parse.app)

const asText = (value) => (typeof value === "string" ? value : JSON.stringify(value))

// The answer to a request; a failure of the server itself ends the script.
async function ask(server, method, path, body, headers = {}) {
    const response = await fetch(`${server}/${path}`, {
        method,
        headers: { "X-Parse-Application-Id": "shop", "Content-Type": "application/json", ...headers },
        body: asText(body),
    })
    assert.ok(response.status < 500, `${method} ${path}: ${response.status}`)
    return response.json()
}

function query(server, path, options, headers) {
    const texts = Object.entries(options).map(([key, value]) => [key, asText(value)])
    return ask(server, "GET", `${path}?${new URLSearchParams(texts)}`, undefined, headers)
}

async function migrate() {
    const { fields, indexes } = await ask(own, "GET", "schemas/Post", undefined, MASTER)
    assert.deepEqual([fields.fans.type, indexes.by_likes], ["Relation", { likes: -1 }])
}

async function work() {
    await ask(own, "POST", "classes/Worker", { name, address: own }, MASTER)
    console.log("ready")
    await once(process.stdin.resume(), "end")
}

async function day() {
    const [a, b] = (await query(own, "classes/Worker", { order: "name" }, MASTER)).results.map((one) => one.address)
    const ada = await ask(a, "POST", "users", { username: "Ada", password: "secret", email: "ada@example.org" })
    assert.equal((await ask(b, "POST", "users", { username: "ADA", password: "other" })).code, 202)
    const { sessionToken } = await ask(b, "POST", "login", { username: "Ada", password: "secret" })
    const asAda = { "X-Parse-Session-Token": sessionToken }
    const author = { __type: "Pointer", className: "_User", objectId: ada.objectId }
    const users = { __op: "AddRelation", objects: [author] }
    await ask(a, "POST", "roles", { name: "editors", ACL: { "*": { read: true } }, users }, MASTER)

    const posts = await Promise.all(
        [...Array(POSTS).keys()].map((number) => {
            const ACL = { [number % 3 ? "*" : "role:editors"]: { read: true, write: true } }
            const post = { title: `post ${number}`, tags: [`t${number % 4}`], author, ACL }
            return ask(number % 2 ? a : b, "POST", "classes/Post", post)
        }),
    )
    const count = async (where, headers) =>
        (await query(b, "classes/Post", { where, count: 1, limit: 0 }, headers)).count
    assert.deepEqual([await count({}), await count({}, asAda)], [(POSTS * 2) / 3, POSTS])
    assert.equal(await count({ title: { $regex: "^post 1" }, tags: { $all: ["t1"] } }, asAda), 3)

    const liked = `classes/Post/${posts[1].objectId}`
    const like = { likes: { __op: "Increment", amount: 1 } }
    await Promise.all([...Array(20).keys()].map((number) => ask(number % 2 ? a : b, "PUT", liked, like)))
    await ask(a, "PUT", liked, { fans: users, tags: { __op: "AddUnique", objects: ["top"] } })
    const [top] = (await query(b, "classes/Post", { order: "-likes", limit: 1, include: "author" }, asAda)).results
    assert.deepEqual([top.likes, top.tags, top.author.username], [20, ["t1", "top"], "Ada"])
    assert.equal(await count({ fans: author }), 1)
    const pipeline = [{ $group: { _id: null, likes: { $sum: "$likes" } } }]
    assert.equal((await query(a, "aggregate/Post", { pipeline }, MASTER)).results[0].likes, 20)
    assert.equal((await query(a, "aggregate/Post", { distinct: "tags" }, MASTER)).results.length, 5)

    const repeated = { "X-Parse-Request-Id": "once" }
    assert.ok((await ask(a, "POST", "classes/Post", { title: "once" }, repeated)).objectId)
    assert.equal((await ask(b, "POST", "classes/Post", { title: "once" }, repeated)).code, 159)
    const deletion = (post) => ({ method: "DELETE", path: `/parse/classes/Post/${post.objectId}` })
    const requests = posts.slice(0, 10).map(deletion)
    assert.ok((await ask(a, "POST", "batch", { requests }, asAda)).every((answer) => answer.success))
    assert.equal(await count({}, MASTER), POSTS - 9)

    const text = "some words ".repeat(50_000)
    const file = await ask(a, "POST", "files/note.txt", text, { ...asAda, "Content-Type": "text/plain" })
    assert.equal(await (await fetch(file.url.replace(a, b))).text(), text)
    await ask(a, "PUT", "config", { params: { motto: "hello" } }, MASTER)
    assert.deepEqual((await ask(b, "GET", "config")).params, { motto: "hello" })
    await ask(b, "POST", "logout", {}, asAda)
    assert.equal((await ask(b, "GET", "users/me", undefined, asAda)).code, 209)
    await ask(a, "DELETE", "purge/Post", undefined, MASTER)
    await ask(a, "DELETE", "schemas/Post", undefined, MASTER)
    assert.equal((await ask(a, "GET", "schemas/Post", undefined, MASTER)).code, 103)
}

await { migrate, work, day }[word]()
process.exit(0)
