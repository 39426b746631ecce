/** Subscriptions: the client asks for the next item, and the server answers when there is one. So a slow client delays
 * no one, and its next item covers all that happened meanwhile. */
import type { Connection } from "./connection.js";
import { isLost, PhantomError } from "./errors.js";
import type { Pool } from "./pool.js";
import { objectOf, responseOf, type GraphqlResult, type Row, type Speaker } from "./speaker.js";

const WAIT_S = 30; // the longest wait of one request, which is then repeated
const INTERRUPTED = "the subscription was interrupted: subscribe again, with its last `token` as `since`";
const OF_COMMITS = ["changes", "notifications", "watch"]; // their last argument is the commit to begin after
const IN_PARTS = ["changes", "consumer", "watch"]; // all parts of a large commit but the last end with true

/** Iterate over it with `for await`; it ends with the loop. */
export type Subscription<T> = AsyncGenerator<T, void, void>;

export interface LiveUpdate<R = Row> {
  /** All commits up to it are in `rows`. */
  timestamp: number | bigint;
  /** The result as it is now. */
  rows: R[];
}

export interface RowChange<R = Row> {
  table: string;
  key: unknown[];
  /** As it was before the commit; null: it is new. */
  old: R | null;
  /** As it is after it; null: it was deleted. */
  new: R | null;
}

export interface RowBatch {
  /** Pass it as `since` to resume after this commit. */
  timestamp: number | bigint;
  changes: RowChange[];
}

/** A batch without changes only moves its consumer past commits that do not concern it. */
export interface ConsumerBatch extends RowBatch {
  /** Acknowledges it and all before it; with `txn`, if and when that commits. Throws `already_acknowledged`. */
  ack(txn?: Speaker): Promise<void>;
}

export interface Notification {
  channel: string;
  payload: string;
  /** pg_backend_pid() of the session that has sent it. */
  sender: number;
  timestamp: number | bigint;
}

export interface KeyBatch {
  /** Pass it as `since` to resume after this commit. */
  timestamp: number | bigint;
  /** A value of null is a delete: of the key, or of all from there up to `stop`. */
  changes: { key: Uint8Array; value: Uint8Array | null; stop: Uint8Array | null }[];
}

/** Yields each item with the server's description of the subscription, and the items that began its commit. After a
 * lost connection it subscribes again with `parts`, in which `move` records each position that the server gives while
 * there is no item. */
async function* subscribed(
  pool: Pool, kind: string, parts: unknown[], move?: (position: unknown) => void,
): AsyncGenerator<[any, any, any[]], void, void> {
  for (let isOver = false, mayStartOver = true; !isOver;) {
    let connection: Connection | undefined;
    const wasClosed = pool.isClosed;
    try {
      connection = await pool.take();
      // A position is sent only to resume: under row security, any position takes the right to read the past.
      const start = OF_COMMITS.includes(kind) ? parts.at(-1) ?? (await connection.call("timestamp", []))[1] : undefined;
      if (start !== undefined && kind !== "changes") move?.(start);
      const [, number, about] = await connection.call("subscribe", [kind, ...parts]);
      if (start !== undefined) move?.(start);
      if (kind === "graphql") mayStartOver = about as boolean;
      if (kind === "documents" && about !== null) move?.(about);
      for (const earlier: unknown[] = []; !isOver;) {
        const [, item, isLast, position] = await connection.call("item", [number, WAIT_S]);
        if (IN_PARTS.includes(kind) && (item as unknown[] | null)?.at(-1) === true) earlier.push(item);
        else if (item !== null) yield [item, about, earlier.splice(0)];
        else if (position !== undefined && position !== null) move?.(position);
        isOver = isLast as boolean;
      }
    } catch (error) {
      if (isLost(error) && pool.isClosed && !wasClosed) return; // a loop that waits ends with db.close()
      if (!isLost(error) || !connection) throw error;
      if (!mayStartOver) throw new PhantomError({ code: "feed_lost", message: INTERRUPTED });
    } finally {
      connection?.close();
    }
  }
}

export async function* live<R>(pool: Pool, text: string, parameters: unknown): Subscription<LiveUpdate<R>> {
  let rows: R[] = [];
  for await (const [[timestamp, all, steps], [names]] of subscribed(pool, "live", [text, parameters])) {
    rows = all === null ? [...rows] : all.map((row: unknown[]) => objectOf(names, row));
    for (const [, index, was, row] of steps) {
      if (was !== null) rows.splice(was, 1);
      if (row !== null) rows.splice(index, 0, objectOf(names, row) as R);
    }
    yield { timestamp, rows };
  }
}

/** The items of each commit, for a kind whose position is a commit. Each item begins with its timestamp. */
async function* commits(pool: Pool, kind: string, parts: unknown[]): AsyncGenerator<any[], void, void> {
  const move = (timestamp: unknown): void => { parts[parts.length - 1] = timestamp; };
  for await (const [item, , earlier] of subscribed(pool, kind, parts, move)) {
    move(item[0]);
    yield [...earlier, item];
  }
}

function rowBatchOf(items: any[]): RowBatch {
  return {
    timestamp: items[0][0],
    changes: items.flatMap(([, definitions, changed]) => changed.map(([id, key, old, now]: any[]) => {
      const [, table, columns] = definitions.find(([number]: [number]) => number === id);
      const names = columns.map(([name]: [string]) => name);
      return { table, key, old: old && objectOf(names, old), new: now && objectOf(names, now) };
    })),
  };
}

export async function* changes(pool: Pool, tables: string[] | null, since: unknown): Subscription<RowBatch> {
  for await (const items of commits(pool, "changes", [tables, since])) yield rowBatchOf(items);
}

/** After a lost connection the server begins at the stored position again, so batches that were seen are skipped. */
export async function* consumed(
  pool: Pool, database: Speaker, name: string, tables: string[] | null, since: unknown,
): Subscription<ConsumerBatch> {
  let seen: number | bigint = 0;
  for await (const items of commits(pool, "consumer", [name, tables, since])) {
    const batch = rowBatchOf(items);
    if (batch.timestamp <= seen) continue;
    seen = batch.timestamp;
    const ack = async (txn = database): Promise<void> => {
      await txn.sql("SELECT pg_catalog.pg_acknowledge(?, ?, ?)", [name, batch.timestamp, pool.target.database]);
    };
    yield { ...batch, ack };
  }
}

export async function* notifications(pool: Pool, channels: string[]): Subscription<Notification> {
  for await (const [[, sent]] of commits(pool, "notifications", [channels, null])) {
    for (const [channel, payload, sender, timestamp] of sent) yield { channel, payload, sender, timestamp };
  }
}

export async function* keyBatches(pool: Pool, since: unknown): Subscription<KeyBatch> {
  for await (const items of commits(pool, "watch", [since])) {
    const changes = items.flatMap(([, written]) => written).map(([key, value, stop]) => ({ key, value, stop }));
    yield { timestamp: items[0][0], changes };
  }
}

export async function* responses<D>(pool: Pool, parts: unknown[]): Subscription<GraphqlResult<D>> {
  for await (const [json] of subscribed(pool, "graphql", parts)) yield responseOf<D>(json);
}

/** Events as MongoDB's change streams have them. */
export async function* documentEvents<D>(
  pool: Pool, collection: string | null, pipeline: Record<string, unknown>[], resumeAfter: unknown,
): Subscription<D> {
  const parts: unknown[] = [collection, { pipeline, ...(resumeAfter !== undefined && { resume_after: resumeAfter }) }];
  const move = (token: unknown): void => { parts[1] = { pipeline, resume_after: token }; };
  for await (const [[event, token]] of subscribed(pool, "documents", parts, move)) {
    move(token);
    yield event;
  }
}
