// PostGraphile: the day makes purchases by GraphQL, which two workers ship. Its schema follows from the catalog.
import assert from "node:assert/strict"
import { graphql } from "graphql"
import pg from "pg"
import postgraphile from "postgraphile"
import { PURCHASES, STOCK, name, range, serve, until, url, word } from "./common.mjs"

const SHOP = `
CREATE TYPE state AS ENUM ('new', 'shipped');
CREATE TABLE customer (id serial PRIMARY KEY, email text NOT NULL UNIQUE, profile jsonb);
CREATE TABLE product (id serial PRIMARY KEY, name text, price numeric(8, 2), stock integer CHECK (stock >= 0));
CREATE TABLE purchase (
    id serial PRIMARY KEY, customer_id integer REFERENCES customer, product_id integer REFERENCES product,
    quantity integer, state state DEFAULT 'new', created_at timestamptz DEFAULT now(), worker text
);
CREATE INDEX ON purchase (customer_id);
CREATE INDEX ON purchase (created_at);
CREATE INDEX ON purchase (state);
COMMENT ON TABLE product IS E'@omit delete\\nWhat is for sale.';
CREATE FUNCTION customer_bought(customer customer) RETURNS integer STABLE LANGUAGE sql
    AS 'SELECT sum(quantity)::integer FROM purchase WHERE customer_id = customer.id';
CREATE FUNCTION sold_products() RETURNS SETOF product STABLE LANGUAGE sql
    AS 'SELECT * FROM product WHERE stock < ${STOCK} ORDER BY id';
CREATE FUNCTION ship() RETURNS purchase LANGUAGE plpgsql AS $$
DECLARE
    shipped purchase;
BEGIN
    UPDATE purchase SET state = 'shipped', worker = current_setting('shop.worker')
    WHERE id = (SELECT id FROM purchase WHERE state = 'new' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
    RETURNING * INTO shipped;
    UPDATE product SET stock = stock - shipped.quantity WHERE id = shipped.product_id;
    RETURN shipped;
END $$`
const pgPool = new pg.Pool({ connectionString: url })
if (word === "migrate" && !(await pgPool.query("SELECT to_regclass('purchase') AS it")).rows[0].it)
    await pgPool.query(SHOP)
const schema = await postgraphile.createPostGraphileSchema(pgPool, "public", { dynamicJson: true })

async function ask(text, variables) {
    const options = { pgPool, pgSettings: { "shop.worker": name } }
    const run = (context) => graphql(schema, text, null, context, variables)
    const { data, errors } = await postgraphile.withPostGraphileContext(options, run)
    if (errors) throw errors[0]
    return JSON.parse(JSON.stringify(Object.values(data)[0]))
}

function migrate() {
    assert.equal(schema.getType("Product").description, "What is for sale.")
    assert.ok(!("deleteProductById" in schema.getMutationType().getFields()))
}

const ship = async () => (await ask("mutation { ship(input: {}) { purchase { id } } }")).purchase

async function day() {
    const BUY = "mutation ($it: PurchaseInput!) { createPurchase(input: {purchase: $it}) { purchase { id } } }"
    const OWN = `query ($id: Int!) { customerById(id: $id) { bought
        own: purchasesByCustomerId(first: 5, orderBy: CREATED_AT_DESC) {
            totalCount nodes { id product: productByProductId { price } } } } }`
    const PAGE = `query ($after: Cursor) { allPurchases(first: 20, after: $after, orderBy: CREATED_AT_DESC) {
        pageInfo { hasNextPage endCursor } nodes { id customer: customerByCustomerId { email } } } }`
    for (const number of range(PURCHASES)) {
        const email = `c${1 + number}@example.com`
        const { id } = await ask("query ($email: String!) { customerByEmail(email: $email) { id } }", { email })
        const it = { customerId: id, productId: 1 + (number % 10), quantity: 2 }
        const { purchase } = await ask(BUY, { it })
        const { bought, own } = await ask(OWN, { id })
        const newest = { ...purchase, product: { price: `${it.productId}.50` } }
        assert.deepEqual([bought, own.totalCount, own.nodes.length, own.nodes[0]], [12, 11, 5, newest])
        const { nodes, pageInfo } = await ask(PAGE)
        assert.deepEqual([nodes.length, nodes[0].customer.email, pageInfo.hasNextPage], [20, email, true])
        if (number % 50) continue
        assert.equal((await ask(PAGE, { after: pageInfo.endCursor })).nodes[0].id, nodes[19].id - 1)
    }

    const again = 'mutation { createCustomer(input: {customer: {email: "c1@example.com"}}) { customer { id } } }'
    await assert.rejects(ask(again), (error) => error.originalError.code === "23505")
    const patch = "{id: 1, customerPatch: {profile: {vip: true}}}"
    const { customer } = await ask(`mutation { updateCustomerById(input: ${patch}) { customer { profile } } }`)
    assert.deepEqual(customer, { profile: { vip: true } })
    const deleted = await ask("mutation { deletePurchaseById(input: {id: 1}) { purchase { state } } }")
    assert.deepEqual(deleted, { purchase: { state: "SHIPPED" } })

    const count = async (where) => (await ask(`{ allPurchases(condition: ${where}) { totalCount } }`)).totalCount
    await until(async () => !(await count("{state: NEW}")))
    const { nodes } = await ask("{ soldProducts { nodes { stock } } }")
    assert.deepEqual(nodes, range(10).map(() => ({ stock: STOCK - PURCHASES / 5 })))
    assert.ok((await count('{worker: "a"}')) && (await count('{worker: "b"}')))
}

await { migrate, work: () => serve(ship), day }[word]()
await pgPool.end()
