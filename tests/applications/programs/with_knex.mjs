// Knex: the day makes purchases, which two workers ship.
import assert from "node:assert/strict"
import Knex from "knex"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const knex = Knex({ client: "pg", connection: url, log: { warn: console.error, error: console.error } })
const migrations = {
    shop: {
        up: ({ schema }) =>
            schema
                .createTable("customer", (table) => {
                    table.increments()
                    table.string("email").notNullable().unique()
                    table.jsonb("profile").defaultTo("{}").index("customer_profile", "gin")
                })
                .createTable("product", (table) => {
                    table.increments()
                    table.string("name").comment("as on the label")
                    table.decimal("price")
                    table.integer("stock").checkPositive()
                })
                .createTable("purchase", (table) => {
                    table.increments()
                    table.integer("customer_id").references("customer.id").onDelete("CASCADE").index()
                    table.integer("product_id").references("product.id")
                    table.smallint("quantity")
                    table.enu("state", ["new", "shipped"]).defaultTo("new").index()
                    table.timestamp("created_at").defaultTo(knex.fn.now()).index()
                }),
        down: ({ schema }) => schema.dropTable("purchase").dropTable("product").dropTable("customer"),
    },
    worker: {
        up: ({ schema }) =>
            schema.alterTable("purchase", (table) => {
                table.text("worker")
                table.integer("quantity").notNullable().alter()
            }),
        down: ({ schema }) => schema.alterTable("purchase", (table) => table.dropColumn("worker")),
    },
}

async function migrate() {
    const migrationSource = {
        getMigrations: async () => Object.keys(migrations),
        getMigrationName: (key) => key,
        getMigration: async (key) => migrations[key],
    }
    await knex.migrate.down({ migrationSource })
    await knex.migrate.latest({ migrationSource })
    const { type, nullable } = await knex("purchase").columnInfo("quantity")
    assert.deepEqual([type, nullable], ["integer", false])
}

const ship = () =>
    knex.transaction(async (trx) => {
        const purchase = await trx("purchase").where({ state: "new" }).orderBy("id").forUpdate().skipLocked().first()
        if (!purchase) return false
        await trx("product").where({ id: purchase.product_id }).decrement("stock", purchase.quantity)
        return trx("purchase").where({ id: purchase.id }).update({ state: "shipped", worker: name })
    })

async function day() {
    const newest = () =>
        knex("purchase")
            .join("product", "product.id", "product_id")
            .select("purchase.*", "price")
            .orderBy("created_at", "desc")
    for (const number of range(PURCHASES)) {
        const customer = await knex("customer").where("email", `c${1 + number}@example.com`).first()
        const purchase = { customer_id: customer.id, product_id: 1 + (number % 10), quantity: 2 }
        const [{ id }] = await knex("purchase").insert(purchase, "id")
        const own = await newest().where({ customer_id: customer.id }).limit(5)
        assert.deepEqual([own.length, own[0].id, own[0].price], [5, id, `${purchase.product_id}.50`])
        const page = await newest().join("customer", "customer.id", "customer_id").select("email").limit(20)
        assert.deepEqual([page.length, page[0].email], [20, customer.email])
    }

    const emails = range(500).map((number) => ({ email: `guest${number}@example.com` }))
    const guests = await knex.batchInsert("customer", emails, 100).returning("id")
    await knex("purchase").insert(guests.map(({ id }) => ({ customer_id: id, quantity: 1, state: "shipped" })))
    const email = "c1@example.com"
    await assert.rejects(knex("customer").insert({ email }), { code: "23505", constraint: "customer_email_unique" })
    await knex("customer").insert({ email, profile: { vip: true } }).onConflict("email").merge()
    assert.deepEqual(await knex("customer").whereJsonSupersetOf("profile", { vip: true }).pluck("id"), [1])
    assert.deepEqual(await knex("customer").whereJsonPath("profile", "$.tier", ">", 4), [])
    assert.equal(await knex("customer").whereLike("email", "guest%").delete(), 500)

    await until(async () => !(await knex("purchase").where({ state: "new" }).first()))
    assert.equal(100 * STOCK - (await knex("product").sum("stock").first()).sum, 2 * PURCHASES)
    assert.deepEqual(await knex("purchase").distinct().orderBy("worker").pluck("worker"), ["a", "b", null])
    const sales = await knex("purchase").join("product", "product.id", "product_id").groupBy("name").sum("quantity")
    const { count } = await knex("customer").count().first()
    assert.deepEqual([sales.length, sales.reduce((all, { sum }) => all + +sum, 0)], [97, 10 * count + 2 * PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await knex.destroy()
