/** In a cluster with spread tables, calls go to the leaders of their rows, and follow them. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Connection } from "../src/connection.js";
import { connect, type Database } from "../src/index.js";
import { treeOf } from "../src/trees.js";
import { cluster, newFolder, serve, settled, type Server } from "./server.js";

const GUARD = { timeout: 300_000 };
const INT = 2, ANY = 15;
const servers: Server[] = [];
let folder: string;
let db: Database;
let home: string; // the node that the client has chosen
let asked: Connection; // that of the last statement
let next = 0;

const { call } = Connection.prototype;
Connection.prototype.call = function (this: Connection, name, ...rest) {
  if (["sql", "run", "documents"].includes(name)) asked = this;
  return call.call(this, name, ...rest);
};

async function leaders(): Promise<(string | null)[]> {
  const [, answer] = await db.use((connection) => connection.call("collection_route", ["notes"]));
  return (answer as [unknown, (string | null)[]])[1];
}

/** Calls `work` with new keys, until 30 in a row have gone to their leaders, and not all to one node. */
async function untilRouted(kind: number, work: (key: number) => Promise<unknown>): Promise<void> {
  for (let run: unknown[] = []; run.length < 30 || new Set(run).size < 2;) {
    await work(++next);
    const leader = (await leaders())[treeOf([[0, kind]], [next])!];
    run = asked.address === leader ? [...run, leader] : [];
  }
}

const insert = (key: number) => db.sql("INSERT INTO item VALUES (?, ?)", ["new", key]);

before(async () => {
  folder = await newFolder();
  servers.push(await serve(`${folder}/0`));
  const first = new URL(servers[0]!.url).host;
  for (const name of [1, 2]) servers.push(await serve(`${folder}/${name}`, "0", "--join", first));
  db = await connect((await settled(servers)).url); // before tables are spread
  await cluster(servers, "shard");
  await db.sql("CREATE TABLE item (name text, id bigint PRIMARY KEY) PARTITION BY HASH (id)");
  await db.sql("CREATE COLLECTION notes PARTITION BY HASH (_id)");
  home = asked.address!;
}, GUARD);
after(async () => {
  db?.close();
  await Promise.all(servers.map((server) => server.stop("SIGKILL")));
  await rm(folder, { recursive: true });
});

test("statements and documents go to their leaders", GUARD, async () => {
  await untilRouted(INT, insert);
  await untilRouted(INT, (key) => db.sql("SELECT name FROM item WHERE id = ?", [key]));
  await untilRouted(ANY, (_id) => db.collection("notes").insertOne({ _id }));
  await untilRouted(ANY, (_id) => db.collection("notes").updateOne({ _id }, { $set: { n: 1 } }, { upsert: true }));
});

test("other nodes have the client's settings, and transactions stay together", GUARD, async () => {
  await db.sql("CREATE SCHEMA other");
  await db.sql("CREATE TABLE other.item (name text, id bigint PRIMARY KEY) PARTITION BY HASH (id)");
  await db.sql("SET search_path = other");
  const first = next;
  await untilRouted(INT, insert);
  await db.sql("RESET search_path");
  assert.deepEqual((await db.sql("SELECT count(*) FROM other.item")).values, [[next - first]]);
  await assert.rejects(db.transaction(async (txn) => {
    for (let key = -20; key < 0; key++) await txn.sql("INSERT INTO item VALUES (?, ?)", ["new", key]);
    throw new RangeError();
  }), RangeError);
  assert.deepEqual((await db.sql("SELECT count(*) FROM item WHERE id < 0")).values, [[0]]);
});

test("a call to a node that falls silent goes on elsewhere, and takes effect once", GUARD, async () => {
  await db.sql("CREATE TABLE counter (id bigint PRIMARY KEY, n integer) PARTITION BY HASH (id)");
  let count = 0;
  const add = async (key: number) => {
    await db.sql("INSERT INTO counter VALUES (?, 1) ON CONFLICT (id) DO UPDATE SET n = counter.n + 1", [key]);
    count++;
  };
  await untilRouted(INT, add);
  while (asked.address === home) await add(++next);
  const silent = asked.address!, key = next;
  servers.find(({ url }) => url.endsWith(silent))!.signal("SIGSTOP");
  for (;; await sleep(200)) { // its group may still be without a leader, which has no effect
    const error = await add(key).then(() => undefined, (reason: { retry?: boolean }) => reason);
    if (!error) break;
    assert.ok(error.retry, String(error));
  }
  assert.notEqual(asked.address, silent);
  servers.find(({ url }) => url.endsWith(silent))!.signal("SIGCONT");
  await untilRouted(INT, add);
  assert.deepEqual((await db.sql("SELECT sum(n)::integer FROM counter")).values, [[count]]);
});
