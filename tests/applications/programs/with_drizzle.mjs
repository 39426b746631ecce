// Drizzle: the day makes purchases, which two workers ship. Its kit writes the migration, and reads the catalog back.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { count, desc, eq, like, relations, sql, sum } from "drizzle-orm"
import { drizzle } from "drizzle-orm/node-postgres"
import { check, index, integer, jsonb, numeric, pgEnum, pgTable, serial, text, timestamp } from "drizzle-orm/pg-core"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const state = pgEnum("state", ["new", "shipped"])
const customer = pgTable("customer", { id: serial().primaryKey(), email: text().notNull().unique(), profile: jsonb() })
const product = pgTable(
    "product",
    {
        id: integer().primaryKey().generatedAlwaysAsIdentity(),
        name: text(),
        price: numeric({ precision: 8, scale: 2 }),
        stock: integer(),
    },
    () => [check("in_stock", sql`stock >= 0`)],
)
const purchase = pgTable(
    "purchase",
    {
        id: serial().primaryKey(),
        customerId: integer("customer_id").references(() => customer.id, { onDelete: "cascade" }),
        productId: integer("product_id").references(() => product.id),
        quantity: integer(),
        state: state().default("new"),
        createdAt: timestamp("created_at", { withTimezone: true }).defaultNow(),
        worker: text(),
    },
    (row) => [index().on(row.customerId), index().on(row.createdAt), index().on(row.state)],
)
const schema = {
    state,
    customer,
    product,
    purchase,
    ofCustomer: relations(customer, ({ many }) => ({ purchases: many(purchase) })),
    ofPurchase: relations(purchase, ({ one }) => ({
        customer: one(customer, { fields: [purchase.customerId], references: [customer.id] }),
        product: one(product, { fields: [purchase.productId], references: [product.id] }),
    })),
}
const db = drizzle(url, { schema })

async function migrate() {
    const { pushSchema } = createRequire(import.meta.url)("drizzle-kit/api")
    await (await pushSchema(schema, db)).apply()
    assert.deepEqual((await pushSchema(schema, db)).statementsToExecute, []) // nothing is left to change
}

const waiting = (from) => from.select().from(purchase).where(eq(purchase.state, "new")).orderBy(purchase.id).limit(1)

const ship = () =>
    db.transaction(async (tx) => {
        const [next] = await waiting(tx).for("update", { skipLocked: true })
        if (!next) return false
        await tx.update(product).set({ stock: sql`stock - ${next.quantity}` }).where(eq(product.id, next.productId))
        return tx.update(purchase).set({ state: "shipped", worker: name }).where(eq(purchase.id, next.id))
    })

async function day() {
    const orderBy = desc(purchase.createdAt)
    for (const number of range(PURCHASES)) {
        const where = eq(customer.email, `c${1 + number}@example.com`)
        const buyer = await db.query.customer.findFirst({ where })
        const values = { customerId: buyer.id, productId: 1 + (number % 10), quantity: 2 }
        const [{ id }] = await db.insert(purchase).values(values).returning()
        const purchases = { with: { product: true }, orderBy, limit: 5 }
        const own = (await db.query.customer.findFirst({ where, with: { purchases } })).purchases
        assert.deepEqual([own.length, own[0].id, +own[0].product.price], [5, id, values.productId + 0.5])
        const page = await db.query.purchase.findMany({ with: { customer: true, product: true }, orderBy, limit: 20 })
        assert.deepEqual([page.length, page[0].customer], [20, buyer])
    }

    const add = (values) => db.insert(customer).values(values)
    const guests = await add(range(500).map((number) => ({ email: `guest${number}@example.com` }))).returning()
    await db.insert(purchase).values(guests.map(({ id }) => ({ customerId: id, state: "shipped" })))
    await assert.rejects(add({ email: "c1@example.com" }), (error) => error.cause.code === "23505")
    await add({ email: "c1@example.com" }).onConflictDoUpdate({ target: customer.email, set: { profile: { vip: 1 } } })
    assert.equal((await db.query.customer.findFirst({ where: sql`profile ? 'vip'` })).id, 1)
    assert.equal((await db.delete(customer).where(like(customer.email, "guest%"))).rowCount, 500)

    await until(async () => !(await waiting(db)).length)
    const [{ stock }] = await db.select({ stock: sum(product.stock) }).from(product)
    assert.equal(100 * STOCK - stock, 2 * PURCHASES)
    const workers = await db.selectDistinct({ worker: purchase.worker }).from(purchase).orderBy(purchase.worker)
    assert.deepEqual(workers.map((row) => row.worker), ["a", "b", null])
    const sales = await db
        .select({ sold: sum(purchase.quantity) })
        .from(purchase)
        .innerJoin(product, eq(product.id, purchase.productId))
        .groupBy(product.name)
    const [{ buyers }] = await db.select({ buyers: count() }).from(customer)
    assert.deepEqual([sales.length, sales.reduce((all, row) => all + +row.sold, 0)], [97, 10 * buyers + 2 * PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await db.$client.end()
