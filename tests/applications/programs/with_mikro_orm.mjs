// MikroORM: the day makes purchases, which two workers ship. Its migrations follow from the entities and the catalog.
import assert from "node:assert/strict"
import { existsSync, writeFileSync } from "node:fs"
import { EntitySchema, LockMode, MikroORM, UniqueConstraintViolationException, raw } from "@mikro-orm/postgresql"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const isFirstRelease = !existsSync("released")
const id = { type: "integer", primary: true }
const Customer = new EntitySchema({
    name: "Customer",
    properties: { id, email: { type: "string", unique: true }, profile: { type: "json", nullable: true } },
})
const Product = new EntitySchema({
    name: "Product",
    properties: {
        id,
        name: { type: "text", comment: "as on the label" },
        price: { type: "decimal", precision: 8, scale: 2 },
        stock: { type: "integer" },
    },
    checks: [{ name: "in_stock", expression: "stock >= 0" }],
})
const Purchase = new EntitySchema({
    name: "Purchase",
    properties: {
        id,
        customer: { kind: "m:1", entity: "Customer", deleteRule: "cascade", index: true },
        product: { kind: "m:1", entity: "Product" },
        quantity: { type: isFirstRelease ? "smallint" : "integer" },
        state: { enum: true, items: ["new", "shipped"], default: "new", index: true },
        createdAt: { type: "datetime", defaultRaw: "now()", index: true },
        ...(isFirstRelease ? {} : { worker: { type: "text", nullable: true } }),
    },
})
const orm = await MikroORM.init({ clientUrl: url, entities: [Customer, Product, Purchase] })

async function migrate() {
    await orm.schema.updateSchema()
    assert.equal(await orm.schema.getUpdateSchemaSQL({ wrap: false }), "") // nothing is left to change
    writeFileSync("released", "")
}

const ship = () =>
    orm.em.fork().transactional(async (em) => {
        const options = { orderBy: { id: "asc" }, lockMode: LockMode.PESSIMISTIC_PARTIAL_WRITE }
        const purchase = await em.findOne(Purchase, { state: "new" }, options)
        if (!purchase) return false
        purchase.product.stock = raw("stock - ?", [purchase.quantity])
        return em.assign(purchase, { state: "shipped", worker: name })
    })

async function day() {
    const em = orm.em.fork()
    const orderBy = { createdAt: "desc" }
    for (const number of range(PURCHASES)) {
        const customer = await em.findOneOrFail(Customer, { email: `c${1 + number}@example.com` })
        const purchase = em.create(Purchase, { customer, product: 1 + (number % 10), quantity: 2 })
        await em.flush()
        const own = await em.find(Purchase, { customer }, { populate: ["product"], orderBy, limit: 5 })
        assert.deepEqual([own.length, own[0].id, own[0].product.price], [5, purchase.id, `${1 + (number % 10)}.50`])
        const page = await em.find(Purchase, {}, { populate: ["product", "customer"], orderBy, limit: 20 })
        assert.deepEqual([page.length, page[0].customer.email], [20, customer.email])
        em.clear()
    }

    const guests = range(500).map((number) => em.create(Customer, { email: `guest${number}@example.com` }))
    for (const customer of guests) em.create(Purchase, { customer, product: 100, quantity: 1, state: "shipped" })
    await em.flush()
    for (const guest of guests) guest.profile = { guest: guest.id } // one UPDATE, with a CASE of 500 branches
    await em.flush()
    await assert.rejects(em.insert(Customer, { email: "c1@example.com" }), UniqueConstraintViolationException)
    await em.upsert(Customer, { email: "c1@example.com", profile: { vip: true } })
    assert.equal((await em.findOne(Customer, { profile: { vip: true } })).id, 1)
    assert.equal(await em.nativeDelete(Customer, { profile: { guest: { $gt: 0 } } }), 500)

    await until(async () => !(await em.count(Purchase, { state: "new" })))
    em.clear()
    assert.equal((await em.findAll(Product)).reduce((all, { stock }) => all + STOCK - stock, 0), 2 * PURCHASES)
    const workers = await em.qb(Purchase).select("worker", true).orderBy({ worker: "asc" }).execute()
    assert.deepEqual(workers.map((row) => row.worker), ["a", "b", null])
    const sales = await em.qb(Purchase).select(raw("sum(quantity)")).join("product", "p").groupBy("p.name").execute()
    const count = await em.count(Customer)
    assert.deepEqual([sales.length, sales.reduce((all, { sum }) => all + +sum, 0)], [97, 10 * count + 2 * PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await orm.close()
