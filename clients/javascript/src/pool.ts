import { setTimeout as sleep } from "node:timers/promises";

import { Connection, isLost, type Target } from "./connection.js";
import { PhantomError } from "./errors.js";

const STATEMENTS_MAX = 10; // at a time; others wait for their turn
const GO_ON_MS = 30_000; // how long to wait for a lost server
const PAUSE_MS = 200;
const BEGIN = "BEGIN was rolled back, since other statements may run on another connection: use transaction()";

/** The connections of one client. Each transaction, subscription and unfinished cursor holds one. */
export class Pool {
  private readonly all = new Set<Connection>();
  private readonly idle: Connection[] = [];
  private readonly queue: (() => void)[] = [];
  private running = 0;
  isClosed = false;

  constructor(private readonly target: Target) {}

  /** A connection for the caller alone, who must giveBack() or close it. */
  async take(): Promise<Connection> {
    for (let connection; (connection = this.idle.pop()); this.all.delete(connection)) {
      if (connection.isOpen) return connection;
    }
    return this.add(await Connection.to(this.target));
  }

  /** Like take(), but waits for a lost server. With `before` it resumes that connection's session after the call
   * `last`. */
  async reach(before?: Connection, last?: number): Promise<Connection> {
    for (const deadline = Date.now() + GO_ON_MS; ; await sleep(PAUSE_MS)) {
      try {
        return before ? this.add(await Connection.to(this.target, before.session, last)) : await this.take();
      } catch (error) {
        if (!isLost(error) || this.isClosed || Date.now() > deadline) throw error;
      }
    }
  }

  private add(connection: Connection): Connection {
    this.all.add(connection);
    if (this.isClosed) connection.close();
    return connection;
  }

  giveBack(connection: Connection): void {
    if (connection.state) connection.close(); // the server rolls back
    if (connection.isOpen) this.idle.push(connection);
    else this.all.delete(connection);
  }

  /** Runs calls outside a transaction; `work` is repeated if the server is lost. `keeps` says whether the caller keeps
   * the connection afterwards. */
  async use<T>(work: (connection: Connection) => Promise<T>, keeps?: (result: T) => boolean): Promise<T> {
    if (this.running >= STATEMENTS_MAX) await new Promise<void>((resolve) => this.queue.push(resolve));
    else this.running++;
    try {
      let connection = await this.reach();
      for (const last = connection.last; ;) {
        let isKept = false;
        try {
          const result = await work(connection);
          if (connection.state) throw new PhantomError({ code: "invalid_argument", message: BEGIN });
          isKept = keeps?.(result) ?? false;
          return result;
        } catch (error) {
          if (!isLost(error) || this.isClosed) throw error;
          this.all.delete(connection);
          isKept = true;
          connection = await this.reach(connection, last);
        } finally {
          if (!isKept) this.giveBack(connection);
        }
      }
    } finally {
      const next = this.queue.shift(); // it inherits this turn
      if (next) next();
      else this.running--;
    }
  }

  close(): void {
    this.isClosed = true;
    for (const connection of this.all) connection.close();
    this.all.clear();
  }
}
