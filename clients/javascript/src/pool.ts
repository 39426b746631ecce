import type { Connection } from "./connection.js";
import { isLost, PhantomError, unknown } from "./errors.js";
import { Routes, type Subject } from "./routes.js";
import { Servers } from "./servers.js";
import type { Target } from "./target.js";

const STATEMENTS_MAX = 10; // at a time; others wait for their turn
const BEGIN = "BEGIN was rolled back, since other statements may run on another connection: use transaction()";

export interface UseOptions<T> {
  /** Whether the caller keeps the connection afterwards, and must then giveBack() it. */
  keeps?: (result: T) => boolean;
  /** Of a call that may be about one row of a spread table. */
  subject?: Subject | undefined;
}

/** Where calls get their connection: a database, a transaction or a snapshot. */
export interface Source {
  use<T>(work: (connection: Connection) => Promise<T>, options?: UseOptions<T>): Promise<T>;
  giveBack(connection: Connection): void;
}

/** The connections of one client. Each transaction, subscription and unfinished cursor holds one. */
export class Pool {
  private readonly servers: Servers;
  private readonly routes: Routes;
  private readonly idle: Connection[] = [];
  private readonly queue: (() => void)[] = [];
  private running = 0;

  constructor(readonly target: Target) {
    this.servers = new Servers(target);
    this.routes = new Routes(target);
  }

  get isClosed(): boolean { return this.servers.isClosed; }

  /** A connection for the caller alone, who must giveBack() or close it. It waits for a lost server. */
  async take(): Promise<Connection> {
    for (let connection; (connection = this.idle.pop());) {
      if (connection.settings !== this.servers.settings) connection.close();
      if (connection.isOpen) return connection;
    }
    return this.servers.connect();
  }

  private async takeFor(subject: Subject): Promise<Connection> {
    const home = await this.take();
    const node = await this.routes.nodeFor(home, subject);
    if (!node) return home;
    this.giveBack(home);
    return await node.take(this.servers.settings) ?? this.take();
  }

  giveBack(connection: Connection): void {
    this.routes.learn(connection);
    if (connection.state) connection.close(); // the server rolls back
    if (connection.isOpen) (this.routes.idleOf(connection) ?? this.idle).push(connection);
  }

  /** Runs calls outside a transaction; `work` is repeated if the server is lost. */
  async use<T>(work: (connection: Connection) => Promise<T>, { keeps, subject }: UseOptions<T> = {}): Promise<T> {
    if (this.running >= STATEMENTS_MAX) await new Promise<void>((resolve) => this.queue.push(resolve));
    else this.running++;
    try {
      let connection = await (subject ? this.takeFor(subject) : this.take());
      for (const last = connection.last; ;) {
        let isKept = false;
        try {
          const result = await work(connection);
          if (connection.state) throw new PhantomError({ code: "invalid_argument", message: BEGIN });
          this.adopt(connection);
          isKept = keeps?.(result) ?? false;
          return result;
        } catch (error) {
          if (!isLost(error) || this.isClosed) throw error;
          isKept = true;
          connection = await this.servers.connect(connection, last).catch(unknown);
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

  /** A SET holds for all later statements, whichever connection they get. */
  private adopt(connection: Connection): void {
    const { settings: before, newSettings: after } = connection;
    if (!after) return;
    const settings = { ...this.servers.settings }; // another statement may have changed them meanwhile
    for (const name in before) if (!(name in after)) delete settings[name];
    for (const [name, value] of Object.entries(after)) if (value !== before[name]) settings[name] = value;
    if (before === this.servers.settings) connection.settings = settings;
    this.servers.settings = settings;
    connection.newSettings = undefined;
  }

  close(): void {
    this.servers.close();
    this.routes.close();
  }
}
