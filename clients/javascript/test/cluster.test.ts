/** The client against three nodes whose leader changes. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Connection } from "../src/connection.js";
import { lost } from "../src/errors.js";
import { connect, type Database } from "../src/index.js";
import { cluster, newFolder, serve, settled, subscribe, type Server } from "./server.js";

const GUARD = { timeout: 120_000 };
const servers: Server[] = [];
let folder: string;
let db: Database;

before(async () => {
  folder = await newFolder();
  servers.push(await serve(`${folder}/0`));
  db = await connect(servers[0]!.url); // while it is a lone server
  await db.sql("CREATE TABLE tick (id bigserial PRIMARY KEY, name text)");
  const first = new URL(servers[0]!.url).host;
  for (const name of [1, 2]) servers.push(await serve(`${folder}/${name}`, "0", "--join", first));
}, GUARD);
after(async () => {
  db.close();
  await Promise.all(servers.map((server) => server.stop("SIGKILL")));
  await rm(folder, { recursive: true });
});

test("any node leads to the leader", GUARD, async () => {
  await settled(servers);
  for (const { url } of [...servers, { url: servers[1]!.url.replace("//", "//127.0.0.1:1,") }]) {
    const other = await connect(url);
    assert.deepEqual((await other.sql("SELECT 1")).values, [[1]]);
    other.close();
  }
});

test("a follower keeps a client that cannot reach the leader", GUARD, async () => {
  const leader = await settled(servers), { hello } = Connection.prototype;
  Connection.prototype.hello = function (this: Connection, ...given) {
    if (!leader.url.endsWith(this.server.name)) return hello.apply(this, given);
    return this.ended.then(() => Promise.reject(lost("no packet comes back")));
  };
  try {
    const other = await connect(servers.find((server) => server !== leader)!.url);
    await other.transaction((txn) => txn.sql("INSERT INTO tick (name) VALUES ('far')"));
    assert.deepEqual((await other.sql("SELECT count(*) FROM tick WHERE name = 'far'")).values, [[1]]);
    other.close();
  } finally {
    Connection.prototype.hello = hello;
  }
});

const changes: Record<string, (leader: Server) => Promise<unknown>> = {
  transfer: () => cluster(servers, "transfer"),
  silence: async (leader) => leader.signal("SIGSTOP"),
  kill: (leader) => leader.stop("SIGKILL"),
};

for (const [name, change] of Object.entries(changes)) {
  test(`it goes on after a ${name}`, GUARD, async (context) => {
    const leader = await settled(servers);
    await db.sql(`CREATE TABLE ${name} (n integer)`);
    const batches = db.changes([name]), events = db.watch(`${name}_notes`), live = db.live(`SELECT n FROM ${name}`);
    await live.next();
    const pending = [(await subscribe(batches)).first, (await subscribe(events)).first, live.next()] as const;
    let count = 0, longest = 0, tries = 0, isDone = false;
    const writers = [1, 2, 3].map(async () => {
      for (let before = Date.now(); !isDone; before = Date.now(), await sleep(5)) {
        await db.sql("INSERT INTO tick (name) VALUES (?)", [name]);
        count++;
        longest = Math.max(longest, Date.now() - before);
      }
    });
    while (count < 30) await sleep(10);
    await db.transaction(async (txn) => {
      await txn.sql(`INSERT INTO ${name} VALUES (1)`);
      if (!tries++) await change(leader);
      await txn.sql("SELECT count(*) FROM tick WHERE id < 0").catch(() => undefined); // it stays lost all the same
      await txn.sql(`INSERT INTO ${name} VALUES (2)`).catch(() => undefined);
      await txn.collection(`${name}_notes`).insertOne({ _id: 1 }).catch(() => undefined);
    }, { isolation: "snapshot" });
    isDone = true;
    await Promise.all(writers);
    const [batch, event, update] = await Promise.all(pending);
    context.diagnostic(`the longest call took ${longest} ms`);
    assert.ok(tries > 1);
    assert.deepEqual((await db.sql(`SELECT n FROM ${name} ORDER BY n`)).values, [[1], [2]]);
    assert.deepEqual((await db.sql("SELECT count(*) FROM tick WHERE name = ?", [name])).values, [[count]]);
    assert.deepEqual(batch.value!.changes.map((one) => one.new), [{ n: 1 }, { n: 2 }]);
    assert.deepEqual(event.value!.fullDocument, { _id: 1 });
    for (let rows = update.value!.rows; rows.length < 2;) rows = (await live.next()).value!.rows;
    await Promise.all([batches.return(), events.return(), live.return()]);
    leader.signal("SIGCONT");
  });
}
