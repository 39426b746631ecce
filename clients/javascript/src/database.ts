import { createHash } from "node:crypto";

import type { Connection } from "./connection.js";
import { isLost, type PhantomError, unknown } from "./errors.js";
import { downloadAll } from "./files.js";
import { KeyReader } from "./keys.js";
import { Pool, type UseOptions } from "./pool.js";
import { Speaker, type GraphqlResult, type Parameters, type Row } from "./speaker.js";
import {
  changes, consumed, documentEvents, keyBatches, live, notifications, responses,
  type ConsumerBatch, type KeyBatch, type LiveUpdate, type Notification, type RowBatch, type Subscription,
} from "./subscriptions.js";
import { targetOf, type Target } from "./target.js";
import { defined } from "./values.js";

/** The timestamp of a commit. */
type Commit = number | bigint;

const RUN_MS = 30_000;
const HOLD_MS = 1000;
const TURNS = 1000; // calls that take turns after a conflict; then a function runs without again

export interface TransactionOptions {
  isolation?: "serializable" | "snapshot" | "read committed";
  /** How long conflicts are retried. */
  timeoutMs?: number;
}

/** A database that any number of programs use at a time. `target`: the address of its servers,
 * phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY], or a folder that programs here share now. */
export async function connect(target: string): Promise<Database> {
  return connected(targetOf(target));
}

async function connected(target: Target): Promise<Database> {
  const pool = new Pool(target);
  try {
    pool.giveBack(await pool.take());
  } catch (error) {
    pool.close();
    throw error;
  }
  return new Database(pool);
}

export class Database extends Speaker {
  private readonly turns = new Map<string, number>(); // the turns that each function has left
  private readonly slow = new Set<string>(); // functions, by their last attempt; others must not wait for these

  /** @internal */
  constructor(private readonly pool: Pool) { super(); }

  /** @internal */
  override use<T>(work: (connection: Connection) => Promise<T>, options?: UseOptions<T>): Promise<T> {
    return this.pool.use(work, options);
  }

  /** @internal */
  override giveBack(connection: Connection): void { this.pool.giveBack(connection); }

  /** Calls `work` with a transaction and commits; rolls back when it throws. It is retried after a conflict or a lost
   * server. After a conflict its calls take turns across all programs, and other transactions wait for it unless it is
   * slow. */
  async transaction<T>(work: (txn: Transaction) => Promise<T>, options: TransactionOptions = {}): Promise<T> {
    const deadline = Date.now() + (options.timeoutMs ?? RUN_MS);
    const name = String(work);
    for (;;) {
      const left = this.turns.get(name) ?? 0;
      if (left) this.turns.set(name, left - 1);
      const connection = await this.pool.take();
      const txn = new Transaction(connection);
      let started: number | undefined; // the wait for its turn does not make a function slow
      let committed: { result: T } | undefined; // set once the commit is sent
      try {
        const turn = left ? [lockOf(name), !this.slow.has(name)] : [];
        await connection.call("begin", [options.isolation ?? "serializable", ...turn]);
        started = Date.now();
        const result = await work(txn);
        txn.end();
        committed = { result };
        await connection.call("commit", []);
        return result;
      } catch (error) {
        txn.end();
        const outcome = [connection.session, connection.last];
        await connection.release("rollback", []);
        const code = (error as PhantomError | undefined)?.code;
        if (isLost(error)) {
          if (committed && (await this.use((other) => other.call("outcome", outcome)).catch(unknown))[1] !== null) {
            return committed.result;
          }
        } else if (code !== "conflict") throw error;
        else this.turns.set(name, TURNS);
        if (Date.now() > deadline) throw error;
      } finally {
        if (started !== undefined) this.slow[Date.now() - started > HOLD_MS ? "add" : "delete"](name);
        this.pool.giveBack(connection);
      }
    }
  }

  /** The result of a SQL query, and again whenever it has changed. */
  live<R = Row>(text: string, parameters: Parameters = []): Subscription<LiveUpdate<R>> {
    return live<R>(this.pool, text, parameters);
  }

  /** Each commit that changed rows of these tables, once and in order. `since`: the timestamp of the last one seen. */
  changes(tables?: string[] | null, since?: Commit | null): Subscription<RowBatch>;
  /** The same for a consumer, whose position the database keeps. The first iteration creates it, at `since` or then. */
  changes(tables: string[] | null, options: { consumer: string; since?: Commit }): Subscription<ConsumerBatch>;
  changes(
    tables: string[] | null = null, start: Commit | null | { consumer: string; since?: Commit } = null,
  ): Subscription<RowBatch> {
    return start !== null && typeof start === "object"
      ? consumed(this.pool, this, start.consumer, tables, start.since ?? null) : changes(this.pool, tables, start);
  }

  /** The responses of a GraphQL subscription. */
  subscribe<D = Record<string, unknown>>(
    text: string, variables?: Record<string, unknown>, operationName?: string,
  ): Subscription<GraphqlResult<D>> {
    return responses<D>(this.pool, [text, defined(variables), operationName]);
  }

  /** What NOTIFY sends on these channels. */
  listen(...channels: string[]): Subscription<Notification> {
    return notifications(this.pool, channels);
  }

  /** Each commit that changed keys of `kv`. */
  watchKeys(since: Commit | null = null): Subscription<KeyBatch> {
    return keyBatches(this.pool, since);
  }

  /** Events of a collection, or of all, as MongoDB's change streams have them. */
  watch<E = Record<string, any>>(
    collection: string | null = null, pipeline: Record<string, unknown>[] = [], resumeAfter?: unknown,
  ): Subscription<E> {
    return documentEvents<E>(this.pool, collection, pipeline, resumeAfter);
  }

  /** Calls `work` with the keys as they are now, or were at a commit. */
  async snapshot<T>(work: (keys: KeyReader, timestamp: Commit) => Promise<T>, asOf: Commit = 0): Promise<T> {
    const connection = await this.pool.take();
    try {
      const [number, timestamp] = (await connection.call("kv", ["snapshot", asOf]))[1] as [number, Commit];
      return await work(new KeyReader(new Transaction(connection), ["snapshot", number]), timestamp);
    } finally {
      connection.close();
    }
  }

  /** The same servers with another role, claims or database; close it. The key must be allowed to take the role. */
  session({ role, claims, database }: { role?: string; claims?: object; database?: string }): Promise<Database> {
    const { target } = this.pool;
    const identity = { ...target.identity, ...defined({ role, claims: claims && JSON.stringify(claims) }) as object };
    return connected({
      ...target, database: database ?? target.database, ...(Object.keys(identity).length > 0 && { identity }),
    });
  }

  private async ask(name: string, ...parts: unknown[]): Promise<any> {
    return (await this.use((connection) => connection.call(name, parts)))[1];
  }

  /** Of the newest commit. */
  timestamp(): Promise<Commit> { return this.ask("timestamp"); }

  stats(): Promise<Record<string, any>> { return this.ask("database", "stats"); }

  /** Checks all files and indexes, and gives what it has counted. */
  verify(): Promise<Record<string, number>> { return this.ask("database", "verify"); }

  async sync(): Promise<void> { await this.ask("database", "sync"); }

  async flush(): Promise<void> { await this.ask("database", "flush"); }

  async compact(): Promise<void> { await this.ask("database", "compact"); }

  /** Copies the database to `path` on the server's machine. `since`: an earlier copy there, whose files it shares. */
  async checkpoint(path: string, { since, asOf }: { since?: string; asOf?: Commit } = {}): Promise<void> {
    await this.ask("database", "checkpoint", path, since, asOf);
  }

  /** The files of a copy of the database, by name. Written into an empty folder, they are a database. */
  copy(asOf?: Commit): Promise<Map<string, Buffer>> {
    return this.use(async (used) => downloadAll(used, await used.call("copy_database", [asOf])));
  }

  /** What `phantomdb access --json` prints, for one role or all. */
  access(role?: string): Promise<Record<string, any>> { return this.ask("access", role, [], []); }

  /** What `phantomdb cluster status --json` prints. */
  clusterStatus(): Promise<Record<string, any>> { return this.ask("cluster", this.pool.target.key, "status"); }

  /** After connect(folder): the port and the password for PostgreSQL's and MongoDB's drivers, for this process. */
  async privatePort(): Promise<{ port: number; password: string }> {
    const [port, password] = await this.ask("private_port", process.pid);
    return { port, password };
  }

  /** Ends the connections; the database stays open for others. */
  close(): void { this.pool.close(); }

  [Symbol.dispose](): void { this.close(); }
}

/** The advisory lock for which the calls of a function queue, on all machines that run the same text. */
function lockOf(name: string): bigint {
  return createHash("sha256").update(name).digest().readBigInt64BE();
}

/** An atomic, isolated unit of work. */
export class Transaction extends Speaker {
  private hasEnded = false;

  /** @internal */
  constructor(private readonly connection: Connection) { super(); }

  /** @internal */
  override async use<T>(work: (connection: Connection) => Promise<T>): Promise<T> {
    if (this.hasEnded) throw new Error("the transaction has ended: await each call inside the function");
    return work(this.connection);
  }

  /** @internal */
  override giveBack(): void {}

  /** @internal */
  end(): void { this.hasEnded = true; }

  /** What `work` does is undone when it throws; the transaction goes on. */
  async savepoint<T>(work: () => Promise<T>): Promise<T> {
    const [, mark] = await this.connection.call("mark", []);
    try {
      return await work();
    } catch (error) {
      await this.connection.release("rollback_to", [mark]);
      throw error;
    }
  }
}
