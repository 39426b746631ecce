/** The ordered map from bytes to bytes. A text stands for its UTF-8. */
import { Cursor } from "./documents.js";
import type { Source } from "./pool.js";

export type Bytes = Uint8Array | string;
export interface Range {
  start?: Bytes;
  /** The first key that is not in it. */
  stop?: Bytes;
}
export interface ScanOptions extends Range {
  reverse?: boolean;
  limit?: number;
}

export function bytesOf(value: Bytes | null | undefined): Uint8Array | null {
  return typeof value === "string" ? Buffer.from(value) : value ?? null;
}

/** What keys and their snapshots have in common. */
export class KeyReader {
  /** @internal */
  constructor(protected readonly source: Source, private readonly start: [string, ...unknown[]] = ["kv"]) {}

  protected async call(...parts: unknown[]): Promise<any> {
    const [name, ...first] = this.start;
    return (await this.source.use((connection) => connection.call(name, [...first, ...parts])))[1];
  }

  get(key: Bytes): Promise<Uint8Array | null> {
    return this.call("get", bytesOf(key));
  }

  multiGet(keys: Bytes[]): Promise<(Uint8Array | null)[]> {
    return this.call("multi_get", keys.map(bytesOf));
  }

  /** The pairs of key and value in order, of one snapshot. */
  scan({ start, stop, reverse = false, limit }: ScanOptions = {}): Cursor<[Uint8Array, Uint8Array]> {
    return new Cursor(this.source, [...this.start, "scan", bytesOf(start), bytesOf(stop), reverse, limit]);
  }
}

export class Keys extends KeyReader {
  async put(key: Bytes, value: Bytes): Promise<void> {
    await this.call("put", bytesOf(key), bytesOf(value));
  }

  async delete(key: Bytes): Promise<void> {
    await this.call("delete", bytesOf(key));
  }

  /** All or nothing. A value of null deletes its key. */
  async write(pairs: Iterable<[Bytes, Bytes | null]>): Promise<void> {
    await this.call("write", Array.from(pairs, (pair) => pair.map(bytesOf)));
  }

  async deleteRange({ start, stop }: Range): Promise<void> {
    await this.call("delete_range", bytesOf(start), bytesOf(stop));
  }

  /** Only in a transaction: get(), once no other transaction holds the key in this way. */
  getForUpdate(key: Bytes, timeoutMs = 10_000): Promise<Uint8Array | null> {
    return this.call("get_for_update", bytesOf(key), timeoutMs / 1000);
  }
}
