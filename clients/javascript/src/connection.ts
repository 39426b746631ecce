import { randomBytes } from "node:crypto";
import { lookup } from "node:dns/promises";

import { curveKeyPair, Dealer } from "zeromq";

import { isLost, lost, PhantomError } from "./errors.js";
import { withUpload } from "./files.js";
import type { Server, Target } from "./target.js";
import { decode, encode } from "./values.js";

const VERSION = 3; // of the protocol
const TOO_OLD = /^PhantomDB 0\.[123]\./; // how such a server names itself
const CONNECT_MS = 10_000;
const PING_MS = 250, PONG_MS = 750;
const IN_BULK = ["many", "documents", "kv"]; // the calls that may be sent as a file
const HOLDS_STATE = 4, NEW_ROUTES = 32; // bits of an answer's state
const NO_NUMBER = "currval() and lastval() know no numbers of earlier calls, since callers share connections: "
  + "use INSERT ... RETURNING, or transaction()";

export interface CallOptions {
  /** Stops the call on the server; its promise is rejected with `statement_cancelled`. */
  signal?: AbortSignal;
}

/** What a server says of itself. All but its release comes from the nodes of a cluster. */
export interface About {
  server?: string;
  nodes?: [string, string | null][];
  address?: string;
  leader?: string | null;
  /** The nodes that do not answer it. */
  down?: (string | null)[];
  is_spread?: boolean;
}

/** What SET has changed in a session. */
export type Settings = Record<string, string>;

interface Waiting {
  resolve(answer: unknown[]): void;
  reject(error: Error): void;
}

/** A session on the server, whose calls run one after the other. ZeroMQ would reconnect silently, so a lost connection
 * is closed, and a new one resumes the session. Calls that it resends under their old numbers take effect once. */
export class Connection {
  static messageBytesMax = 256 << 20;
  readonly texts = new Map<string, { number: number; names: string[] }>(); // statements that the server knows
  isOpen = true;
  state = 0; // 1: in a transaction that SQL has begun; 2: in one that has failed
  holdsState = false; // temporary tables, locks or cursors
  hasNewRoutes = false; // the server has said that tables are spread, or that their leaders have changed
  address: string | undefined; // as its node names itself
  settings: Settings = {}; // that the session began with
  newSettings: Settings | undefined; // once a statement has changed them
  /** Resolves when it has ended: with the reason, or with nothing if the client closed it. */
  readonly ended: Promise<PhantomError | undefined>;
  private end!: (reason: PhantomError | undefined) => void;
  private readonly socket: Dealer;
  private readonly waiting = new Map<number, Waiting>();
  private sending = Promise.resolve();

  /** To resume a lost connection, pass its `session` and the number of its `last` finished call. A `session` of null
   * makes a probe, which only says hello, and is lost when the server is silent for a second. */
  constructor(readonly server: Server, readonly session: Buffer | null = randomBytes(16), public last = 0) {
    this.ended = new Promise((resolve) => { this.end = resolve; });
    this.socket = new Dealer({
      linger: 0, sendHighWaterMark: 0, receiveHighWaterMark: 0,
      tcpKeepalive: 1, tcpKeepaliveIdle: 30, tcpKeepaliveInterval: 10, tcpKeepaliveCount: 3,
      ...(session ? {} : { heartbeatInterval: PING_MS, heartbeatTimeout: PONG_MS }),
    });
    if (server.key) {
      const { publicKey: curvePublicKey, secretKey: curveSecretKey } = curveKeyPair();
      Object.assign(this.socket, { curvePublicKey, curveSecretKey, curveServerKey: z85(server.key) });
    }
  }

  /** `unreachable`: a follower keeps the client if its leader is among these servers, or if tables are spread. */
  async hello({ key, database, identity }: Target, unreachable: string[]): Promise<About> {
    const timer = setTimeout(() => this.lose(lost(`${this.server.name} does not answer`)), CONNECT_MS);
    try {
      const endpoint = await Promise.race([endpointOf(this.server), this.ended]);
      if (typeof endpoint !== "string" || !this.isOpen) throw await this.ended ?? lost("the connection is closed");
      for (const task of [this.watch(), this.read()]) task.catch((error) => this.lose(lost(String(error))));
      this.socket.ipv6 = endpoint.startsWith("tcp://[");
      this.socket.connect(endpoint);
      const { session, settings } = this;
      // All callers share the session, so it is a borrowed one: it keeps nobody's numbers for currval().
      const greeting = {
        version: VERSION, key, database, unreachable, parts: true, ...identity,
        ...(session && { session, settings, borrowed: true }),
      };
      const about = (await this.ask(0, "hello", [greeting]))[1] as About;
      if (TOO_OLD.test(about.server ?? "")) {
        const message = `${about.server} is too old for this client: upgrade the server first`;
        throw new PhantomError({ code: "feature_not_supported", message });
      }
      this.address = about.address;
      this.hasNewRoutes = about.is_spread ?? false;
      return about;
    } catch (error) {
      if (isLost(error)) this.lose(error as PhantomError);
      else this.close();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** The answer without its number: a status and its fields. */
  call(name: string, parts: unknown[], options?: CallOptions): Promise<unknown[]> {
    return this.ask(++this.last, name, parts, options);
  }

  /** A call that only tidies up, and so is done when the connection is lost. */
  async release(name: string, parts: unknown[]): Promise<void> {
    try {
      if (this.isOpen) await this.call(name, parts);
    } catch (error) {
      if (!isLost(error)) throw error;
    }
  }

  private async ask(
    number: number, name: string, parts: unknown[], { signal }: CallOptions = {},
  ): Promise<unknown[]> {
    signal?.throwIfAborted();
    const message = encode([number, name, ...parts]);
    if (!this.isOpen) throw lost("the connection is closed");
    if (message.length > Connection.messageBytesMax && IN_BULK.includes(name)) {
      return withUpload(this, message, (file) => this.call("uploaded", [file], signal && { signal }));
    }
    const cancel = () => this.send(encode([0, "cancel", number]));
    signal?.addEventListener("abort", cancel, { once: true });
    try {
      return await new Promise<unknown[]>((resolve, reject) => {
        this.waiting.set(number, { resolve, reject });
        this.send(message);
      });
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  /** One message at a time, since a socket refuses a second meanwhile. */
  private send(message: Uint8Array): void {
    this.sending = this.sending.then(() => this.socket.send(message)).catch((error) => this.lose(lost(String(error))));
  }

  close(): void {
    this.lose(undefined);
  }

  lose(reason: PhantomError | undefined): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.socket.close();
    this.end(reason);
    for (const { reject } of this.waiting.values()) reject(reason ?? lost("the connection is closed"));
    this.waiting.clear();
  }

  private async read(): Promise<void> {
    for await (const [body] of this.socket) {
      const [oldest] = this.waiting.keys(); // calls are answered in order
      try {
        const [number, ...answer] = decode(body!) as [number, ...unknown[]];
        this.take(number, answer);
      } catch (error) {
        const message = `the answer cannot be read: ${(error as Error).message}`;
        this.waiting.get(oldest!)?.reject(new PhantomError({ code: "unreadable_answer", message }));
        this.waiting.delete(oldest!);
      }
    }
  }

  private take(number: number, answer: unknown[]): void {
    if (answer[0] === "error") {
      const fields = answer[1] as PhantomError & { state?: number };
      // The leader has changed. The next one knows whether the call took effect, as after a lost connection.
      if (fields.code === "not_leader" || fields.code === "commit_unknown") {
        return this.lose(lost(fields.message, new PhantomError(fields)));
      }
      if (fields.code === "own_session_needed") fields.message = NO_NUMBER;
      this.state = (fields.state ?? 0) & 3;
      this.waiting.get(number)?.reject(new PhantomError(fields));
    } else {
      if (answer[0] === "rows") {
        const state = answer[8] as number;
        this.state = state & 3;
        this.holdsState = (state & HOLDS_STATE) !== 0;
        this.hasNewRoutes ||= (state & NEW_ROUTES) !== 0;
        this.newSettings = answer[10] as Settings | undefined ?? this.newSettings;
      }
      this.waiting.get(number)?.resolve(answer);
    }
    this.waiting.delete(number);
  }

  private async watch(): Promise<void> {
    const { name } = this.server;
    for await (const { type } of this.socket.events) {
      if (type === "handshake:error:auth") this.lose(lost(`${name} has a different key from ?server=`));
      if (type === "disconnect") this.lose(lost("the server has closed the connection"));
      if (type === "connect:retry") this.lose(lost(`${name} does not answer`));
    }
  }
}

/** Names are resolved here: libzmq would do it in its only thread, and hold up all connections. */
async function endpointOf({ name, host, port }: Server): Promise<string> {
  if (host === undefined) return `ipc://${name}`;
  const found = await lookup(host, { all: true }).catch(() => []);
  const { address, family } = found.find((one) => one.family === 4) ?? found[0] ?? {};
  if (address === undefined) throw lost(`there is no host ${host}`);
  return `tcp://${family === 6 ? `[${address}]` : address}:${port}`;
}

const Z85 = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#";

/** Keys as libzmq takes them: five characters for four bytes. */
function z85(key: Buffer): string {
  let text = "";
  for (let at = 0; at < key.length; at += 4) {
    for (let unit = 85 ** 4; unit >= 1; unit /= 85) text += Z85[Math.floor(key.readUInt32BE(at) / unit) % 85];
  }
  return text;
}
