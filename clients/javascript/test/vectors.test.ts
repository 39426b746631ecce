/** The protocol's test vectors, which the server's own tests read, too. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Bson, decode, encode, Interval, Named, ObjectId } from "../src/values.js";

interface Vectors {
  values: { name: string; value: unknown; hex: string }[];
  sessions: { name: string; steps: { from: string; message: unknown; hex: string }[] }[];
}
const vectors: Vectors = JSON.parse(
  readFileSync(new URL("../../../../tests/protocol/protocol.json", import.meta.url), "utf8"));

/** What this client makes of what a vector means. */
const tagged: Record<string, (value: any) => unknown> = {
  $varies: read,
  $int: BigInt,
  $float: (text) => Number(text.replace("inf", "Infinity")),
  $bytes: hex,
  $decimal: (text) => text,
  $date: (text) => text,
  $time: (text) => text,
  $uuid: (text) => text,
  $null: () => null,
  $timestamp: (text) => text,
  $interval: ([months, days, microseconds]) => new Interval(months, days, microseconds),
  $objectId: (hex) => new ObjectId(hex),
  $regex: (source) => new RegExp(source),
  $bson: (hex) => new Bson(Buffer.from(hex, "hex")),
  $object: ([name, fields]) => new Named(name, read(fields) as Record<string, unknown>),
};

function read(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(read);
  if (value === null || typeof value !== "object") return value;
  const [[tag, content] = ["", null], ...others] = Object.entries(value);
  if (!others.length && tag in tagged) return tagged[tag]!(content);
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, read(item)]));
}

/** Dates as the vectors have them, with their microseconds. */
function noted(value: unknown): unknown {
  if (value instanceof Date) {
    const rest = (value as Date & { microseconds: number }).microseconds;
    return value.toISOString().replace("Z", String(rest).padStart(3, "0")).replace(".000000", "");
  }
  if (Array.isArray(value)) return value.map(noted);
  if (value instanceof Named) return new Named(value.name, noted(value.fields) as Record<string, unknown>);
  if (value === null || typeof value !== "object" || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, noted(item)]));
}

function hex(text: string): Uint8Array {
  return Buffer.from(text, "hex");
}

for (const { name, value, hex: bytes } of vectors.values) {
  test(`value: ${name}`, () => {
    const decoded = decode(hex(bytes));
    const expected = read(value);
    assert.deepEqual(noted(decoded), typeof expected === "string" ? expected.replace("+00:00", "") : expected);
    assert.deepEqual(decode(Buffer.from(encode(decoded))), decoded); // what has come can be sent back
  });
}

for (const { name, steps } of vectors.sessions) {
  test(`session: ${name}`, () => {
    for (const { from, message, hex: bytes } of steps) {
      assert.deepEqual(noted(decode(hex(bytes))), read(message));
      if (from === "client") assert.equal(Buffer.from(encode(read(message))).toString("hex"), bytes);
    }
  });
}
