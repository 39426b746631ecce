/** The client against a real server. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rm } from "node:fs/promises";
import { after, before, mock, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { ExtData } from "@msgpack/msgpack";
import { Router } from "zeromq";

import { connect, Interval, ObjectId, PhantomError, type Database, type Timestamp } from "../src/index.js";
import { Connection } from "../src/connection.js";
import { lost } from "../src/errors.js";
import { Servers } from "../src/servers.js";
import { decode, encode } from "../src/values.js";
import { newFolder, serve, subscribe, type Server } from "./server.js";

let folder: string;
let server: Server;
let db: Database;

before(async () => {
  folder = await newFolder();
  server = await serve(folder);
  db = await connect(server.url);
});
after(async () => {
  db.close();
  await server.stop();
  await rm(folder, { recursive: true });
});

test("SQL", async () => {
  await db.sql("CREATE TABLE item (id int PRIMARY KEY, name text, price numeric(8, 2), at timestamptz, more jsonb)");
  const at = new Date("2024-01-02T03:04:05.678Z");
  const row = [1, "cup", "1.50", at, { a: [1, null] }];
  const { rowCount } = await db.sql("INSERT INTO item VALUES (?, ?, ?, ?, ?)", row);
  assert.equal(rowCount, 1);
  for (let time = 0; time < 3; time++) { // the second time by the number of the statement
    const { rows, names } = await db.sql<{ id: number; name: string }>("SELECT * FROM item WHERE id = ?", [1]);
    assert.equal(rows[0]!.name, "cup");
    assert.deepEqual(names, ["id", "name", "price", "at", "more"]);
    assert.deepEqual(
      { ...rows[0], at: undefined }, { id: 1, name: "cup", price: "1.50", at: undefined, more: { a: [1, null] } });
  }
  const { values } = await db.sql("SELECT at, at, :n + 1, 1::bigint << 62, interval '1 day' FROM item", { n: 4 });
  assert.deepEqual(values[0]!.slice(2), [5, 1n << 62n, new Interval(0, 1, 0)]);
  assert.equal(Number(values[0]![0]), at.getTime());
});

test("microseconds come back whole", async () => {
  const { values } = await db.sql("SELECT timestamptz '2024-01-02 03:04:05.123456Z' AS at");
  const at = values[0]![0] as Timestamp;
  assert.equal(at.microseconds, 456);
  assert.deepEqual((await db.sql("SELECT ? = timestamptz '2024-01-02 03:04:05.123456Z'", [at])).values, [[true]]);
});

test("large results come in pages", async () => {
  const { values } = await db.sql("SELECT i FROM generate_series(1, 25000) AS i");
  assert.equal(values.length, 25_000);
  assert.deepEqual(values.at(-1), [25_000]);
});

test("errors have codes", async () => {
  await assert.rejects(db.sql("SELECT nothing"), (error: PhantomError) => {
    assert.deepEqual([error.code, error.sqlstate, error.position], ["undefined_column", "42703", 8]);
    return error instanceof PhantomError;
  });
  await assert.rejects(db.sql("BEGIN"), /use transaction/);
  assert.equal((await db.sql("SELECT 1 AS one")).rows[0]!.one, 1);
  await assert.rejects(connect("phantomdb://127.0.0.1:1"), { code: "connection_lost" });
  await assert.rejects(connect("http://127.0.0.1"), TypeError);
});

test("documents", async () => {
  const people = db.collection<{ _id?: unknown; name?: string; n?: number; born?: Date }>("person");
  const { insertedId } = await people.insertOne({ name: "Ada", born: new Date("1815-12-10") });
  assert.ok(insertedId instanceof ObjectId);
  const ada = await people.findOne({ _id: insertedId });
  assert.equal(ada!.born!.getUTCFullYear(), 1815);
  const { insertedIds } = await people.insertMany(Array.from({ length: 2500 }, (_, n) => ({ _id: n, n })));
  assert.equal(insertedIds.length, 2500);
  const found = await people.find({ n: { $gte: 10 } }, { sort: { n: -1 }, skip: 1, projection: { _id: 0 } }).toArray();
  assert.equal(found.length, 2489);
  assert.deepEqual(found[0], { n: 2498 });
  for await (const person of people.find({}, { sort: "n" })) if (person.n === 3) break;
  assert.deepEqual(await people.updateMany({ n: { $lt: 3 } }, { $set: { name: "small" } }),
    { acknowledged: true, matchedCount: 3, modifiedCount: 3, upsertedId: null });
  const upserted = await people.updateOne({ _id: "new" }, { $inc: { n: 1 } }, { upsert: true });
  assert.deepEqual([upserted.upsertedId, upserted.matchedCount], ["new", 0]);
  assert.equal((await people.findOneAndUpdate({ _id: "new" }, { $inc: { n: 1 } }, { returnDocument: "after" }))!.n, 2);
  assert.equal(await people.countDocuments({ name: /^SM/i }), 3);
  const bulk = await people.bulkWrite([
    { insertOne: { document: { _id: "b" } } }, { deleteOne: { filter: { _id: 7 } } },
    { updateMany: { filter: { name: "small" }, update: { $unset: { n: 1 } } } }]);
  assert.deepEqual([bulk.insertedCount, bulk.modifiedCount, bulk.deletedCount], [1, 3, 1]);
  assert.deepEqual(await people.aggregate([{ $match: { name: "small" } }, { $count: "n" }]).toArray(), [{ n: 3 }]);
  assert.equal(await people.createIndex({ n: -1 }, { partialFilterExpression: { n: { $gt: 5 } } }), "n_-1");
  assert.deepEqual(await people.deleteMany({ name: "small" }), { acknowledged: true, deletedCount: 3 });
  await assert.rejects(people.insertOne({ _id: "b" }), { code: "document_duplicate_key", number: 11000 });
});

test("a search index is created, listed, updated and dropped", async () => {
  const drinks = db.collection("drink");
  await drinks.insertOne({ _id: 1, name: "Green teas" });
  const definition = { mappings: { dynamic: true } };
  const found = () => drinks.aggregate([{ $search: { text: { query: "tea", path: "name" } } }]).toArray();
  assert.equal(await drinks.createSearchIndex({ definition, name: undefined }), "default");
  assert.deepEqual(await found(), []);
  await drinks.updateSearchIndex("default", { ...definition, analyzer: "lucene.english" });
  assert.deepEqual(await found(), [{ _id: 1, name: "Green teas" }]);
  assert.deepEqual((await drinks.listSearchIndexes().toArray()).map((index) => index.name), ["default"]);
  assert.deepEqual(await drinks.listSearchIndexes("other").toArray(), []);
  await drinks.dropSearchIndex("default");
  assert.deepEqual(await drinks.listSearchIndexes().toArray(), []);
});

test("undefined in a document is null, so a filter keeps its condition", async () => {
  const users = db.collection("user");
  await users.insertMany([{ _id: 1, token: "a", address: { city: "b" } }]);
  for (const filter of [{ token: undefined }, { $and: [{ token: undefined }] }, { token: { $eq: undefined } }]) {
    assert.equal(await users.findOne(filter, { limit: undefined }), null);
    assert.deepEqual(await users.find(filter).toArray(), []);
    assert.deepEqual(await users.aggregate([{ $match: filter }]).toArray(), []);
    assert.equal((await users.bulkWrite([{ deleteMany: { filter } }])).deletedCount, 0);
    assert.equal((await users.deleteMany(filter)).deletedCount, 0);
  }
  assert.deepEqual((await db.sql("SELECT ?::jsonb", [{ a: undefined, b: 1 }])).values, [[{ b: 1 }]]);
});

test("a Map is a filter, and a Promise is none", async () => {
  const pots = db.collection("map");
  await pots.insertOne({ _id: 1, tags: new Set(["a"]) });
  assert.equal((await pots.deleteMany(new Map([["_id", 2]]) as never)).deletedCount, 0);
  await assert.rejects(pots.deleteMany(Promise.resolve({ _id: 2 }) as never), TypeError);
  assert.deepEqual(await pots.findOne(), { _id: 1, tags: ["a"] });
});

test("any key is data", async () => {
  const text = '{"_id":1,"__proto__":{"__proto__":5},"constructor":1,"ninechars":9007199254740991}';
  await db.collection("odd").insertOne(JSON.parse(text));
  const found = await db.collection("odd").findOne();
  assert.equal(JSON.stringify(found), text);
  assert.equal(Object.getPrototypeOf(found), Object.prototype);
  const { rows } = await db.sql(`SELECT '{"__proto__": 1}'::jsonb AS "__proto__"`);
  assert.equal(JSON.stringify(rows), '[{"__proto__":{"__proto__":1}}]');
});

test("an answer that cannot be read fails its call alone", async () => {
  const fake = new Router();
  await fake.bind("tcp://127.0.0.1:*");
  const answers = [Buffer.from([0xc1]), encode(7), encode([3, "error", null]),
    encode([4, "done", new ExtData(99, Buffer.of())]), encode([5, "done", 1])];
  void (async () => {
    for await (const [peer, body] of fake) {
      const [, name] = decode(body!) as unknown[];
      await fake.send([peer!, name === "hello" ? encode([0, "done", {}]) : answers.shift()!]);
    }
  })();
  const other = await connect(fake.lastEndpoint!.replace("tcp", "phantomdb"));
  const count = () => other.collection("c").countDocuments();
  for (let time = 0; time < 4; time++) await assert.rejects(count(), { code: "unreadable_answer" });
  assert.equal(await count(), 1);
  other.close();
  fake.close();
});

test("a server of an old release is refused with advice", async () => {
  const fake = new Router();
  await fake.bind("tcp://127.0.0.1:*");
  void fake.receive().then(([peer]) => fake.send([peer!, encode([0, "done", { server: "PhantomDB 0.3.0" }])]));
  await assert.rejects(connect(fake.lastEndpoint!.replace("tcp", "phantomdb")), /upgrade the server first/);
  fake.close();
});

test("many calls at a time in a transaction", async () => {
  const all = await db.transaction(
    (txn) => Promise.all(Array.from({ length: 1500 }, (_, n) => txn.sql("SELECT ?", [n]))));
  assert.deepEqual(all.at(-1)!.values, [[1499]]);
  await assert.rejects(db.transaction(() => Promise.reject(undefined)));
});

test("GraphQL", async () => {
  await db.sql("CREATE TABLE pot (id integer PRIMARY KEY, name text)");
  await db.sql("INSERT INTO pot VALUES (1, 'blue')");
  assert.deepEqual(await db.graphql("query ($id: Int!) { potById(id: $id) { name } }", { id: 1 }),
    { data: { potById: { name: "blue" } } });
  assert.ok((await db.graphql("{ nothing }")).errors);
});

test("transactions", async () => {
  await db.sql("CREATE TABLE account (id integer PRIMARY KEY, balance integer)");
  await db.sql("INSERT INTO account VALUES (1, 100), (2, 0)");
  const result = await db.transaction(async (txn) => {
    await txn.sql("UPDATE account SET balance = 90 WHERE id = 1");
    await txn.collection("note").insertOne({ _id: 1 });
    await assert.rejects(txn.savepoint(async () => {
      await txn.sql("DELETE FROM account");
      throw new RangeError("no");
    }), RangeError);
    assert.equal((await db.sql("SELECT balance FROM account WHERE id = 1")).rows[0]!.balance, 100);
    return "done";
  });
  assert.equal(result, "done");
  await assert.rejects(db.transaction(async (txn) => {
    await txn.sql("DELETE FROM account");
    throw new RangeError("no");
  }), RangeError);
  assert.deepEqual((await db.sql("SELECT * FROM account ORDER BY id")).values, [[1, 90], [2, 0]]);
  assert.equal(await db.collection("note").countDocuments(), 1);
});

test("conflicts do not reach the user, and take few tries", async (context) => {
  context.mock.method(Date, "now", () => 0); // a pause of the machine makes no function slow
  let tries = 0;
  await db.sql("CREATE TABLE counter (id integer PRIMARY KEY, n integer)");
  await db.sql("INSERT INTO counter VALUES (1, 0)");
  const work = async (): Promise<void> => {
    for (let time = 0; time < 50; time++) {
      await db.transaction(async (txn) => {
        tries++;
        const { rows } = await txn.sql<{ n: number }>("SELECT n FROM counter");
        await txn.sql("UPDATE counter SET n = ?", [rows[0]!.n + 1]);
      });
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  assert.equal((await db.sql("SELECT n FROM counter")).rows[0]!.n, 200);
  assert.ok(tries < 200 * 1.05, `${tries} tries`);
});

test("a function that was slow once holds its reads when it is fast again", async (context) => {
  await db.sql("CREATE TABLE pair (id integer PRIMARY KEY, n integer); INSERT INTO pair VALUES (1, 0), (2, 0)");
  let now = Date.now(), tries = 0, other: Promise<unknown> | undefined;
  context.mock.method(Date, "now", () => now);
  await db.transaction(async (txn) => {
    if (++tries === 1) now += 2000;
    await txn.sql("SELECT n FROM pair WHERE id = 1");
    other = db.sql("UPDATE pair SET n = n + 1 WHERE id = 1");
    if (tries < 3) await other;
    else assert.equal(await Promise.race([other, sleep(100, "waits")]), "waits");
    await txn.sql("UPDATE pair SET n = n + 1 WHERE id = 2");
  });
  await other;
  assert.deepEqual((await db.sql("SELECT n FROM pair ORDER BY id")).values, [[3], [1]]);
});

test("currval() never gives the number of another caller", async () => {
  await db.sql("CREATE TABLE ticket (id serial PRIMARY KEY, who text)");
  const insert = "INSERT INTO ticket (who) VALUES ('ann')", read = "SELECT currval('ticket_id_seq')";
  const takers = [
    () => db.sql(insert),
    () => db.executeMany("INSERT INTO ticket (who) VALUES (?)", [["ben"]]),
    () => db.graphql('mutation { insertTicket(rows: {who: "cy"}) { id } }'),
    () => db.collection("ticket").insertOne({ who: "cy" }),
    () => db.copyFrom("COPY ticket (who) FROM STDIN", "di\n"),
    () => db.sql("SELECT nextval('ticket_id_seq') / 0").catch(() => {}),
    () => db.transaction((txn) => txn.sql(insert)),
  ];
  for (const take of [...takers, ...takers]) {
    await take();
    for (const text of [read, "SELECT lastval()"]) {
      await assert.rejects(db.sql(text), { sqlstate: "55000" });
      await assert.rejects(db.transaction((txn) => txn.sql(text)), { sqlstate: "55000" });
    }
  }
  assert.deepEqual((await db.sql(`${insert}; ${read}`)).values, [[15]]);
  await Promise.all(Array.from({ length: 30 }, () => db.transaction(async (txn) => {
    const { values } = await txn.sql(`${insert} RETURNING id`);
    assert.deepEqual((await txn.sql(read)).values, values);
  })));
});

test("subscriptions", async () => {
  await db.sql("CREATE TABLE bird (id integer PRIMARY KEY, name text)");
  await db.sql("INSERT INTO bird VALUES (1, 'wren'), (2, 'owl')");
  const live = db.live<{ name: string }>("SELECT name FROM bird ORDER BY name");
  const changes = db.changes(["bird"]);
  assert.deepEqual((await live.next()).value!.rows, [{ name: "owl" }, { name: "wren" }]);
  const { first: next } = await subscribe(changes);
  await db.sql("UPDATE bird SET name = 'robin' WHERE id = 2");
  assert.deepEqual((await live.next()).value!.rows, [{ name: "robin" }, { name: "wren" }]);
  assert.deepEqual((await next).value!.changes, [
    { table: "bird", key: [2], old: { id: 2, name: "owl" }, new: { id: 2, name: "robin" } }]);
  await live.return();
  await changes.return();

  const events = db.watch("event", [{ $match: { operationType: "insert" } }]);
  const { first: event } = await subscribe(events);
  await db.collection("event").insertOne({ _id: 1, n: 2 });
  assert.deepEqual((await event).value!.fullDocument, { _id: 1, n: 2 });
  await events.return();
});

test("a large commit comes in parts, and is one batch", async () => {
  await db.sql("CREATE TABLE wide (id int PRIMARY KEY, body text)");
  const changes = db.changes(["wide"]);
  const { first } = await subscribe(changes);
  const call = mock.method(Connection.prototype, "call");
  await db.sql("INSERT INTO wide SELECT n, repeat('x', 50000) FROM generate_series(1, 100) n");
  const keys = (await first).value!.changes.map(({ key }) => key![0]);
  assert.deepEqual(keys, Array.from({ length: 100 }, (_, n) => n + 1));
  assert.ok(call.mock.calls.filter((one) => one.arguments[0] === "item").length > 1);
  call.mock.restore();
  await changes.return();
});

test("a statement is stopped by its signal", async () => {
  const numbers = "generate_series(1, 3000000)";
  const slow = `SELECT count(*) FROM ${numbers} x, ${numbers} y WHERE (x + y) % 7 = 1`;
  await assert.rejects(db.sql(slow, [], { signal: AbortSignal.timeout(300) }), { code: "statement_cancelled" });
  assert.equal((await db.sql("SELECT 1 AS one")).rows[0]!.one, 1);
});

test("more statements at a time than connections", async () => {
  const answers = await Promise.all(Array.from({ length: 200 }, (_, n) => db.sql("SELECT ? + 1 AS n", [n])));
  assert.deepEqual(answers.map(({ rows }) => rows[0]!.n), Array.from({ length: 200 }, (_, n) => n + 1));
});

test("an encrypted connection", async () => {
  const program = "import sys; from pathlib import Path; from phantomdb.server.node.gate import public_of, secret_of;"
    + "print(public_of(secret_of(Path(sys.argv[1]) / 'server.key')))";
  const key = execFileSync(process.env.PYTHON ?? "python3", ["-c", program, folder], { encoding: "utf8" }).trim();
  const far = await connect(`${server.url}?server=${key}`);
  assert.equal((await far.sql("SELECT 1 AS one")).rows[0]!.one, 1);
  far.close();
  await assert.rejects(connect(`${server.url}?server=${key.replace(/^./, (letter) => letter === "A" ? "B" : "A")}`),
    { code: "connection_lost" });
  await assert.rejects(connect(`${server.url}?read=nearest`), TypeError);
});

test("a server that was killed and started again is no concern", async () => {
  await db.sql("CREATE TABLE kept (id integer PRIMARY KEY)");
  const changes = db.changes(["kept"]);
  const { first: change } = await subscribe(changes);
  let tries = 0;
  const transaction = db.transaction(async (txn) => {
    await txn.sql("INSERT INTO kept VALUES (1)");
    if (!tries++) await server.stop("SIGKILL");
    await txn.sql("INSERT INTO kept VALUES (2)");
  });
  while (!tries) await sleep(10);
  const statements = [3, 4, 5].map((id) => db.sql("INSERT INTO kept VALUES (?)", [id]));
  await sleep(300);
  server = await serve(folder, new URL(server.url).port);
  await Promise.all([transaction, ...statements]);
  assert.equal(tries, 2);
  assert.deepEqual((await db.sql("SELECT * FROM kept ORDER BY id")).values, [[1], [2], [3], [4], [5]]);
  assert.ok((await change).value!.changes.length);
  await changes.return();
});

test("what was done is not done again", async () => {
  await db.sql("CREATE TABLE once (id bigserial PRIMARY KEY)");
  const send = Connection.prototype.call;
  let cut = 3;
  mock.method(Connection.prototype, "call", async function (this: Connection, name: string, parts: unknown[]) {
    const answer = await send.call(this, name, parts);
    if ((name === "sql" || name === "run" || name === "commit") && cut-- > 0) {
      this.close(); // before the answer has come
      throw new PhantomError({ code: "connection_lost", message: "cut" });
    }
    return answer;
  });
  const { rows } = await db.sql("INSERT INTO once DEFAULT VALUES RETURNING id");
  assert.deepEqual(rows, [{ id: 1 }]);
  cut = 0;
  await db.transaction(async (txn) => {
    await txn.sql("INSERT INTO once DEFAULT VALUES");
    cut = 1;
  });
  mock.restoreAll();
  assert.equal((await db.sql("SELECT count(*) AS n FROM once")).rows[0]!.n, 2);
});

test("a call whose server stays away is not said to be worth a retry", async (context) => {
  const own = await connect(server.url);
  const cut = async () => { throw lost("cut"); };
  context.mock.method(Connection.prototype, "call", cut);
  context.mock.method(Servers.prototype, "connect", cut);
  await assert.rejects(own.sql("SELECT pay()"), { code: "connection_lost", retry: false, message: /unknown/ })
    .finally(() => own.close());
});

test("a SET holds on every connection, and after a restart", async () => {
  const own = await connect(server.url);
  const shown = async (): Promise<Set<unknown>> => new Set(await Promise.all([1, 2, 3].map(async () =>
    (await own.sql("SELECT current_setting('timezone') || current_setting('app.n')")).values[0]![0])));
  try {
    await Promise.all([own.sql("SET TIME ZONE 'Asia/Tokyo'"), own.sql("SET app.n = '1'"), own.sql("SELECT 1")]);
    assert.deepEqual(await shown(), new Set(["Asia/Tokyo1"]));
    await own.sql("RESET timezone");
    assert.deepEqual(await shown(), new Set(["UTC1"]));
    await server.stop();
    server = await serve(folder, new URL(server.url).port);
    assert.deepEqual(await shown(), new Set(["UTC1"]));
  } finally {
    own.close();
  }
});

test("close() ends a subscription without an error", async () => {
  const own = await connect(server.url);
  const live = own.live("SELECT 1");
  await live.next();
  const next = live.next();
  own.close();
  assert.ok((await next).done);
  await assert.rejects(own.live("SELECT 1").next(), { code: "connection_lost" });
});
