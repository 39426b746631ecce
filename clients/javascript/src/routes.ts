/** In a cluster with spread tables, a statement about one row goes straight to the node that leads the row's group.
 *
 * Any node gives the same answer, so what is known here may be outdated, and no call ever waits for a better node. */
import { Connection, type Settings } from "./connection.js";
import { isLost, lost, type PhantomError } from "./errors.js";
import { serverOf, type Server, type Target } from "./target.js";
import { treeOf, type Columns } from "./trees.js";

const FRESH_MS = 10_000; // of a route; the table may have been altered, or have become another
const FIRST_MS = 50; // of the answer that there is none; it doubles each time
const ELECTION_MS = 500; // of a route while some group has no leader
const AVOIDED_MS = 10_000; // for a node that was lost
const ROUTES_MAX = 1000;

/** What decides where a call goes: a statement with its parameters, or a collection with one `_id`. */
export interface Subject {
  call: "route" | "collection_route";
  name: string;
  values: readonly unknown[];
}

interface Route {
  columns: Columns | null;
  lastsMs: number;
  until: number;
}

/** The connections to one node. A probe watches it; when that is lost so are they, and their calls go on elsewhere. */
class Node {
  readonly idle: Connection[] = [];
  private readonly connections = new Set<Connection>();
  isReady = false;
  lostAt: number | undefined;

  constructor(private readonly server: Server, private readonly target: Target) {
    const probe = this.add(new Connection(server, null));
    void probe.ended.then((reason) => this.close(reason ?? lost(`${server.name} refuses the client`)));
    probe.hello(target, []).then(() => { this.isReady = probe.isOpen; }, () => undefined);
  }

  has(connection: Connection): boolean { return this.connections.has(connection); }

  async take(settings: Settings): Promise<Connection | undefined> {
    for (let connection; (connection = this.idle.pop());) {
      if (connection.settings !== settings) connection.close();
      if (connection.isOpen) return connection;
    }
    const connection = this.add(new Connection(this.server));
    connection.settings = settings;
    try {
      await connection.hello(this.target, []);
      return connection;
    } catch { // as from a node that has too many connections
      this.close(lost(`${this.server.name} refuses the client`));
      return undefined;
    }
  }

  close(reason: PhantomError | undefined): void {
    this.isReady = false;
    this.lostAt ??= Date.now();
    for (const connection of this.connections) connection.lose(reason);
  }

  private add(connection: Connection): Connection {
    this.connections.add(connection);
    void connection.ended.then(() => this.connections.delete(connection));
    return connection;
  }
}

export class Routes {
  private areUsed = false; // a server has said that tables are spread
  private isClosed = false;
  private leaders: (string | null)[] = []; // by tree; empty: they are to be asked for
  private readonly routes = new Map<string, Route>();
  private readonly nodes = new Map<string, Node>(); // by address

  constructor(private readonly target: Target) {}

  /** Notes what the answers on a connection have said. */
  learn(connection: Connection): void {
    if (!connection.hasNewRoutes) return;
    connection.hasNewRoutes = false;
    this.areUsed = true;
    this.leaders = [];
  }

  /** The node that leads the subject's row, if it is ready and is not that of `home`, which may be asked. */
  async nodeFor(home: Connection, subject: Subject): Promise<Node | undefined> {
    this.learn(home);
    if (!this.areUsed || home.holdsState) return undefined; // a temporary table may have the name of a spread one
    const name = `${subject.call} ${subject.name}`;
    let route = this.routes.get(name);
    if (!route || Date.now() > route.until || (route.columns && !this.leaders.length)) {
      route = await this.ask(home, subject, route);
      if (this.routes.size >= ROUTES_MAX) this.routes.clear();
      if (route) this.routes.set(name, route);
    }
    const tree = route?.columns ? treeOf(route.columns, subject.values) : undefined;
    const address = tree === undefined ? undefined : this.leaders[tree];
    if (!address || address === home.address || this.isClosed) return undefined;
    let node = this.nodes.get(address);
    if (!node || (node.lostAt !== undefined && Date.now() > node.lostAt + AVOIDED_MS)) {
      const server = serverOf(address, home.server.key);
      if (server) this.nodes.set(address, node = new Node(server, this.target));
    }
    if (node?.lostAt !== undefined) route!.until = Math.min(route!.until, Date.now() + ELECTION_MS);
    return node?.isReady ? node : undefined;
  }

  private async ask(home: Connection, { call, name, values }: Subject, before?: Route): Promise<Route | undefined> {
    if (call === "route" && !home.texts.has(name)) return undefined; // a server has the route once it has run the text
    let columns: Columns | null = null;
    try {
      const [, answer] = await home.call(call, call === "route" ? [name, values] : [name]);
      [columns, this.leaders] = answer as [Columns | null, (string | null)[]];
    } catch (error) { // the call itself will meet it, if it matters
      if (isLost(error)) return undefined;
    }
    const lastsMs = !columns ? Math.min(before ? 2 * before.lastsMs : FIRST_MS, FRESH_MS) // it may yet become fast
      : this.leaders.every(Boolean) ? FRESH_MS : ELECTION_MS;
    return { columns, lastsMs, until: Date.now() + lastsMs };
  }

  /** Where a connection waits for its next call, if it is one of a node's. */
  idleOf(connection: Connection): Connection[] | undefined {
    for (const node of this.nodes.values()) if (node.has(connection)) return node.idle;
    return undefined;
  }

  close(): void {
    this.isClosed = true;
    for (const node of this.nodes.values()) node.close(undefined);
  }
}
