/** The client makes each call that the protocol declares. The server checks their arguments. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { after, before, mock, test } from "node:test";

import { Connection } from "../src/connection.js";
import { connect, type Database } from "../src/index.js";
import { decode } from "../src/values.js";
import { newFolder, serve, subscribe, type Server } from "./server.js";

/** The calls that these tests do not see, and why. */
const ELSEWHERE = {
  outcome: "only after a lost commit: client.test.ts",
  route: "only with sharded tables: routes.test.ts",
  collection_route: "the same",
  isolation: "SET default_transaction_isolation does it for all connections",
  lend: "its sessions are borrowed ones from hello to their end",
  keep: "the same",
  frontend: "this client has no method for the frontends of other packages",
  settings: "a transaction of this client has no feeds",
};

const sent: unknown[][] = [];
const text = (bytes: Uint8Array | null | undefined) => bytes && Buffer.from(bytes).toString();
const python = (program: string) => execFileSync(process.env.PYTHON ?? "python3", ["-c", program]);
let folder: string;
let server: Server;
let db: Database;

before(async () => {
  const prototype = Connection.prototype as unknown as { send(message: Uint8Array): void };
  const { send } = prototype;
  mock.method(prototype, "send", function (this: unknown, message: Uint8Array) {
    sent.push((decode(message) as unknown[]).slice(1));
    send.call(this, message);
  });
  folder = await newFolder();
  server = await serve(join(folder, "db"));
  db = await connect(server.url);
  await db.sql("CREATE TABLE item (id int PRIMARY KEY, name text)");
});
after(async () => {
  db.close();
  await server.stop();
  await rm(folder, { recursive: true });
});

test("statements and transactions", async () => {
  const { rows } = await db.executeMany("INSERT INTO item VALUES (?, ?) RETURNING id", [[1, "cup"], [2, "pot"]]);
  assert.deepEqual(rows, [{ id: 1 }, { id: 2 }]);
  for (const _ of "12") assert.equal((await db.sql("SELECT * FROM generate_series(1, 10001)")).values.length, 10_001);
  await db.transaction((txn) => txn.savepoint(() => txn.sql("SELECT 1 / 0")).catch(() => undefined));
  await assert.rejects(db.transaction((txn) => txn.sql("wrong"), { isolation: "read committed" }));
  await assert.rejects(db.sql("SELECT pg_sleep(60)", [], { signal: AbortSignal.timeout(50) }));
  assert.deepEqual((await db.graphql("{ item { id } }")).data, { item: [{ id: 1 }, { id: 2 }] });
});

test("keys and values", async () => {
  await db.kv.put("a", "1");
  await db.kv.write([["b", "2"], ["c", Buffer.from("3")], ["d", "4"], ["e", null]]);
  await db.snapshot(async (keys) => {
    await db.kv.delete("a");
    await db.kv.deleteRange({ start: "d" });
    assert.deepEqual([await keys.get("a"), ...await keys.multiGet(["d", "e"])].map(text), ["1", "4", null]);
    assert.deepEqual((await keys.scan({ reverse: true, limit: 2 }).toArray()).map(([key]) => text(key)), ["d", "c"]);
  });
  await db.transaction(async (txn) => txn.kv.put("b", `${text(await txn.kv.getForUpdate("b"))}0`));
  assert.deepEqual([await db.kv.get("a"), ...await db.kv.multiGet(["b"])].map(text), [null, "20"]);
  assert.deepEqual((await db.kv.scan().toArray()).map((pair) => pair.map(text)), [["b", "20"], ["c", "3"]]);
});

test("a call that is too large for a message goes as a file", async () => {
  const { messageBytesMax } = Connection;
  Connection.messageBytesMax = 1000;
  await db.kv.put("large", "x".repeat(2000)).finally(() => { Connection.messageBytesMax = messageBytesMax; });
  assert.equal((await db.kv.get("large"))?.length, 2000);
});

test("files", async () => {
  const imported = await db.import("fruit", "id;name\n1;fig\n", { primaryKey: ["id"], fileName: "fruit.csv" });
  assert.equal(imported.rowCount, 1);
  assert.equal(await db.copyFrom("COPY fruit FROM STDIN", "2\tplum\n"), 1);
  assert.equal(text(await db.copyTo("COPY fruit TO STDOUT")), "1\tfig\n2\tplum\n");
  assert.equal(text(await db.export("SELECT name FROM fruit ORDER BY id")), "name\nfig\nplum\n");
  const { written } = await db.script("COPY fruit FROM 'in.txt'; COPY (SELECT max(id) FROM fruit) TO 'out.txt'", [],
    { read: { "in.txt": "3\tpear\n" }, written: ["out.txt"] });
  assert.equal(text(written.get("out.txt")), "3\n");
  const arrow = python(`import sys, pyarrow as pa
rows = pa.table({"n": [1, 2]})
with pa.ipc.new_stream(sys.stdout.buffer, rows.schema) as stream: stream.write(rows)`);
  assert.equal(await db.load("numbers", arrow, { create: true }), 2);
  for (let time = 0; time < 12; time++) { // more than a connection may have
    await assert.rejects(db.import("fruit", "", { types: 5 as never }), { code: "invalid_argument" });
  }
});

test("documents", async () => {
  let notes = await db.createCollection("note", { validator: { n: { $gte: 0 } } });
  assert.deepEqual((await notes.options()).validator, { n: { $gte: 0 } });
  await notes.insertMany(Array.from({ length: 1001 }, (_, n) => ({ n })));
  for await (const _ of notes.find()) break;
  await notes.insertOne({ n: 2000, title: "a" });
  await notes.updateOne({ n: 0 }, { $set: { a: 1 } });
  await notes.updateMany({ n: 1 }, { $set: { a: 1 } });
  await notes.replaceOne({ n: 2 }, { n: 2, a: 1 });
  await notes.findOneAndUpdate({ n: 3 }, { $set: { a: 1 } });
  await notes.findOneAndReplace({ n: 4 }, { n: 4, a: 1 });
  await notes.findOneAndDelete({ n: 5 });
  await notes.deleteOne({ n: 6 });
  await notes.bulkWrite([{ deleteOne: { filter: { n: 7 } } }]);
  await notes.deleteMany({ n: { $gt: 7, $lt: 2000 } });
  assert.deepEqual([await notes.countDocuments({ a: 1 }), await notes.estimatedDocumentCount()], [5, 6]);
  assert.deepEqual([await notes.distinct("a"), (await notes.findOne({ title: "a" }))?.n], [[1], 2000]);
  assert.deepEqual(await notes.aggregate([{ $count: "all" }]).toArray(), [{ all: 6 }]);

  await notes.dropIndex(await notes.createIndex({ a: 1 }));
  assert.deepEqual(await notes.createIndexes([{ key: { n: -1 }, unique: true }]), ["n_-1"]);
  assert.deepEqual((await notes.indexInformation())["n_-1"], [["n", -1]]);
  assert.match(JSON.stringify(await notes.find({ n: 1 }).explain()), /n_-1/);
  assert.match(JSON.stringify(await notes.aggregate([{ $match: { n: 1 } }]).explain()), /n_-1/);
  await notes.dropIndexes();
  assert.equal((await notes.listIndexes().toArray()).length, 1);
  const definition = { mappings: { dynamic: false, fields: { title: { type: "string" } } } };
  await notes.updateSearchIndex(await notes.createSearchIndex({ definition }), definition);
  await notes.dropSearchIndex("default");
  assert.deepEqual(await notes.createSearchIndexes([{ name: "titles", definition }]), ["titles"]);
  assert.equal((await notes.listSearchIndexes("titles").toArray()).length, 1);

  notes = await notes.rename("memo");
  assert.equal((await db.listCollections({ name: "memo" }).toArray()).length, 1);
  assert.equal((await db.command({ ping: 1 })).ok, 1);
  await notes.drop();
  await db.dropCollection((await db.createCollection("other")).name);
  assert.deepEqual((await db.listCollectionNames()).sort(), ["fruit", "item", "numbers"]);
});

test("subscriptions", async () => {
  const feeds = {
    live: db.live("SELECT count(*) AS n FROM item"), graphql: db.subscribe("subscription { item { id } }"),
    changes: db.changes(["item"]), documents: db.watch("item"), heard: db.listen("news"), keys: db.watchKeys(),
  };
  assert.deepEqual((await feeds.live.next()).value?.rows, [{ n: 2 }]);
  assert.deepEqual((await feeds.graphql.next()).value?.data, { item: [{ id: 1 }, { id: 2 }] });
  const changes = await subscribe(feeds.changes), documents = await subscribe(feeds.documents);
  const heard = await subscribe(feeds.heard), keys = await subscribe(feeds.keys);
  await db.sql("INSERT INTO item VALUES (3, 'jar'); NOTIFY news, 'a jar'");
  await db.kv.put("k", "v");
  assert.deepEqual((await changes.first).value?.changes[0]?.new, { id: 3, name: "jar" });
  assert.equal((await documents.first).value?.operationType, "insert");
  assert.equal((await heard.first).value?.payload, "a jar");
  assert.equal(text((await keys.first).value?.changes[0]?.value), "v");
  assert.equal(((await feeds.graphql.next()).value?.data?.item as unknown[]).length, 3);
  for (const feed of Object.values(feeds)) await feed.return();
});

test("a consumer goes on after the batch that it has acknowledged", async () => {
  const since = await db.timestamp();
  for (const id of [4, 5]) await db.sql("INSERT INTO item VALUES (?)", [id]);
  for (const id of [4, 5]) {
    for await (const batch of db.changes(["item"], { consumer: "mailer", since })) {
      if (!batch.changes.length) continue;
      assert.deepEqual(batch.changes[0]!.key, [id]);
      await db.transaction((txn) => batch.ack(txn));
      await assert.rejects(batch.ack(), { code: "already_acknowledged" });
      break;
    }
  }
});

test("a session has its role and claims, also in transactions", async () => {
  await db.sql(`CREATE ROLE member; GRANT SELECT ON item TO member; ALTER TABLE item ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON item USING (name = current_setting('request.jwt.claims')::jsonb ->> 'sub')`);
  const member = await db.session({ role: "member", claims: { sub: "cup" } });
  try {
    assert.deepEqual((await member.transaction((txn) => txn.sql("SELECT id FROM item"))).values, [[1]]);
  } finally {
    member.close();
  }
});

test("administration", async () => {
  await Promise.all([db.sync(), db.flush(), db.compact()]);
  assert.equal((await db.stats()).consumers, 1);
  assert.ok(Object.keys(await db.verify()).length);
  await db.checkpoint(join(folder, "copy"));
  assert.ok((await readdir(join(folder, "copy"))).includes("CURRENT"));
  assert.match(text((await db.copy()).get("CURRENT"))!, /^MANIFEST/);
  assert.match(JSON.stringify(await db.access("member")), /item/);
  await db.clusterStatus().catch(({ code }) => assert.equal(code, "invalid_argument")); // it is no cluster
  const own = await connect(join(folder, "db"));
  assert.ok((await own.privatePort().finally(() => own.close())).port > 0);
});

test("the tests above have made each declared call", () => {
  const declared = JSON.parse(python(`import json, typing
from phantomdb.protocol.calls import CALLS, CollectionMethod, DatabaseMethod
methods = [name for name in typing.get_args(CollectionMethod) + typing.get_args(DatabaseMethod) if name[0] != "_"]
print(json.dumps([[call.name, call.words] for call in CALLS] + [["documents", {1: name}] for name in methods]))`,
  ).toString()) as [string, Record<string, string>][];
  const missing = declared.filter(([name, words]) => !sent.some(([called, ...parts]) =>
    called === name && Object.entries(words).every(([at, word]) => parts[Number(at)] === word)));
  assert.deepEqual(
    missing.map(([name, words]) => [name, ...Object.values(words)].join(" ")).sort(), Object.keys(ELSEWHERE).sort());
});
