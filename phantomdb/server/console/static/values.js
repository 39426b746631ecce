// How values are shown, and how they are written for editing.

import {parse} from "./api.js"

const NUMBERS = /^(smallint|integer|int|bigint|real|double|float|numeric|decimal)/i
const MOMENTS = /^(date|timestamp)/i
const TEXTS = /^(text|character|varchar|char|bpchar|citext|name)\b(?!.*\[\]$)/i
const VECTORS = /^(vector|halfvec)(\(\d+\))?$/i

export const isNumeric = type => NUMBERS.test(type ?? "")
export const isMoment = type => MOMENTS.test(type ?? "")
export const isText = type => TEXTS.test(type ?? "")
export const isVector = type => VECTORS.test(type ?? "")

const PLAIN = ["$oid", "$date", "$uuid", "$numberLong", "$numberDecimal", "$numberDouble"]

/** The plain text of the most common Extended JSON values: ids, dates and numbers. */
function plain(value) {
    const [name, ...others] = Object.keys(value), inner = value[name]
    if (others.length || !PLAIN.includes(name)) return null
    const moment = new Date(Number(inner?.$numberLong ?? NaN))         // before 1970
    return typeof inner === "string" ? inner : Number.isNaN(moment.getTime()) ? null : moment.toISOString()
}

/** The whole value as text: "null" for null, and nothing for a missing field. */
export function textOf(value, indent) {
    if (value === undefined) return ""
    if (value instanceof Json) return indent ? indented(value.text) : String(value)
    if (value === null || value instanceof Number || typeof value !== "object") return String(value)
    return (indent ? null : plain(value)) ?? JSON.stringify(value, null, indent)
}

/** A field of a document, as the text that the server has written. It is parsed only to be shown. */
export class Json {
    constructor(text) { this.text = text }

    toString() {
        const value = /^("|\{"\$)/.test(this.text) && parse(this.text)
        return typeof value === "string" ? value : (value && plain(value)) || this.text
    }
}

/** JSON with a line for each member. Only blanks change, so every number keeps its digits and every key its place. */
export function indented(text) {
    let depth = 0
    const line = step => `\n${"  ".repeat(depth += step)}`
    const marks = {"{": () => `{${line(1)}`, "[": () => `[${line(1)}`, "}": () => `${line(-1)}}`,
        "]": () => `${line(-1)}]`, ",": () => `,${line(0)}`, ":": () => ": ", " ": () => ""}
    return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],: ]/g, token => marks[token]?.() ?? token)
}

/** A text field has only LF. This gives each line of `edited` the ending that the line had in `original`. */
export function withLineEnds(edited, original) {
    const ends = original.match(/\r\n?|\n/g) ?? []
    let at = 0
    return edited.replaceAll("\n", () => ends[at++] ?? ends.at(-1) ?? "\n")
}

/** A spreadsheet takes these for formulas, unless there is an apostrophe before them. */
export const forSpreadsheet = text =>
    /^([=+@\t\r]|-(?!\d+(\.\d+)?(e[+-]?\d+)?$))/i.test(text) ? `'${text}` : text

const LENGTH_MAX = 300
const DIMENSIONS_MAX = 8, DIMENSIONS_SHOWN = 3        // of a vector that is shown whole; of a longer one

/** What a cell shows: one line. */
export function lineOf(value, type) {
    let text = textOf(value)
    const items = isVector(type) ? text.slice(1, -1).split(",") : []
    if (items.length > DIMENSIONS_MAX) {
        const first = items.slice(0, DIMENSIONS_SHOWN).map(item => Number(Number(item).toPrecision(3)))
        return `[${first},… ${items.length - first.length} more]`
    }
    if (text.length > LENGTH_MAX) text = `${text.slice(0, LENGTH_MAX)}…`
    if (typeof value === "string" && isMoment(type)) return text.replace("T", " ")
    return text.replace(/\s*\n\s*/g, " ↵ ")
}
