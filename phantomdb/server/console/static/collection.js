// Documents of a collection as rows. A value is written as JSON; a whole document can be replaced.

import {parse, prefixOf, request} from "./api.js"
import {announce, dialog} from "./dom.js"
import {Editor} from "./editor.js"
import {Changed, actions, goOn, isGone, leadsTo} from "./records.js"
import {asRows} from "./results.js"
import {textOf} from "./values.js"

export class Documents {
    filterHint = "{population: {$gt: 1000000}}"
    canSave = true

    constructor(catalog, relation) {
        this.catalog = catalog
        this.relation = relation
        this.path = `${prefixOf(relation.database, relation.schema)}/collections/${encodeURIComponent(relation.name)}`
    }

    async read({offset, limit, filter, sorted, signal}) {
        const answer = await request("POST", `${this.path}/find`, {...await this.#search(filter, sorted), skip: offset,
            limit}, signal)
        this.documents = answer.documents
        const {columns, rows} = asRows(this.documents, this.relation.columns)
        this.columns = columns.map(column => ({...column, isKey: column.name === "_id",
            isEditable: column.name !== "_id", isNullable: true,
            target: leadsTo(this.catalog, this.relation, column.name),
            written: value => JSON.stringify(value, null, typeof value === "object" ? 2 : 0)}))
        rows.forEach((row, at) => { row.document = this.documents[at] })
        return {columns: this.columns, rows}
    }

    async #search(filter, sorted) {
        const {readQuery} = await import("./documents.js")               // lazily, as it loads a parser
        return {...filter ? readQuery(`c.find(${filter})`).body : {},
            sort: sorted ? {[sorted.name]: sorted.isDescending ? -1 : 1} : {_id: 1}}
    }

    /** The request that returns all documents as a file. */
    async file({filter, sorted, hidden}) {
        const search = await this.#search(filter, sorted)
        if (hidden.length) search.projection ??= Object.fromEntries(hidden.map(name => [name, 0]))
        return {path: `${this.path}/find`, body: search}
    }

    // ---------------------------------------------------------------- conditions, by a click

    /** The filter, extended by the test that a field has this value or, with `isNot`, does not. */
    only(filter, {name}, value, isNot = false) {
        const test = `${JSON.stringify(name)}: ${JSON.stringify(isNot ? {$ne: value} : value)}`
        const [, before] = /^\{(.*)\}$/s.exec(filter) ?? []
        return !filter || before?.trim() === "" ? `{${test}}`
            : before && !before.includes(JSON.stringify(name)) ? `{${before}, ${test}}`
                : `{$and: [${filter}, {${test}}]}`
    }

    /** The most frequent values of a field, with their counts. */
    async values({name}, {filter}, limit, signal) {
        const {filter: $match = {}} = await this.#search(filter)
        const {documents} = await request("POST", `${this.path}/aggregate`, {pipeline: [{$match},
            {$group: {_id: {$getField: {$literal: name}}, count: {$sum: 1}}}, {$sort: {count: -1, _id: 1}},
            {$limit: limit}]}, signal)
        return documents.map(({_id, count}) => [_id ?? null, count])
    }

    // ---------------------------------------------------------------- changes

    async save(row, at, text) {
        const {name} = this.columns[at], {_id} = row.document
        let value
        try {
            value = text === null ? null : parse(text)
        } catch {
            throw new Error('A value of a document is written as JSON: "text", 12, true, {"a": 1}.')
        }
        // These operators allow dots and dollars in a field's name.
        const field = {field: {$literal: name}, input: "$$ROOT"}
        const isSame = {$eq: row[at] === undefined ? [{$type: {$getField: field}}, "missing"]
            : [{$getField: field}, {$literal: row[at]}]}
        const answer = await request("POST", `${this.path}/update_one`, {filter: {_id: {$eq: _id}, $expr: isSame},
            update: [{$replaceWith: {$setField: {...field, value: {$literal: value}}}}]})
        const now = await this.#again(_id)
        if (answer.matched_count === 0) throw new Changed(now, now[at])
        announce("Saved")
        return now
    }

    async #again(_id) {
        const {documents: [current]} = await request("POST", `${this.path}/find`, {filter: {_id: {$eq: _id}}, limit: 1})
        if (!current) throw isGone
        const row = this.columns.map(({name}) => current[name])
        row.document = current
        return row
    }

    open({document}, done) {
        const {_id} = document
        const change = async (method, more = "") => {
            const filter = JSON.stringify({_id: {$eq: _id}, $expr: {$eq: ["$$ROOT", {$literal: document}]}})
            const answer = await request("POST", `${this.path}/${method}`, `{"filter": ${filter}${more}}`)
            if (answer.matched_count ?? answer.deleted_count) return
            document = (await this.#again(_id)).document
            throw new Error(`Somebody else has changed this document. Now it is\n${
                JSON.stringify(document, null, 2)}\n${goOn}`)
        }
        this.#edit(textOf(_id), document, text => change("replace_one", `, "replacement": ${text}`), "Replace",
            () => change("delete_one"), done).focus()
    }

    add(done) {
        this.#edit(`New in ${this.relation.name}`, {}, text =>
            request("POST", `${this.path}/insert_one`, `{"document": ${text}}`), "Add", null, done).focus()
    }

    /** The text is sent as it was typed, so that no number loses digits. */
    #edit(title, initial, write, label, remove, done) {
        const editor = new Editor({label: "Document", text: JSON.stringify(initial, null, 2)})
        editor.speak("documents", {relations: []}, "Document")
        dialog(title, editor.element, actions({[label]: () => {
            JSON.parse(editor.text)
            return write(editor.text)
        }}, remove, done))
        return editor
    }
}
