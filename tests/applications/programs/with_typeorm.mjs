// TypeORM: the day makes purchases, which two workers ship. Its migrations follow from the entities and the catalog.
import assert from "node:assert/strict"
import { existsSync, writeFileSync } from "node:fs"
import { DataSource, EntitySchema, JsonContains, Like } from "typeorm"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const isFirstRelease = !existsSync("released")
const id = { type: "integer", primary: true, generated: true }
const belongsTo = (target, more) => ({ type: "many-to-one", target, joinColumn: { name: `${target}_id` }, ...more })
const entities = [
    {
        name: "customer",
        columns: {
            id,
            email: { type: "varchar", unique: true },
            profile: { type: "jsonb", default: {} },
            token: { type: "uuid", generated: "uuid" },
        },
    },
    {
        name: "product",
        columns: {
            id,
            name: { type: "text", comment: "as on the label" },
            price: { type: "numeric", precision: 8, scale: 2 },
            stock: { type: "integer" },
        },
        checks: [{ expression: "stock >= 0" }],
    },
    {
        name: "purchase",
        columns: {
            id,
            quantity: { type: "integer" },
            state: { type: "enum", enum: ["new", "shipped", ...(isFirstRelease ? [] : ["gift"])], default: "new" },
            created_at: { type: "timestamptz", createDate: true },
            ...(isFirstRelease ? {} : { worker: { type: "text", nullable: true } }),
        },
        relations: { customer: belongsTo("customer", { onDelete: "CASCADE" }), product: belongsTo("product") },
        indices: [["customer"], ["created_at"], ["state"]].map((columns) => ({ columns })),
    },
]
const source = new DataSource({ type: "postgres", url, entities: entities.map((entity) => new EntitySchema(entity)) })
await source.initialize()
const [customers, products, purchases] = entities.map((entity) => source.getRepository(entity.name))

async function migrate() {
    await source.synchronize()
    await source.runMigrations()
    assert.deepEqual((await source.driver.createSchemaBuilder().log()).upQueries, []) // nothing is left to change
    writeFileSync("released", "")
}

const ship = () =>
    source.transaction(async (manager) => {
        const purchase = await manager
            .createQueryBuilder("purchase", "purchase")
            .innerJoinAndSelect("purchase.product", "product")
            .where({ state: "new" })
            .orderBy("purchase.id")
            .limit(1)
            .setLock("pessimistic_write", undefined, ["purchase"])
            .setOnLocked("skip_locked")
            .getOne()
        if (!purchase) return false
        await manager.decrement("product", { id: purchase.product.id }, "stock", purchase.quantity)
        return manager.save("purchase", { id: purchase.id, state: "shipped", worker: name })
    })

async function day() {
    const order = { created_at: "DESC" }
    for (const number of range(PURCHASES)) {
        const customer = await customers.findOneByOrFail({ email: `c${1 + number}@example.com` })
        const product = await products.findOneBy({ id: 1 + (number % 10) })
        const purchase = await purchases.save({ customer, product, quantity: 2 })
        const where = { customer: { id: customer.id } }
        const own = await purchases.find({ where, relations: { product: true }, order, take: 5 })
        assert.deepEqual([own.length, own[0].id, own[0].product.price], [5, purchase.id, `${product.id}.50`])
        const joined = purchases.createQueryBuilder("purchase").leftJoinAndSelect("purchase.customer", "customer")
        const page = await joined.orderBy("purchase.created_at", "DESC").limit(20).getMany()
        assert.deepEqual([page.length, page[0].customer], [20, customer])
    }

    const guests = await customers.save(range(500).map((number) => ({ email: `guest${number}@example.com` })))
    await purchases.insert(guests.map((customer) => ({ customer, quantity: 1, state: "gift" })))
    await assert.rejects(customers.insert({ email: "c1@example.com" }), { code: "23505" })
    await customers.upsert({ email: "c1@example.com", profile: { vip: true } }, ["email"])
    assert.equal((await customers.findOneBy({ profile: JsonContains({ vip: true }) })).id, 1)
    assert.equal((await customers.delete({ email: Like("guest%") })).affected, 500)

    await until(async () => !(await purchases.existsBy({ state: "new" })))
    assert.equal(100 * STOCK - (await products.sum("stock")), 2 * PURCHASES)
    const workers = await purchases.createQueryBuilder().select("worker").distinct().orderBy("worker").getRawMany()
    assert.deepEqual(workers.map((row) => row.worker), ["a", "b", null])
    const sold = purchases.createQueryBuilder("purchase").innerJoin("purchase.product", "product")
    const sales = await sold.select("sum(quantity)", "sum").groupBy("product.name").getRawMany()
    const count = await customers.count()
    assert.deepEqual([sales.length, sales.reduce((all, { sum }) => all + +sum, 0)], [97, 10 * count + 2 * PURCHASES])
    const [page, all] = await purchases.findAndCount({ relations: { product: true }, order, skip: 20, take: 20 })
    assert.deepEqual([page.length, all], [20, 10 * count + PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await source.destroy()
