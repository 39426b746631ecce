// Documents of a collection as rows. A value is written as JSON; a whole document can be replaced.

import {dialog} from "./dom.js"
import {Editor} from "./editor.js"
import {actions} from "./records.js"
import {Rows} from "./rows.js"
import {Json, indented, textOf} from "./values.js"

export class Documents extends Rows {
    filterHint = "{population: {$gt: 1000000}}"

    /** JSON goes as it is, since an object of JavaScript would reorder keys such as "2024". */
    async filterOf(text) {
        try {
            JSON.parse(text || "{}")
            return text
        } catch {
            const {readQuery} = await import("./documents.js")               // lazily, as it loads a parser
            return JSON.stringify(readQuery(`c.find(${text})`).body.filter)
        }
    }

    valueIn(cell) { return cell === null ? undefined : cell === "null" ? null : new Json(cell) }

    cellOf(value) { return value === undefined ? null : value === "" ? '""' : value?.text ?? String(value) }

    /** The text of the `where` box, extended by the test that a field has this value. */
    only(filter, {name}, value) {
        const test = `${JSON.stringify(name)}: ${this.cellOf(value ?? null)}`
        const [, before] = /^\{(.*)\}$/s.exec(filter) ?? []
        return !filter || before?.trim() === "" ? `{${test}}`
            : before && !before.includes(JSON.stringify(name)) ? `{${before}, ${test}}`
                : `{"$and": [${filter}, {${test}}]}`
    }

    differences(_before, now) { return `document. Now it is\n${indented(now.document)}` }

    open(row, _columns, done) {
        const edit = this.editorOf(row)
        this.#write(textOf(row.values.get("_id")), row.document, "Replace", document => edit("replace", {document}),
            () => edit("delete"), done)
    }

    add(done) {
        this.#write(`New in ${this.relation.name}`, "{}", "Add", document => this.send("insert", {document}), null,
            done)
    }

    #write(title, initial, label, write, remove, done) {
        const editor = new Editor({label: "Document", text: indented(initial)})
        editor.speak("documents", {relations: []}, "Document")
        dialog(title, editor.element, actions({[label]: () => write(editor.text)}, remove, done))
        editor.focus()
    }
}
