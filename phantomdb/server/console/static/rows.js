// The rows of a table or a view, by the routes /rows. A cell is the text that the server has written, and goes back as
// the text that the user has typed. An edit names its row by `key`, and the server detects a conflict.

import {prefixOf, request} from "./api.js"
import {quoted} from "./catalog.js"
import {dialog, element} from "./dom.js"
import {Changed, actions, goOn, isGone, leadsTo, operand} from "./records.js"
import {vectorSearch} from "./search.js"
import {indented, isVector, lineOf, textOf} from "./values.js"

export class Rows {
    filterHint = "price > 3 AND colour = 'red'"

    constructor(catalog, relation) {
        Object.assign(this, {catalog, relation})
    }

    /** The request for one of the routes. */
    #asking(route, body) {
        const {database, schema, name} = this.relation
        return {path: `${prefixOf(database)}/rows/${route}`, body: {schema, table: name, ...body}}
    }

    send(route, more, signal) {
        const {path, body} = this.#asking(route, more)
        return request("POST", path, body, signal)
    }

    // ---------------------------------------------------------------- what a collection does in another way

    /** The `where` box as the server takes it. */
    async filterOf(text) { return text }

    valueIn(cell) { return cell }

    /** The inverse of valueIn(), and also the cell for what the user has typed. */
    cellOf(value) { return value }

    // ---------------------------------------------------------------- reading

    async #selection({filter, search}) { return {filter: await this.filterOf(filter), search} }

    async #reading(view) {
        return {...await this.#selection(view), sort: view.sorted?.name, descending: view.sorted?.isDescending}
    }

    /** {columns, rows, more}. A row is {key, version, document, values}, with the values by the names of columns. */
    async read(view, limit, signal) {
        return this.#grid(await this.send("read", {...await this.#reading(view), offset: view.offset, limit}, signal))
    }

    #grid({columns, rows, more}) {
        return {more, columns: columns.map(({name, type, key, nullable, read_only: readOnly, computed}) => ({
            name, type, isKey: key, isNullable: nullable, readOnly, isComputed: computed,
            target: leadsTo(this.catalog, this.relation, name, type),
            hasNear: Boolean(vectorSearch(this.relation, name))})),
        rows: rows.map(({cells, ...row}) =>
            ({...row, values: new Map(columns.map(({name}, at) => [name, this.valueIn(cells[at])]))}))}
    }

    /** The request that returns all rows as a file. */
    async file(view) { return this.#asking("read", {...await this.#reading(view), hidden: view.hidden}) }

    /** The most frequent values of a column, with their counts. */
    async frequent({name}, view, limit, signal) {
        const {values} = await this.send("frequent", {...await this.#selection(view), column: name, limit}, signal)
        return values.map(([cell, count]) => [this.valueIn(cell), count])
    }

    // ---------------------------------------------------------------- conditions, by a click

    /** The text of the `where` box, extended by the test that a column has this value. */
    only(filter, {name, type}, value) {
        const test = `${quoted(name)} ${value === null ? "IS NULL" : `= ${operand(value, type)}`}`
        return !filter ? test : `${/\bor\b/i.test(filter) ? `(${filter})` : filter} AND ${test}`
    }

    /** The search for the rows whose values of a column are near that of this row. */
    near({key, values}, {name}) {
        return {name, near: (key ? this.relation.primary_key : [name]).map(column => values.get(column))}
    }

    // ---------------------------------------------------------------- changes

    /** {conflict, now}: whether nothing was done, and the row as it is now. Throws if somebody has removed it. */
    async #edit(route, {key}, body) {
        const outcome = await this.send(route, {key, ...body}), [now] = this.#grid(outcome.now).rows
        if (outcome.conflict && !now) throw isGone
        return {conflict: outcome.conflict, now}
    }

    /** Changes one cell to a text or to null, and returns the new row. */
    async save(row, {name}, text) {
        const {conflict, now} = await this.#edit("update", row,
            {column: name, before: this.cellOf(row.values.get(name)), cell: this.cellOf(text)})
        if (conflict) throw new Changed(now, now.values.get(name))
        return now
    }

    /** A function that sends an edit of all of a row. After a conflict, its next call is for the row as it is then. */
    editorOf(row) {
        return async (route, body) => {
            const {conflict, now} = await this.#edit(route, row, {version: row.version, ...body})
            if (!conflict) return
            const message = `Somebody else has changed this ${this.differences(row, now)}\n${goOn}`
            row = now
            throw new Error(message)
        }
    }

    differences(before, now) {
        return `row. Now it has\n${[...now.values].filter(([name, value]) => value !== before.values.get(name))
            .map(([name, value]) => `${name}: ${textOf(value)}`).join("\n")}`
    }

    /** Shows all of a row. `done()` is called after a change. */
    open(row, columns, done) {
        const edit = this.editorOf(row)
        const shown = (value, type) => isVector(type) ? lineOf(value, type)
            : type === "jsonb" ? indented(textOf(value)) : textOf(value)
        dialog(this.relation.name, element("dl", {class: "record"}, columns.map(({name, type}) => [
            element("dt", {}, name), element("dd", {class: row.values.get(name) === null && "null"},
                shown(row.values.get(name), type))])),
        row.key ? actions({}, () => edit("delete"), done) : element("p", {class: "aside"}, columns[0]?.readOnly))
    }

    /** A new row: a column that is left empty gets its default. */
    add(done) {
        const field = (column, at) => [column, element("textarea", {id: `new-${at}`, rows: 1, spellcheck: "false",
            placeholder: column.identity ? "the next number"
                : column.default ?? (column.nullable === false ? "" : "null")})]
        const fields = this.relation.columns.filter(column => !column.generated).map(field)
        const insert = () => this.send("insert", {cells: Object.fromEntries(
            fields.filter(([, input]) => input.value !== "").map(([{name}, input]) => [name, input.value]))})
        dialog(`New in ${this.relation.name}`, element("dl", {class: "record"}, fields.map(([{name, type}, input]) =>
            [element("dt", {}, element("label", {for: input.id, title: type}, name)), element("dd", {}, input)])),
        actions({Add: insert}, null, done))
        fields[0]?.[1].focus()
    }
}
