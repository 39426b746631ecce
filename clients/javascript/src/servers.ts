/** Finds the server that answers calls, and in a cluster follows the leader.
 *
 * Waiting cannot tell a dead server from a slow one. So a probe pings the leader; when that is lost, all nodes are
 * asked who leads, while calls go on waiting. Only if another node does are their connections given up. */
import { setTimeout as sleep } from "node:timers/promises";

import { Connection, type About, type Settings } from "./connection.js";
import { isLost, lost, type PhantomError } from "./errors.js";
import { keyOf, serverOf, type Server, type Target } from "./target.js";

const SEARCH_MS = 30_000; // how long to wait for a lost server
const PAUSE_MS = 100;

/** `address`: as the node names itself, since a URL may have another name for it. */
interface Leader {
  server: Server;
  address: string;
}

export class Servers {
  isClosed = false;
  settings: Settings = {}; // of new connections
  private readonly known = new Map<string, Server>();
  private readonly connections = new Map<Connection, Leader>();
  private readonly probes = new Set<Connection>();
  private leader: Leader | undefined;
  private search: Promise<Leader> | undefined;
  private isCluster = false;
  private hasAnswered = false; // until then, nobody waits for servers that are not there

  constructor(private readonly target: Target) {
    for (const server of target.servers) this.known.set(server.name, server);
  }

  /** A new connection. With `before` it resumes that connection's session after the call `last`. */
  async connect(before?: Connection, last?: number): Promise<Connection> {
    for (const deadline = Date.now() + SEARCH_MS; ; await sleep(PAUSE_MS)) {
      if (this.isClosed) throw lost("the connection is closed");
      const leader = this.leader ?? await this.find();
      const connection = new Connection(leader.server, before?.session ?? undefined, last);
      connection.settings = this.settings;
      this.connections.set(connection, leader);
      void connection.ended.then((reason) => {
        this.connections.delete(connection);
        if (reason) this.doubt(leader);
      });
      if (this.isClosed) connection.close();
      try {
        const wasCluster = this.isCluster;
        this.learn(connection, await connection.hello(this.target));
        if (this.isCluster && !wasCluster) this.doubt(leader); // another node has joined: it needs a probe now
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

  /** The leader may be gone. Its connections stay until another is found, or none for a minute. */
  private doubt(leader: Leader): void {
    if (this.leader !== leader || this.isClosed) return;
    this.leader = undefined;
    if (!this.isCluster) return;
    for (const probe of this.probes) probe.close();
    this.find().catch(() => this.connections.size ? this.find() : undefined).catch((error: PhantomError) => {
      if (isLost(error)) for (const connection of this.connections.keys()) connection.lose(error);
    });
  }

  private find(): Promise<Leader> {
    return this.search ??= this.ask().finally(() => { this.search = undefined; });
  }

  /** Asks all servers at once, each again and again, until one answers that it leads. */
  private ask(): Promise<Leader> {
    return new Promise((resolve, reject) => {
      const asked = new Set<Server>(), silent = new Set<Server>();
      let isOver = false, failure: unknown = lost(`${[...this.known.keys()].join(", ")} does not answer`);
      const finish = (kept?: Connection): void => {
        if (isOver) return;
        isOver = true;
        clearTimeout(timer);
        for (const probe of this.probes) if (probe !== kept) probe.close();
        if (!kept) reject(failure);
      };
      const timer = setTimeout(finish, SEARCH_MS);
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
          try {
            const about = await probe.hello(this.target);
            if (isOver || this.isClosed) break;
            this.learn(probe, about);
            finish(probe);
            return resolve(this.follow(probe, about));
          } catch (error) {
            probe.close();
            if (isOver) return;
            const { cause, retry } = error as PhantomError;
            if (!isLost(error) && !(retry && this.hasAnswered)) throw error;
            failure = error;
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

  /** The server of this probe leads. */
  private follow(probe: Connection, about: About): Leader {
    const leader = this.leader = { server: probe.server, address: about.address ?? probe.server.name };
    if (!this.isCluster) {
      probe.close();
      return leader;
    }
    for (const [connection, { address }] of this.connections) {
      if (address !== leader.address) connection.lose(lost(`${leader.address} has taken over from ${address}`));
    }
    void probe.ended.then(() => sleep(PAUSE_MS, undefined, { ref: false })).then(() => this.doubt(leader));
    return leader;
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
