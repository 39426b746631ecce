/** The client finds the same trees as the server's own code. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { treeOf, type Columns } from "../src/trees.js";
import { ObjectId, Timestamp } from "../src/values.js";

const PROGRAM = `
import sys
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from uuid import UUID
from bson import ObjectId
import phantomdb.client.documents
from phantomdb.client.routes import hash_slot_function
for line in sys.stdin:
    kind, value = eval(line)
    print(*[hash_slot_function([(0, kind), (1, 2)])([value, salt]) for salt in range(4)])`;

const integers = [0n, -16n, -17n, 221n, 222n, 255n, 256n, -256n, -257n, 2n ** 53n, 2n ** 63n - 1n, -(2n ** 63n)];
const texts = ["", "a", "\x01é", "a\0b", "𝄞 and more than sixteen bytes"];
const decimals = ["0", "0.00", "1", "10", "-1.5", "123.450", "0.001", "-0.0123", "1e21", "1.5e-7", "1e300"];
const hexes = ["00", "01", "7a", "fe", "ff"];

/** The kind, the value here, and the same in Python. */
type Case = [number, unknown, string];
const cases: Case[] = [
  [1, true, "True"], [1, false, "False"], [2, 7, "7"], [2, "-300", "-300"],
  ...integers.flatMap((n): Case[] => [[2, n, `${n}`], [15, n, `${n}`]]),
  ...decimals.flatMap((text): Case[] => [[4, text, `Decimal("${text}")`], [15, Number(text), text]]),
  ...texts.flatMap((text): Case[] => [[5, text, JSON.stringify(text)], [15, text, JSON.stringify(text)]]),
  ...hexes.flatMap((hex): Case[] => [
    [6, Buffer.from(hex + hex, "hex"), `bytes.fromhex("${hex}" * 2)`], [12, hex.repeat(16), `UUID("${hex}" * 16)`],
    [15, new ObjectId(hex.repeat(12)), `ObjectId("${hex}" * 12)`]]),
  [12, "123e4567-e89b-12d3-a456-426614174000", 'UUID("123e4567-e89b-12d3-a456-426614174000")'],
  [7, "2024-02-29", "date(2024, 2, 29)"], [7, "1960-01-01", "date(1960, 1, 1)"],
  [10, new Timestamp(1_700_000_000_000, 5), "datetime.fromtimestamp(1700000000, UTC) + timedelta(microseconds=5)"],
];

test("keys of each kind", () => {
  const input = cases.map(([kind, , python]) => `${kind}, ${python}`).join("\n");
  const lines = execFileSync(process.env.PYTHON ?? "python3", ["-X", "utf8", "-c", PROGRAM], { input }).toString();
  for (const [at, [kind, value, python]] of cases.entries()) {
    const columns: Columns = [[0, kind], [1, 2]]; // the second column gives more than five bits to compare
    const trees = [0, 1, 2, 3].map((salt) => treeOf(columns, [value, salt]));
    assert.equal(trees.join(" "), lines.split("\n")[at], `${kind}, ${python}`);
  }
});

test("what the server would convert or refuse has no tree", () => {
  for (const [kind, value] of [[2, 1.5], [2, "x"], [2, null], [5, 1], [7, "2024-13-45"], [10, new Date(NaN)], [12, "0"],
    [15, { $gt: 1 }], [15, null], [15, NaN], [11, "1 day"]] as const) {
    assert.equal(treeOf([[0, kind]], [value]), undefined);
  }
});
