/** Finds the server that answers calls, and in a cluster follows it: the leader, or a follower that keeps the client
 * because tables are spread or the client cannot reach the leader.
 *
 * Waiting cannot tell a dead server from a slow one. So a probe pings that server; when it is lost, all nodes are
 * asked, while calls go on waiting. Their connections are given up only if the cluster, too, has lost their server. */
import { setTimeout as sleep } from "node:timers/promises";

import { Connection, type About, type Settings } from "./connection.js";
import { isLost, lost, type PhantomError } from "./errors.js";
import { keyOf, serverOf, type Server, type Target } from "./target.js";

const SEARCH_MS = 30_000; // how long to wait for a lost server
const PAUSE_MS = 100;
const SILENT_MS = 2_000; // after which a server that has not answered counts as unreachable

/** `address`: as the node names itself, since a URL may have another name for it. */
interface Chosen {
  server: Server;
  address: string;
  leads: boolean;
}

export class Servers {
  isClosed = false;
  settings: Settings = {}; // of new connections
  private readonly known = new Map<string, Server>();
  private readonly connections = new Map<Connection, Chosen>();
  private readonly probes = new Set<Connection>();
  private readonly silentSince = new Map<string, number>(); // by name: asked then, and no answer since
  private chosen: Chosen | undefined;
  private search: Promise<Chosen> | undefined;
  private isCluster = false;
  private hasAnswered = false; // until then, nobody waits for servers that are not there

  constructor(private readonly target: Target) {
    for (const server of target.servers) this.known.set(server.name, server);
  }

  /** A new connection. With `before` it resumes that connection's session after the call `last`. */
  async connect(before?: Connection, last?: number): Promise<Connection> {
    for (const deadline = Date.now() + SEARCH_MS; ; await sleep(PAUSE_MS)) {
      if (this.isClosed) throw lost("the connection is closed");
      const chosen = this.chosen ?? await this.find();
      const connection = new Connection(chosen.server, before?.session ?? undefined, last);
      connection.settings = this.settings;
      this.connections.set(connection, chosen);
      void connection.ended.then((reason) => {
        this.connections.delete(connection);
        if (reason) this.doubt(chosen);
      });
      if (this.isClosed) connection.close();
      try {
        const wasCluster = this.isCluster;
        this.learn(connection, await connection.hello(this.target, this.unreachable()));
        if (this.isCluster && !wasCluster) this.doubt(chosen); // another node has joined: it needs a probe now
        return connection;
      } catch (error) {
        connection.close();
        if (!isLost(error) || Date.now() > deadline) throw error;
      }
    }
  }

  close(): void {
    this.isClosed = true;
    for (const connection of [...this.probes, ...this.connections.keys()]) connection.close();
  }

  /** The server may be gone. Its connections stay until another is found, or none for a minute. */
  private doubt(chosen: Chosen): void {
    if (this.chosen !== chosen || this.isClosed) return;
    this.chosen = undefined;
    if (!this.isCluster) return;
    for (const probe of this.probes) probe.close();
    this.find().catch(() => this.connections.size ? this.find() : undefined).catch((error: PhantomError) => {
      if (isLost(error)) for (const connection of this.connections.keys()) connection.lose(error);
    });
  }

  private find(): Promise<Chosen> {
    return this.search ??= this.ask().finally(() => { this.search = undefined; });
  }

  /** Asks all servers at once, each again and again, until one takes the client. */
  private ask(): Promise<Chosen> {
    return new Promise((resolve, reject) => {
      this.silentSince.clear();
      const asked = new Set<Server>(), silent = new Set<Server>();
      let isOver = false, failure: unknown = lost(`${[...this.known.keys()].join(", ")} does not answer`);
      const finish = (kept?: Connection): void => {
        if (isOver) return;
        isOver = true;
        clearTimeout(timer);
        for (const probe of this.probes) if (probe !== kept) probe.close();
        for (const [name, since] of this.silentSince) if (Date.now() - since < SILENT_MS) this.silentSince.delete(name);
        if (!kept) reject(failure);
      };
      const timer = setTimeout(finish, SEARCH_MS);
      const patience = Date.now() + SEARCH_MS / 2; // after that, the way to a slow server is taken to be cut
      const askAll = (): void => {
        for (const server of this.known.values()) {
          if (asked.has(server)) continue;
          asked.add(server);
          askOne(server).catch((error) => {
            failure = error;
            finish();
          });
        }
      };
      const askOne = async (server: Server): Promise<void> => {
        for (; !isOver && !this.isClosed; await sleep(PAUSE_MS)) {
          const probe = new Connection(server, null);
          this.probes.add(probe);
          void probe.ended.then(() => this.probes.delete(probe));
          if (!this.silentSince.has(server.name)) this.silentSince.set(server.name, Date.now());
          try {
            const about = await probe.hello(this.target, this.unreachable());
            this.silentSince.delete(server.name);
            if (isOver || this.isClosed) break;
            this.learn(probe, about);
            if (this.isWaitingForAnother(about) && Date.now() < patience) {
              probe.close();
              askAll();
              continue;
            }
            finish(probe);
            return resolve(this.follow(probe, about));
          } catch (error) {
            probe.close();
            if (isOver) return;
            const { cause, retry } = error as PhantomError;
            if (!isLost(error) && !(retry && this.hasAnswered)) throw error;
            failure = error;
            if (cause !== undefined) this.silentSince.delete(server.name);
            if (cause === undefined) silent.add(server);
            else this.add((cause as { leader?: string }).leader, server.key);
            if (!this.hasAnswered && silent.size === this.known.size) throw error;
            askAll();
          }
        }
        finish();
      };
      askAll();
    });
  }

  private unreachable(): string[] {
    return [...this.silentSince].filter(([, since]) => Date.now() - since >= SILENT_MS).map(([name]) => name);
  }

  /** Whether there are connections to another server, which the answering node still counts on: it is only slow. */
  private isWaitingForAnother({ address, leader, down }: About): boolean {
    return address !== undefined && [...this.connections].some(([{ isOpen }, other]) => isOpen
      && other.address !== address
      && (other.leads ? (leader ?? address) === other.address : !down?.includes(other.address)));
  }

  /** The server of this probe takes the client. */
  private follow(probe: Connection, about: About): Chosen {
    const address = about.address ?? probe.server.name;
    const chosen = this.chosen = { server: probe.server, address, leads: (about.leader ?? address) === address };
    if (!this.isCluster) {
      probe.close();
      return chosen;
    }
    for (const [connection, other] of this.connections) {
      if (other.address === address) other.leads = chosen.leads;
      else connection.lose(lost(`${address} has taken over from ${other.address}`));
    }
    void probe.ended.then(() => sleep(PAUSE_MS, undefined, { ref: false })).then(() => this.doubt(chosen));
    return chosen;
  }

  private learn({ server }: Connection, { nodes }: About): void {
    if (this.isCluster && !nodes) throw lost(`${server.name} has lost its data, or has left the cluster`);
    this.hasAnswered = true;
    this.isCluster = nodes !== undefined;
    for (const [address, key] of nodes ?? []) this.add(address, key ? keyOf(key) : server.key);
  }

  private add(address: string | undefined, key: Buffer | undefined): void {
    const server = address ? serverOf(address, key) : undefined;
    if (server && !this.known.has(server.name)) this.known.set(server.name, server);
  }
}
