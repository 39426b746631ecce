// What the dialogs for one row or document share, including the handling of concurrent changes.
//
// A value that has changed since it was read is never overwritten: each change has the old value in its condition. The
// user then sees both values, and the next attempt compares with the current one.

import {addressOf, quoted} from "./catalog.js"
import {announce, button, element} from "./dom.js"
import {textOf} from "./values.js"

/** `row`: as it is now. */
export class Changed extends Error {
    constructor(row, value) {
        super(`Somebody else has changed it, to ${value === undefined ? "nothing" : textOf(value)}
Save again to put yours in its place.`)
        this.row = row
    }
}

export const isGone = new Error("Somebody else has removed it.")
export const goOn = "Repeat the action to proceed anyway."

/** The footer of a dialog: its buttons and a place for errors. After an action the dialog closes and done() is
 * called. */
export function actions(works, remove, done) {
    const problem = element("p", {class: "problem", role: "alert"})
    const run = async (work, notice) => {
        try {
            await work()
            bar.closest("dialog").close()
            announce(notice)
            done()
        } catch (error) {
            problem.textContent = error.message
        }
    }
    const bar = element("div", {class: "bar"}, Object.entries(works).map(([label, work]) =>
        button(label, () => run(work, "Saved"), {class: "main"})), remove && button("Delete", event => {
        if (event.target.textContent === "Delete") event.target.textContent = "Really delete?"
        else run(remove, "Deleted")
    }, {class: "danger"}))
    return [problem, bar]
}

/** For a column that refers to another table: a function from a value to the page that shows only that row. */
export function leadsTo(catalog, relation, name) {
    const reference = relation.references.find(({columns}) => columns.length === 1 && columns[0] === name)
    const target = reference && catalog.find(relation.database, reference.target_schema, reference.target)
    if (!target) return undefined
    const [column] = reference.target_columns
    return value => addressOf(target, target.kind === "collection"
        ? `{${JSON.stringify(column)}: ${JSON.stringify(value)}}` : `${quoted(column)} = ${literal(value)}`)
}

export const literal = value => typeof value === "number" || value instanceof Number ? `${value}`
    : `'${textOf(value).replaceAll("'", "''")}'`

