import { createHash } from "node:crypto";

import type { Connection } from "./connection.js";
import { isLost, type PhantomError, unknown } from "./errors.js";
import { Pool, type UseOptions } from "./pool.js";
import { Speaker, type Parameters, type Row } from "./speaker.js";
import { changes, documentEvents, live, type LiveUpdate, type RowBatch, type Subscription } from "./subscriptions.js";
import { targetOf } from "./target.js";

const RUN_MS = 30_000;
const HOLD_MS = 1000;
const TURNS = 1000; // calls that take turns after a conflict; then a function runs without again

export interface TransactionOptions {
  isolation?: "serializable" | "snapshot";
  /** How long conflicts are retried. */
  timeoutMs?: number;
}

/** A database that any number of programs use at a time. `target`: the address of its servers,
 * phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY], or a folder that programs here share now. */
export async function connect(target: string): Promise<Database> {
  const pool = new Pool(targetOf(target));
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
  changes(tables: string[] | null = null, since: number | bigint | null = null): Subscription<RowBatch> {
    return changes(this.pool, tables, since);
  }

  /** Events of a collection, or of all, as MongoDB's change streams have them. */
  watch<E = Record<string, any>>(
    collection: string | null = null, pipeline: Record<string, unknown>[] = [], resumeAfter?: unknown,
  ): Subscription<E> {
    return documentEvents<E>(this.pool, collection, pipeline, resumeAfter);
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
