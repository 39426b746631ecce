/** Subscriptions: the client asks for the next item, and the server answers when there is one. So a slow client delays
 * no one, and its next item covers all that happened meanwhile. */
import type { Connection } from "./connection.js";
import { isLost } from "./errors.js";
import type { Pool } from "./pool.js";
import { objectOf, type Row } from "./speaker.js";

const WAIT_S = 30; // the longest wait of one request, which is then repeated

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

/** Yields each item with the server's description of the subscription. After a lost connection it subscribes again with
 * `parts`, in which `move` records each position that the server gives while there is no item. */
async function* subscribed(
  pool: Pool, kind: string, parts: unknown[], move?: (position: unknown) => void,
): AsyncGenerator<[any, any], void, void> {
  for (let isOver = false; !isOver;) {
    let connection: Connection | undefined;
    const wasClosed = pool.isClosed;
    try {
      connection = await pool.take();
      // A position is sent only to resume: under row security, any position takes the right to read the past.
      const start = kind === "changes" ? parts[1] ?? (await connection.call("timestamp", []))[1] : undefined;
      const [, number, about] = await connection.call("subscribe", [kind, ...parts]);
      if (start !== undefined) move?.(start);
      if (kind === "documents" && about !== null) move?.(about);
      while (!isOver) {
        const [, item, isLast, position] = await connection.call("item", [number, WAIT_S]);
        if (item !== null) yield [item, about];
        else if (position !== undefined && position !== null) move?.(position);
        isOver = isLast as boolean;
      }
    } catch (error) {
      if (isLost(error) && pool.isClosed && !wasClosed) return; // a loop that waits ends with db.close()
      if (!isLost(error) || !connection) throw error;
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

export async function* changes(pool: Pool, tables: string[] | null, since: unknown): Subscription<RowBatch> {
  const parts = [tables, since];
  const move = (timestamp: unknown): void => { parts[1] = timestamp; };
  for await (const [[timestamp, definitions, changed]] of subscribed(pool, "changes", parts, move)) {
    move(timestamp);
    yield {
      timestamp,
      changes: changed.map(([id, key, old, now]: [number, unknown[], unknown[] | null, unknown[] | null]) => {
        const [, table, columns] = definitions.find(([number]: [number]) => number === id);
        const names = columns.map(([name]: [string]) => name);
        return { table, key, old: old && objectOf(names, old), new: now && objectOf(names, now) };
      }),
    };
  }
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
