// Kysely: the day makes purchases, which two workers ship.
import assert from "node:assert/strict"
import { Kysely, Migrator, PostgresDialect, sql } from "kysely"
import { jsonArrayFrom, jsonObjectFrom } from "kysely/helpers/postgres"
import pg from "pg"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const db = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString: url }) }) })

async function createShop({ schema }) {
    const table = (title) =>
        schema.createTable(title).addColumn("id", "integer", (id) => id.primaryKey().generatedAlwaysAsIdentity())
    await schema.createType("state").asEnum(["new", "shipped"]).execute()
    await table("customer")
        .addColumn("email", "text", (email) => email.unique())
        .addColumn("profile", "jsonb")
        .execute()
    await table("product")
        .addColumn("name", "text")
        .addColumn("price", "numeric(8, 2)")
        .addColumn("stock", "integer", (stock) => stock.check(sql`stock >= 0`))
        .execute()
    await table("purchase")
        .addColumn("customer_id", "integer", (id) => id.references("customer.id").onDelete("cascade"))
        .addColumn("product_id", "integer", (id) => id.references("product.id"))
        .addColumn("quantity", "integer")
        .addColumn("state", sql`state`, (state) => state.defaultTo("new"))
        .addColumn("created_at", "timestamptz", (at) => at.defaultTo(sql`now()`))
        .execute()
    for (const columns of [["customer_id", "created_at desc"], ["created_at"], ["state", "id"]])
        await schema.createIndex(`purchase_${columns[0]}`).on("purchase").columns(columns).execute()
}

async function migrate() {
    const migrations = {
        1: { up: createShop },
        2: { up: ({ schema }) => schema.alterTable("purchase").addColumn("worker", "text").execute() },
    }
    const { error } = await new Migrator({ db, provider: { getMigrations: async () => migrations } }).migrateUp()
    assert.ifError(error)
    const { columns } = (await db.introspection.getTables()).find((table) => table.name === "purchase")
    assert.equal(columns.find((column) => column.name === "state").dataType, "state")
}

const waiting = (from) => from.selectFrom("purchase").select("id").where("state", "=", "new").orderBy("id").limit(1)

const ship = () =>
    db
        .with("shipped", (query) =>
            query
                .updateTable("purchase")
                .set({ state: "shipped", worker: name })
                .where("id", "=", (from) => waiting(from).forUpdate().skipLocked())
                .returningAll(),
        )
        .updateTable("product")
        .from("shipped")
        .set({ stock: sql`stock - quantity` })
        .whereRef("product.id", "=", "product_id")
        .returning("shipped.id")
        .executeTakeFirst()

async function day() {
    const customers = db.selectFrom("customer")
    const related = (from, table) =>
        jsonObjectFrom(from.selectFrom(table).selectAll().whereRef(`${table}.id`, "=", `${table}_id`)).as(table)
    const newest = (from) =>
        from
            .selectFrom("purchase")
            .select((row) => ["id", related(row, "product")])
            .orderBy("created_at", "desc")
    for (const number of range(PURCHASES)) {
        const known = customers.select("id").where("email", "=", `c${1 + number}@example.com`)
        const values = { customer_id: known, product_id: 1 + (number % 10), quantity: 2 }
        const purchase = await db.insertInto("purchase").values(values).returningAll().executeTakeFirst()
        const { own } = await known
            .select((row) => jsonArrayFrom(newest(row).whereRef("customer_id", "=", "customer.id").limit(5)).as("own"))
            .executeTakeFirst()
        assert.deepEqual([own.length, own[0].id, own[0].product.price], [5, purchase.id, values.product_id + 0.5])
        const page = await newest(db).select((row) => related(row, "customer")).limit(20).execute()
        assert.deepEqual([page.length, page[0].customer.id], [20, purchase.customer_id])
    }

    const add = (values) => db.insertInto("customer").values(values)
    const guests = await add(range(500).map((n) => ({ email: `guest${n}@example.com` }))).returning("id").execute()
    await db.insertInto("purchase").values(guests.map(({ id }) => ({ customer_id: id, state: "shipped" }))).execute()
    await assert.rejects(add({ email: "c1@example.com" }).execute(), { code: "23505" })
    const profile = { vip: true }
    await add({ email: "c1@example.com" }).onConflict((on) => on.column("email").doUpdateSet({ profile })).execute()
    assert.deepEqual(await customers.select("id").where("profile", "@>", profile).execute(), [{ id: 1 }])
    const { numDeletedRows } = await db.deleteFrom("customer").where("email", "like", "guest%").executeTakeFirst()
    assert.equal(numDeletedRows, 500n)

    await until(async () => !(await waiting(db).executeTakeFirst()))
    const { stock } = await db.selectFrom("product").select(db.fn.sum("stock").as("stock")).executeTakeFirst()
    assert.equal(100 * STOCK - stock, 2 * PURCHASES)
    const workers = await db.selectFrom("purchase").select("worker").distinct().orderBy("worker").execute()
    assert.deepEqual(workers.map((row) => row.worker), ["a", "b", null])
    const sales = await db
        .selectFrom("purchase")
        .innerJoin("product", "product.id", "product_id")
        .select(["name", db.fn.sum("quantity").as("sum")])
        .groupBy("product.id")
        .execute()
    const { count } = await customers.select(db.fn.countAll().as("count")).executeTakeFirst()
    assert.deepEqual([sales.length, sales.reduce((all, { sum }) => all + +sum, 0)], [97, 10 * count + 2 * PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await db.destroy()
