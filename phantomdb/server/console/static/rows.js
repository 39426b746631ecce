// Rows of tables and views, by SQL. Values travel as text with a cast, so none loses digits.

import {onlyReading, prefixOf, runSql} from "./api.js"
import {quoted, sqlName} from "./catalog.js"
import {announce, dialog, element} from "./dom.js"
import {Changed, actions, goOn, isGone, leadsTo, literal} from "./records.js"
import {identifying, searchSql, vectorSearch} from "./search.js"
import {arrayOf, isVector, lineOf, textOf} from "./values.js"

/** Whether a semicolon may stand outside of quotes. Comments, $$...$$ and E'...' would hide where quotes end. */
const mayEndStatement = text =>
    text.includes(";") && /[;$]|--|\/\*|e'/i.test(text.replace(/'[^']*'|"[^"]*"/g, "'"))

// The condition ends its line, so that a comment in it ends there. It may come from a link, so its statement must be a
// single one, and must run read-only.
function where(filter, search) {
    if (mayEndStatement(filter)) throw new Error("A condition may have a semicolon only inside of plain quotes.")
    const tests = [search?.test, filter && `(${filter}\n)`].filter(Boolean)
    return tests.length ? `WHERE ${tests.join(" AND ")}` : ""
}

const parameterText = (value, {type}) => value === null ? null : type.endsWith("[]") ? arrayOf(value) : textOf(value)

export class Rows {
    filterHint = "price > 3 AND colour = 'red'"

    constructor(catalog, relation) {
        this.relation = relation
        const key = relation.primary_key
        this.canSave = relation.kind === "table" && key.length > 0
        if (relation.kind === "table") this.add = done => this.#add(done)
        const isKey = ({name}) => key.includes(name)
        this.columns = [...relation.columns.filter(isKey), ...relation.columns.filter(column => !isKey(column))].map(
            column => ({...column, isKey: isKey(column), isNullable: column.nullable ?? true,
                isEditable: !column.generated, target: leadsTo(catalog, relation, column.name),
                hasNear: Boolean(vectorSearch(relation, column.name))}))
    }

    /** The rows of a search have one more column, with their score or distance. */
    async read({offset, limit, signal, ...view}) {
        const search = searchSql(this.relation, view)
        const text = this.#text(view, search, this.#names + (search ? `, round((${search.value})::numeric, 4)` : ""))
        const {rows} = await this.#run(`${text} LIMIT ${limit} OFFSET ${offset}`, {signal, onlyReads: true})
        const computed = search ? [{name: search.name, type: "numeric", isComputed: true}] : []
        return {columns: [...this.columns, ...computed], rows}
    }

    /** The request that returns all rows as a file. */
    file(view) {
        const search = searchSql(this.relation, view)
        const names = this.relation.columns.map(({name}) => name).filter(name => !view.hidden.includes(name))
        const sql = onlyReading(this.#text(view, search, names.map(quoted).join(", ")))
        return {path: `${prefixOf(this.relation.database)}/sql`, body: {sql}}
    }

    #text({filter, sorted}, search, names) {
        const order = [sorted ? quoted(sorted.name) + (sorted.isDescending ? " DESC" : "") : search?.order,
            ...this.relation.primary_key.filter(name => name !== sorted?.name).map(quoted)].filter(Boolean)
        return [`SELECT ${names || "*"} FROM ${sqlName(this.relation)}`, where(filter, search),
            order.length && `ORDER BY ${order.join(", ")}`].filter(Boolean).join(" ")
    }

    #run(sql, options) { return runSql(sql, {...options, database: this.relation.database}) }

    get #names() { return this.columns.map(({name}) => quoted(name)).join(", ") }

    // ---------------------------------------------------------------- conditions, by a click

    /** The filter, extended by the test that a column has this value or, with `isNot`, does not. */
    only(filter, {name}, value, isNot = false) {
        const test = `${quoted(name)} ${value === null ? `IS ${isNot ? "NOT " : ""}NULL`
            : isNot ? `IS DISTINCT FROM ${literal(value)}` : `= ${literal(value)}`}`
        return !filter ? test : `${/\bor\b/i.test(filter) ? `(${filter})` : filter} AND ${test}`
    }

    /** The search for the rows whose values of a column are near that of this row. */
    near(row, {name}) {
        const positions = identifying(this.relation, name).map(key => this.columns.findIndex(one => one.name === key))
        return {name, near: positions.map(at => parameterText(row[at], this.columns[at]))}
    }

    /** The most frequent values of a column, with their counts. */
    async values({name}, view, limit, signal) {
        const search = searchSql(this.relation, view)
        const {rows} = await this.#run(`SELECT ${quoted(name)}, count(*) FROM ${sqlName(this.relation)}
            ${where(view.filter, search)} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT ${limit}`, {signal, onlyReads: true})
        return rows
    }

    // ---------------------------------------------------------------- changes

    /** The condition that selects this row if these columns are unchanged. Values are appended to `parameters`. */
    #isRow(row, columns, parameters) {
        return this.columns.flatMap((column, at) => column.isKey || columns.includes(column) ? [`${
            quoted(column.name)} ${column.isKey ? "=" : "IS NOT DISTINCT FROM"} ${
            this.#parameter(row[at], column, parameters)}`] : []).join(" AND ")
    }

    #parameter(value, column, parameters) {
        return `CAST($${parameters.push(parameterText(value, column))} AS ${column.type})`
    }

    /** The row with this key as it is now. */
    async #again(row) {
        const parameters = [], condition = this.#isRow(row, [], parameters)
        const {rows} = await this.#run(`SELECT ${this.#names} FROM ${sqlName(this.relation)}
            WHERE ${condition}`, {parameters})
        if (!rows.length) throw isGone
        return rows[0]
    }

    /** Changes one value, and returns the updated row. */
    async save(row, at, text) {
        const column = this.columns[at], parameters = []
        const value = this.#parameter(text, column, parameters), condition = this.#isRow(row, [column], parameters)
        const {rows} = await this.#run(`UPDATE ${sqlName(this.relation)} SET ${quoted(column.name)} = ${value}
            WHERE ${condition} RETURNING ${this.#names}`, {parameters})
        if (!rows.length) {
            const now = await this.#again(row)
            throw new Changed(now, now[at])
        }
        announce("Saved")
        return [...rows[0], ...row.slice(this.columns.length)]
    }

    open(row, done) {
        const remove = async () => {
            const parameters = [], condition = this.#isRow(row, this.columns, parameters)
            const answer = await this.#run(`DELETE FROM ${sqlName(this.relation)} WHERE ${condition}`, {parameters})
            if (answer.row_count) return
            const before = row
            row = await this.#again(row)
            const changes = this.columns.flatMap(({name}, at) =>
                textOf(row[at]) === textOf(before[at]) ? [] : [`${name}: ${textOf(row[at])}`])
            throw new Error(`Somebody else has changed this row. Now it has\n${changes.join("\n")}\n${goOn}`)
        }
        dialog(this.relation.name, element("dl", {class: "record"}, this.columns.map(({name, type}, at) =>
            [element("dt", {}, name), element("dd", {class: row[at] === null && "null"},
                isVector(type) ? lineOf(row[at], type) : textOf(row[at], 2))])),
        this.canSave && actions({}, remove, done))
    }

    /** A new row: a column that is left empty gets its default. */
    #add(done) {
        const field = (column, at) => [column, element("textarea", {id: `new-${at}`, rows: 1, spellcheck: "false",
            placeholder: column.identity ? "the next number" : column.default ?? (column.isNullable ? "null" : "")})]
        const fields = this.columns.filter(column => column.isEditable).map(field)
        const insert = () => {
            const parameters = [], filled = fields.filter(([, input]) => input.value !== "")
            const values = filled.map(([column, input]) => this.#parameter(input.value, column, parameters))
            const names = filled.map(([{name}]) => quoted(name)).join(", ")
            const row = filled.length ? `(${names}) VALUES (${values.join(", ")})` : "DEFAULT VALUES"
            return this.#run(`INSERT INTO ${sqlName(this.relation)} ${row}`, {parameters})
        }
        dialog(`New in ${this.relation.name}`, element("dl", {class: "record"}, fields.map(([{name, type}, input]) =>
            [element("dt", {}, element("label", {for: input.id, title: type}, name)), element("dd", {}, input)])),
        actions({Add: insert}, null, done))
        fields[0]?.[1].focus()
    }
}
