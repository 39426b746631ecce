/** Values as bytes and back: MessagePack, with the extension types of docs/reference/protocol.md.
 *
 * Types that JavaScript lacks are text, as in node-postgres: decimals, dates, times, UUIDs. Integers are numbers if
 * that is exact, otherwise bigint. */
import { Decoder, Encoder, ExtData } from "@msgpack/msgpack";

const DECIMAL = 1, DATE = 2, TIME = 3, TIMESTAMP = 4, TIMESTAMPTZ = 5, INTERVAL = 6, UUID = 7, JSON_NULL = 8,
  LARGE_INT = 9, OBJECT_ID = 10, BSON = 11, OBJECT = 12;
const DEPTH_MAX = 250; // above what documents may have
const DAY_MS = 86_400_000;
const REGEX_IN_BSON = 0x0b;

/** A Date that also keeps the microseconds, 0 to 999, after its milliseconds. */
export class Timestamp extends Date {
  constructor(milliseconds: number, readonly microseconds = 0) {
    super(milliseconds);
  }
}

export class Interval {
  constructor(readonly months: number, readonly days: number, readonly microseconds: number) {}
}

/** The `_id` of documents that were given none. */
export class ObjectId {
  constructor(private readonly hex: string) {}

  toHexString(): string { return this.hex; }
  toString(): string { return this.hex; }
  toJSON(): string { return this.hex; }
  equals(other: unknown): boolean { return String(other) === this.hex; }
}

/** Any other BSON value, as the document {"": value}; decode it with `deserialize(...)[""]` of npm's bson. */
export class Bson {
  constructor(readonly bytes: Uint8Array) {}
}

/** An operation of bulk_write, or a result: a class of PyMongo and its arguments. */
export class Named {
  constructor(readonly name: string, readonly fields: Record<string, unknown>) {}
}

function hexOf(data: Uint8Array): string {
  return Buffer.from(data).toString("hex");
}

function integers(size: number, write: (view: DataView) => void): Uint8Array {
  const view = new DataView(new ArrayBuffer(size));
  write(view);
  return new Uint8Array(view.buffer);
}

function regexToBson(value: RegExp): Uint8Array {
  const flags = [...value.flags].filter((flag) => "imsu".includes(flag)).sort().join("");
  const body = Buffer.from(`\x0b\0${value.source}\0${flags}\0\0`);
  return Buffer.concat([integers(4, (view) => view.setInt32(0, body.length + 4, true)), body]);
}

function bsonToValue(data: Uint8Array): RegExp | Bson {
  if (data[4] === REGEX_IN_BSON) {
    const [source, flags] = Buffer.from(data.subarray(6)).toString().split("\0");
    try {
      return new RegExp(source!, flags);
    } catch { /* not valid in JavaScript */ }
  }
  return new Bson(data);
}

// The encodings of infinity, which becomes JavaScript's Infinity, as in other PostgreSQL clients.
const LAST_DAY = 2 ** 31 - 1;
const LAST_MOMENT = 2n ** 63n - 1n;

function secondsOfDay(microseconds: bigint): string {
  const text = new Date(Number(microseconds / 1000n)).toISOString().slice(11, 19);
  const rest = microseconds % 1_000_000n;
  return rest ? `${text}.${String(rest).padStart(6, "0")}` : text;
}

function timestampOf(microseconds: bigint): Timestamp {
  const rest = ((microseconds % 1000n) + 1000n) % 1000n;
  return new Timestamp(Number((microseconds - rest) / 1000n), Number(rest));
}

const extensions = {
  tryToEncode(value: unknown): ExtData | null {
    if (value instanceof Promise) throw new TypeError("a Promise is not a value: await it");
    if (typeof value === "bigint") return new ExtData(LARGE_INT, Buffer.from(String(value)));
    if (value instanceof Date) {
      const rest = value instanceof Timestamp ? value.microseconds : 0;
      const microseconds = BigInt(value.getTime()) * 1000n + BigInt(rest);
      return new ExtData(TIMESTAMPTZ, integers(8, (view) => view.setBigInt64(0, microseconds)));
    }
    if (value instanceof Interval) {
      return new ExtData(INTERVAL, integers(16, (view) => {
        view.setInt32(0, value.months);
        view.setInt32(4, value.days);
        view.setBigInt64(8, BigInt(value.microseconds));
      }));
    }
    if (value instanceof RegExp) return new ExtData(BSON, regexToBson(value));
    if (value instanceof Bson) return new ExtData(BSON, value.bytes);
    if (value instanceof Named) return new ExtData(OBJECT, encode([value.name, value.fields]));
    if (value instanceof ObjectId || (value as { _bsontype?: string })._bsontype === "ObjectId") {
      return new ExtData(OBJECT_ID, Buffer.from((value as ObjectId).toHexString(), "hex"));
    }
    return value instanceof ExtData ? value : null;
  },

  decode(data: Uint8Array, type: number): unknown {
    const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
    switch (type) {
      case DECIMAL: return Buffer.from(data).toString();
      case DATE: {
        const days = view.getInt32(0);
        if (Math.abs(days) === LAST_DAY) return days * Infinity;
        return new Date(days * DAY_MS).toISOString().slice(0, 10);
      }
      case TIME: return secondsOfDay(view.getBigInt64(0));
      case TIMESTAMP: case TIMESTAMPTZ: {
        const microseconds = view.getBigInt64(0);
        if (microseconds === LAST_MOMENT || microseconds === -LAST_MOMENT) return Number(microseconds) * Infinity;
        return timestampOf(microseconds);
      }
      case INTERVAL: return new Interval(view.getInt32(0), view.getInt32(4), Number(view.getBigInt64(8)));
      case UUID: return hexOf(data).replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
      case JSON_NULL: return null;
      case LARGE_INT: return BigInt(Buffer.from(data).toString());
      case OBJECT_ID: return new ObjectId(hexOf(data));
      case BSON: return bsonToValue(data);
      case OBJECT: {
        const [name, fields] = decode(data) as [string, Record<string, unknown>];
        return new Named(name, fields);
      }
      default: throw new RangeError(`a value of unknown type ${type}: the server is newer than this client`);
    }
  },
};

// The decoder refuses the key __proto__, which is ordinary data here. It gets a stand-in that no UTF-8 decodes to.
const PROTO = "__proto__", STAND_IN = "\ud800";
const keyDecoder = {
  canBeCached: (length: number) => length === PROTO.length,
  decode(bytes: Uint8Array, start: number, length: number): string {
    const key = Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString();
    return key === PROTO ? STAND_IN : key;
  },
};
const encoder = new Encoder({ extensionCodec: extensions, maxDepth: DEPTH_MAX });
const decoder = new Decoder({ extensionCodec: extensions, useBigInt64: true });
const protoDecoder = new Decoder({ extensionCodec: extensions, useBigInt64: true, keyDecoder });

export function encode(value: unknown): Uint8Array {
  return encoder.encode(plain(value));
}

/** The encoder would take a Map or a Set for an empty object, and an empty filter matches everything. */
function plain(value: unknown): unknown {
  if (value instanceof Map) return plain(Object.fromEntries(value));
  if (Array.isArray(value) || value instanceof Set) return Array.from(value, plain);
  if (!isObject(value) || !Object.values(value).some((item) => typeof item === "object")) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, plain(item)]));
}

function isObject(value: unknown): value is Record<string, unknown> {
  return value !== null && typeof value === "object" && [Object.prototype, null].includes(Object.getPrototypeOf(value));
}

/** Without the fields that are undefined, at any depth, as JSON.stringify() has it. Elsewhere undefined is null. */
export function defined(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(defined);
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).filter(([, item]) => item !== undefined).map(([name, item]) => [name, defined(item)]));
}

export function decode(data: Uint8Array): unknown {
  try {
    return exact(decoder.decode(data));
  } catch {
    return exact(protoDecoder.decode(data));
  }
}

/** The decoder turns every 64-bit integer into a bigint; those that a number holds exactly become numbers again. */
function exact(value: unknown): unknown {
  if (typeof value === "bigint") return BigInt.asIntN(54, value) === value ? Number(value) : value;
  if (Array.isArray(value)) {
    value.forEach((item, index) => { value[index] = exact(item); });
  } else if (isObject(value)) {
    for (const name in value) value[name] = exact(value[name]);
    if (STAND_IN in value) { // fromEntries() defines a field, where an assignment would set the prototype
      return Object.fromEntries(Object.entries(value).map(([name, item]) => [name === STAND_IN ? PROTO : name, item]));
    }
  }
  return value;
}
