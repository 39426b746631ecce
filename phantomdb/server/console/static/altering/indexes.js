// Creates, renames and drops indexes.

import {quoted, sqlName} from "../catalog.js"
import {button, element} from "../dom.js"
import {literal} from "../records.js"
import {change, checkbox, choice, drop, field, group, hint, textBox, ticked} from "./form.js"
import {enclosed, needed} from "./sql.js"

// By what they find. `operators`: the operator class of each part.
const KINDS = {
    ordered: {label: "Equal values, ranges and order (btree)"},
    elements: {label: "Elements of arrays, jsonb and tsvector (gin)", method: "gin"},
    trigrams: {label: "Parts of texts, as by LIKE (trigrams)", method: "gin", operators: "gin_trgm_ops",
        extension: "pg_trgm"},
    words: {label: "Words, ranked (bm25)", method: "bm25"},
    overlaps: {label: "Ranges that overlap (gist)", method: "gist"},
    cosine: {label: "Near vectors, by cosine (hnsw)", method: "hnsw", operators: "vector_cosine_ops"},
    euclid: {label: "Near vectors, by distance (hnsw)", method: "hnsw", operators: "vector_l2_ops"},
    product: {label: "Near vectors, by inner product (hnsw)", method: "hnsw", operators: "vector_ip_ops"},
}
const EXPRESSION = "expression"

/** One column or expression of an index. */
class Part {
    constructor(columns, number, remove) {
        this.columns = columns
        this.column = choice([["", "Choose …"], ...columns.map(({name}, at) => [String(at), name]),
            [EXPRESSION, "An expression …"]], "", {"aria-label": `Part ${number}`})
        this.expression = textBox("", {"aria-label": `Expression of part ${number}`, placeholder: "lower(name)"})
        this.order = choice([["", "ascending"], [" DESC", "descending"]], "", {"aria-label": `Order of part ${number}`})
        this.element = element("div", {class: "part"}, this.column, this.expression, this.order, number > 1
            && button("✕", () => remove(this), {class: "quiet", "aria-label": `Remove part ${number}`}))
    }

    /** Shows the controls that count for this kind of index. */
    follow({method}) {
        this.expression.hidden = this.column.value !== EXPRESSION
        this.order.hidden = Boolean(method)
    }

    sql({method, operators}) {
        const column = this.columns[needed(this.column.value, "a column")]
        const value = column ? quoted(column.name)
            : enclosed(needed(this.expression.value, "an expression"), "The expression")
        if (!operators) return value + (method ? "" : this.order.value)
        return `${value} ${column?.type.startsWith("halfvec") ? operators.replace("vector", "halfvec") : operators}`
    }
}

export function addIndex(table) {
    const {relation} = table, parts = new Set(), list = element("div", {class: "parts"})
    const kinds = choice(Object.entries(KINDS).map(([name, {label}]) => [name, label]))
    const name = textBox("", {placeholder: "made from the columns"}), unique = checkbox(), language = textBox("english")
    const where = textBox("", {rows: 1, placeholder: "all rows"})
    const uniqueLine = group("Unique", ticked("Refuse two rows with the same values", unique))
    const languageLine = field("Language", language, hint("For stems and stop words; “simple” has none."))
    const changed = () => list.dispatchEvent(new Event("input", {bubbles: true}))
    const more = button("Another column", () => add().column.focus(), {class: "quiet another"})
    let count = 0

    function add() {
        const part = new Part(relation.columns, ++count, () => {
            parts.delete(part)
            part.element.remove()
            more.focus()
            changed()
        })
        parts.add(part)
        list.append(part.element)
        changed()
        return part
    }

    function statements() {
        const kind = KINDS[kinds.value], {method, extension} = kind
        uniqueLine.hidden = Boolean(method)
        languageLine.hidden = method !== "bm25"
        for (const part of parts) part.follow(kind)
        const head = ["CREATE", unique.checked && !method && "UNIQUE", "INDEX", name.value && quoted(name.value), "ON",
            sqlName(relation), method && `USING ${method}`, `(${[...parts].map(part => part.sql(kind)).join(", ")})`]
        return [extension && `CREATE EXTENSION IF NOT EXISTS ${extension}`, [head.filter(Boolean).join(" "),
            method === "bm25" && `WITH (text_config = ${literal(needed(language.value, "a language"))})`,
            where.value.trim() && `WHERE ${enclosed(where.value, "The condition")}`].filter(Boolean).join("\n    ")]
    }

    add()
    change(table, `New index on ${relation.name}`, {statements, action: "Create it", done: "Created", fields: [
        group("On", list, more), field("Finds", kinds), languageLine, uniqueLine, field("Only where", where),
        field("Name", name)]})
}

export function renameIndex(table, index) {
    const name = textBox(index.name), old = sqlName({schema: table.relation.schema, name: index.name})
    change(table, `Index ${index.name}`, {action: "Rename it", done: "Renamed",
        fields: [field("Name", name), group("Definition", element("code", {}, index.definition),
            hint("For another definition, create a new index, and then drop this one."))],
        statements: () => [name.read() !== index.name
            && `ALTER INDEX ${old} RENAME TO ${quoted(needed(name.read(), "a name"))}`]})
}

export const dropIndex = (table, {name, unique, constraint}) => drop(table, `Drop the index ${name}?`,
    `No row is lost, but queries that use it become slower.${
        unique || constraint ? " Rows that it refuses now will be accepted." : ""}`,
    constraint ? `ALTER TABLE ${sqlName(table.relation)} DROP CONSTRAINT ${quoted(name)}`
        : `DROP INDEX ${sqlName({schema: table.relation.schema, name})}`)
