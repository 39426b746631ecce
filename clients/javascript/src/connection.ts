import { randomBytes } from "node:crypto";

import { curveKeyPair, Dealer } from "zeromq";

import { PhantomError } from "./errors.js";
import { decode, encode } from "./values.js";

const VERSION = 1; // of the protocol
const CONNECT_MS = 10_000;

export interface CallOptions {
  /** Stops the call on the server; its promise is rejected with `statement_cancelled`. */
  signal?: AbortSignal;
}

/** A server's address, and the credentials for it. */
export interface Target {
  address: string;
  key: string;
  database: string;
  /** Its public key, for an encrypted connection. */
  server?: Buffer | undefined;
}

interface Waiting {
  resolve(answer: unknown[]): void;
  reject(error: Error): void;
}

/** A session on the server, whose calls run one after the other. ZeroMQ would reconnect silently, so a lost connection
 * is closed, and a new one resumes the session. Calls that it resends under their old numbers take effect once. */
export class Connection {
  readonly texts = new Map<string, { number: number; names: string[] }>(); // statements that the server knows
  isOpen = true;
  state = 0; // 1: in a transaction that SQL has begun; 2: in one that has failed
  private readonly socket: Dealer;
  private readonly waiting = new Map<number, Waiting>();

  private constructor(server: Buffer | undefined, readonly session: Buffer, public last: number) {
    this.socket = new Dealer({ linger: 0, sendHighWaterMark: 0, receiveHighWaterMark: 0 });
    if (server) {
      const { publicKey, secretKey } = curveKeyPair();
      Object.assign(this.socket, { curvePublicKey: publicKey, curveSecretKey: secretKey, curveServerKey: z85(server) });
    }
  }

  /** To resume a lost connection, pass its `session` and the number of its `last` finished call. */
  static async to(
    { address, key, database, server }: Target, session: Buffer = randomBytes(16), last = 0,
  ): Promise<Connection> {
    const connection = new Connection(server, session, last);
    const timer = setTimeout(() => connection.lose(`${address} does not answer`), CONNECT_MS);
    try {
      connection.socket.connect(address);
      void connection.watch(address);
      void connection.read();
      await connection.ask(0, "hello", [{ version: VERSION, key, database, session }]);
    } catch (error) {
      connection.close();
      throw error;
    } finally {
      clearTimeout(timer);
    }
    return connection;
  }

  /** The answer without its number: a status and its fields. */
  call(name: string, parts: unknown[], options?: CallOptions): Promise<unknown[]> {
    return this.ask(++this.last, name, parts, options);
  }

  private async ask(
    number: number, name: string, parts: unknown[], { signal }: CallOptions = {},
  ): Promise<unknown[]> {
    signal?.throwIfAborted();
    const message = encode([number, name, ...parts]);
    if (!this.isOpen) throw lost("the connection is closed");
    const answer = new Promise<unknown[]>((resolve, reject) => this.waiting.set(number, { resolve, reject }));
    const cancel = () => void this.socket.send(encode([0, "cancel", number]));
    signal?.addEventListener("abort", cancel, { once: true });
    try {
      await this.socket.send(message);
      return await answer;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  close(): void {
    this.lose("the connection is closed");
  }

  private lose(reason: string): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.socket.close();
    for (const { reject } of this.waiting.values()) reject(lost(reason));
    this.waiting.clear();
  }

  private async read(): Promise<void> {
    for await (const [body] of this.socket) {
      const [number, ...answer] = decode(body!) as [number, ...unknown[]];
      const waiting = this.waiting.get(number);
      this.waiting.delete(number);
      if (answer[0] === "error") {
        const error = answer[1] as PhantomError & { state?: number };
        this.state = (error.state ?? 0) & 3;
        waiting?.reject(new PhantomError(error));
      } else {
        if (answer[0] === "rows") this.state = (answer[8] as number) & 3;
        waiting?.resolve(answer);
      }
    }
  }

  private async watch(address: string): Promise<void> {
    for await (const event of this.socket.events) {
      if (event.type === "handshake:error:auth") this.lose(`${address} has a different key from ?server=`);
      if (event.type === "disconnect") this.lose("the server has closed the connection");
      if (event.type === "connect:retry") this.lose(`${address} does not answer`);
    }
  }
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

export function isLost(error: unknown): boolean {
  return error instanceof PhantomError && error.code === "connection_lost";
}

function lost(message: string): PhantomError {
  return new PhantomError({ message, code: "connection_lost", retry: true } as PhantomError);
}
