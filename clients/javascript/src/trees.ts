/** The tree in which a row of a spread table lies: the top bits of the hash of its key (docs/formats.md, Key tuple). */
import { murmur364 } from "@multiformats/murmur3";

import { ObjectId, Timestamp } from "./values.js";

/** For each hashed column: the index of its parameter, and its kind. */
export type Columns = [number, number][];

const TREE_BITS = 5;
const DAY_MS = 86_400_000;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:e([+-]?\d{1,4}))?$/i;
const BOOL = 1, INT = 2, DECIMAL = 4, TEXT = 5, BYTES = 6, DATE = 7, TIMESTAMPTZ = 10, UUID = 12, ANY = 15;

/** Undefined if only the server can tell, as for a value that it has to convert. */
export function treeOf(columns: Columns, values: readonly unknown[]): number | undefined {
  const parts = columns.map(([index, kind]) => keyOf(kind, values[index]));
  if (!parts.every((part) => part !== undefined)) return undefined;
  return (murmur364.encode(Uint8Array.from(parts.flat())) as Uint8Array)[0]! >> 8 - TREE_BITS;
}

function keyOf(kind: number, value: unknown): number[] | undefined {
  const isNumber = typeof value === "number" || typeof value === "bigint", isText = typeof value === "string";
  switch (kind) {
    case BOOL: return typeof value === "boolean" ? integer(BigInt(value)) : undefined;
    case INT: return (isNumber || isText) && /^-?\d{1,19}$/.test(String(value)) ? integer(BigInt(value)) : undefined;
    case DECIMAL: return isNumber || isText ? decimal(String(value)) : undefined;
    case TEXT: return isText ? guarded(escaped(Buffer.from(value))) : undefined;
    case BYTES: return value instanceof Uint8Array ? guarded(escaped(value)) : undefined;
    case DATE: {
      const days = isText && /^\d{4}-\d\d-\d\d$/.test(value) ? Date.parse(value) / DAY_MS : NaN;
      return Number.isNaN(days) ? undefined : integer(BigInt(days));
    }
    case TIMESTAMPTZ: {
      if (!(value instanceof Date) || Number.isNaN(value.getTime())) return undefined;
      return integer(BigInt(value.getTime()) * 1000n + BigInt(value instanceof Timestamp ? value.microseconds : 0));
    }
    case UUID: return isText ? fixed(value.replaceAll("-", ""), 16) : undefined;
    case ANY: {
      if (isNumber) return decimal(String(value));
      if (isText) return [0x30, ...escaped(Buffer.from(value))];
      const isId = value instanceof ObjectId || (value as { _bsontype?: string } | null)?._bsontype === "ObjectId";
      const id = isId ? fixed((value as ObjectId).toHexString(), 12) : undefined;
      return id && [0x6c, ...id];
    }
    default: return undefined;
  }
}

function integer(value: bigint): number[] {
  if (value >= -16n && value <= 221n) return [Number(value) + 0x19];
  const size = Math.ceil((value < 0n ? ~value : value).toString(16).length / 2);
  const bytes = Buffer.from(BigInt.asUintN(8 * size, value).toString(16).padStart(2 * size, "0"), "hex");
  return [value < 0n ? 0x09 - size : 0xf6 + size, ...bytes];
}

function decimal(text: string): number[] | undefined {
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return undefined;
  const significant = (whole + fraction).replace(/^0+/, "");
  const pairs = significant.replace(/(?<!0)0+$/, "").match(/\d\d?/g);
  if (!pairs) return [0x22];
  const bytes = [...integer(BigInt(significant.length - fraction.length + Number(exponent))),
    ...pairs.map((pair, at) => 2 * Number(pair.padEnd(2, "0")) + Number(at < pairs.length - 1))];
  return sign ? [0x21, ...bytes.map((byte) => byte ^ 0xff)] : [0x23, ...bytes];
}

function escaped(bytes: Uint8Array): number[] {
  return [...[...bytes].flatMap((byte) => byte < 2 ? [1, byte + 1] : byte), 0];
}

function guarded(bytes: number[]): number[] {
  return bytes[0]! < 2 ? [1, ...bytes] : bytes[0]! >= 0xfe ? [0xfe, ...bytes] : bytes;
}

function fixed(hex: string, size: number): number[] | undefined {
  const bytes = Buffer.from(hex, "hex");
  return bytes.length === size ? guarded([...bytes]) : undefined;
}
