// Adds, changes and drops columns.

import {TYPES, quoted, sqlName} from "../catalog.js"
import {element} from "../dom.js"
import {literal} from "../records.js"
import {change, checkbox, choice, drop, field, group, hint, textBox, ticked} from "./form.js"
import {enclosed, fragment, needed} from "./sql.js"

const DEFAULTS = [["none", "None"], ["value", "This value"], ["expression", "An SQL expression"]]

/** [its kind in DEFAULTS, the text of its field] */
function readDefault(sql) {
    if (sql === undefined) return ["none", ""]
    const [, text] = /^'((?:[^']|'')*)'$/.exec(sql) ?? []
    return text === undefined ? ["expression", sql] : ["value", text.replaceAll("''", "'")]
}

/** The fields of a column, new or not. */
class ColumnFields {
    constructor({name = "", type = "", default: sql, nullable = true, generated, identity}, isKey = false) {
        this.original = readDefault(sql)
        this.name = textBox(name)
        this.type = textBox(type, {list: "types", placeholder: type || "text"})
        this.kind = choice(DEFAULTS, this.original[0])
        this.value = textBox(this.original[1], {rows: 1, "aria-label": "The default"})
        this.required = checkbox(!nullable, {disabled: isKey || Boolean(identity)})
        const follow = () => {
            this.value.hidden = this.kind.value === "none"
            this.value.placeholder = this.kind.value === "value" ? "as it is, without quotes" : "now()"
        }
        this.kind.addEventListener("input", follow)
        follow()
        const types = element("datalist", {id: "types"}, TYPES.map(value => element("option", {value})))
        this.lines = [field("Name", this.name), field("Type", this.type, types),
            !generated && !identity && field("Default", this.kind, this.value),
            group("Nulls", ticked("Required: refuse null", this.required))]
    }

    get nameSql() { return quoted(needed(this.name.read(), "a name")) }

    get typeSql() { return fragment(this.type.read(), "The type") || this.type.placeholder }

    get defaultSql() {
        if (this.kind.value === "none") return null
        const text = this.value.read()
        return this.kind.value === "value" ? literal(text)
            : enclosed(needed(text, "an expression for the default"), "The default")
    }

    get hasNewDefault() {
        const [kind, text] = this.original
        return this.kind.value !== kind || kind !== "none" && this.value.read() !== text
    }
}

export function addColumn(table) {
    const fields = new ColumnFields({})
    change(table, `New column in ${table.relation.name}`, {fields: fields.lines, action: "Add it", done: "Added",
        statements() {
            const {nameSql, typeSql, defaultSql, required} = fields
            return [`ALTER TABLE ${sqlName(table.relation)}\n    ADD COLUMN ${nameSql} ${typeSql}${
                defaultSql ? ` DEFAULT ${defaultSql}` : ""}${required.checked ? " NOT NULL" : ""}`]
        }})
}

export function editColumn(table, column) {
    const fields = new ColumnFields(column, table.relation.primary_key.includes(column.name))
    const name = quoted(column.name), alter = `ALTER TABLE ${sqlName(table.relation)}`, using = textBox()
    const conversion = field("Convert by", using,
        hint("Optional: SQL for each row's new value. To keep a collation, add COLLATE to the type."))
    conversion.hidden = true

    // Text becomes a number or a date only by a cast. Other types get none, since one to varchar(n) would cut texts.
    const cast = () => {
        const type = fields.type.read().trim().toLowerCase()
        return !column.generated && TYPES.includes(type) && type !== "text" ? `${name}::${type}` : ""
    }

    function statements() {
        const hasNewType = ![column.type, ""].includes(fields.type.read().trim())
        conversion.hidden = !hasNewType || Boolean(column.generated)
        using.placeholder = cast()
        const {nameSql, hasNewDefault, required} = fields
        // A value is set again, so that it takes the new type. An expression is not: under another search path its
        // names could mean other functions.
        const setsDefault = hasNewDefault || hasNewType && fields.kind.value === "value"
        const converted = hasNewType && (fragment(using.value, "The conversion") || cast())
        const steps = [
            setsDefault && column.default && (hasNewType || !fields.defaultSql) && "DROP DEFAULT",
            hasNewType && `TYPE ${fields.typeSql}${converted ? ` USING ${converted}` : ""}`,
            setsDefault && fields.defaultSql && `SET DEFAULT ${fields.defaultSql}`,
            required.checked !== (column.nullable === false) && `${required.checked ? "SET" : "DROP"} NOT NULL`,
        ].filter(Boolean).map(step => `\n    ALTER COLUMN ${name} ${step}`)
        return [steps.length && alter + steps.join(","),
            nameSql !== name && `${alter} RENAME COLUMN ${name} TO ${nameSql}`]
    }

    change(table, `Column ${column.name}`, {fields: fields.lines.toSpliced(2, 0, conversion), statements,
        action: "Change it", done: "Changed"})
}

export const dropColumn = (table, {name}) => drop(table, `Drop the column ${name}?`,
    "Its values are lost in all rows. Indexes and constraints that use it go with it.",
    `ALTER TABLE ${sqlName(table.relation)} DROP COLUMN ${quoted(name)}`)
