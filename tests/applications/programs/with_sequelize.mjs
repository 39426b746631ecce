// Sequelize: the day makes purchases, which two workers ship. The second migration compares and alters each column.
import assert from "node:assert/strict"
import { DataTypes, Op, Sequelize, UniqueConstraintError, col, fn } from "sequelize"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const define = { freezeTableName: true, underscored: true, timestamps: false }
const sequelize = new Sequelize(url, { logging: false, define })
const Customer = sequelize.define(
    "customer",
    { email: { type: DataTypes.STRING, allowNull: false }, profile: { type: DataTypes.JSONB, defaultValue: {} } },
    { indexes: [{ fields: ["email"], unique: true }, { fields: ["profile"], using: "gin" }] },
)
const Product = sequelize.define("product", {
    name: { type: DataTypes.TEXT, comment: "as on the label" },
    price: DataTypes.DECIMAL(8, 2),
    stock: DataTypes.INTEGER,
})
const Purchase = sequelize.define(
    "purchase",
    {
        quantity: DataTypes.INTEGER,
        state: { type: DataTypes.ENUM("new", "shipped"), defaultValue: "new" },
        worker: DataTypes.TEXT,
    },
    {
        timestamps: true,
        updatedAt: false,
        indexes: [["customer_id"], ["created_at"], ["state"]].map((fields) => ({ fields })),
    },
)
Customer.hasMany(Purchase, { onDelete: "CASCADE" })
Purchase.belongsTo(Customer, { onDelete: "CASCADE" })
Purchase.belongsTo(Product)

async function migrate() {
    await sequelize.sync({ alter: true })
    const { id, state } = await sequelize.getQueryInterface().describeTable("purchase")
    assert.deepEqual([id.primaryKey, state.special, state.defaultValue], [true, ["new", "shipped"], "new"])
    const references = await sequelize.getQueryInterface().getForeignKeyReferencesForTable("purchase")
    assert.deepEqual(references.map((key) => key.referencedTableName).sort(), ["customer", "product"])
}

const ship = () =>
    sequelize.transaction(async (transaction) => {
        const waiting = { where: { state: "new" }, order: ["id"], lock: true, skipLocked: true, transaction }
        const purchase = await Purchase.findOne(waiting)
        if (!purchase) return false
        await Product.decrement({ stock: purchase.quantity }, { where: { id: purchase.productId }, transaction })
        return purchase.update({ state: "shipped", worker: name }, { transaction })
    })

async function day() {
    const order = [["createdAt", "DESC"]]
    for (const number of range(PURCHASES)) {
        const customer = await Customer.findOne({ where: { email: `c${1 + number}@example.com` } })
        const purchase = await customer.createPurchase({ productId: 1 + (number % 10), quantity: 2 })
        const own = await customer.getPurchases({ include: Product, order, limit: 5 })
        assert.deepEqual([own.length, own[0].id, own[0].product.price], [5, purchase.id, `${purchase.productId}.50`])
        const page = await Purchase.findAll({ include: [Product, Customer], order, limit: 20 })
        assert.deepEqual([page.length, page[0].customer.email], [20, customer.email])
    }

    const guests = await Customer.bulkCreate(range(500).map((number) => ({ email: `guest${number}@example.com` })))
    await Purchase.bulkCreate(guests.map(({ id }) => ({ customerId: id, state: "shipped" })))
    const email = "c1@example.com"
    const isTaken = (error) => error instanceof UniqueConstraintError && error.fields.email === email
    await assert.rejects(Customer.create({ email }), isTaken)
    for (const isNew of [true, false]) // by a temporary function that catches the violation
        assert.equal((await Customer.findOrCreate({ where: { email: "guest@example.com" } }))[1], isNew)
    await Customer.upsert({ email, profile: { vip: true } })
    assert.equal((await Customer.findOne({ where: { profile: { vip: true } } })).id, 1)
    assert.equal(await Customer.destroy({ where: { email: { [Op.startsWith]: "guest" } } }), 501)

    await until(async () => !(await Purchase.count({ where: { state: "new" } })))
    assert.equal(100 * STOCK - (await Product.sum("stock")), 2 * PURCHASES)
    const workers = await Purchase.count({ attributes: ["worker"], group: "worker" })
    assert.deepEqual(new Set(workers.map((row) => row.worker)), new Set(["a", "b", null]))
    const attributes = [[fn("sum", col("quantity")), "sum"]]
    const sales = await Purchase.findAll({ attributes, include: Product, group: "product.id", raw: true })
    const firstThree = { include: Purchase, distinct: true, order: ["id"], limit: 3 }
    const { count, rows } = await Customer.findAndCountAll(firstThree)
    assert.deepEqual(rows.map((customer) => customer.purchases.length), [11, 11, 11])
    assert.deepEqual([sales.length, sales.reduce((all, { sum }) => all + +sum, 0)], [97, 10 * count + 2 * PURCHASES])
}

await { migrate, work: () => serve(ship), day }[word]()
await sequelize.close()
