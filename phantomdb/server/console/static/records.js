// What the dialogs for one row or document share, including the handling of concurrent changes.
//
// A value that has changed since it was read is never overwritten: the server refuses the edit. The user then sees both
// values, and the next attempt is for the current one.

import {addressOf, quoted} from "./catalog.js"
import {announce, button, confirmed, element} from "./dom.js"
import {Json, isNumeric, textOf} from "./values.js"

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
        await work()
        bar.closest("dialog")?.close()
        announce(notice)
        done()
    }
    const show = error => { problem.textContent = error.message }
    const ask = () => confirmed("Delete it?", "This cannot be undone.", "Delete it",
        () => run(remove, "Deleted").catch(show))
    const bar = element("div", {class: "bar"}, Object.entries(works).map(([label, work]) =>
        button(label, () => run(work, "Saved").catch(show), {class: "main"})),
    remove && button("Delete", ask, {class: "danger"}))
    return [problem, bar]
}

/** For a column that refers to another table: a function from a value to the page that shows only that row. */
export function leadsTo(catalog, relation, name, type) {
    const reference = relation.references.find(({columns}) => columns.length === 1 && columns[0] === name)
    const target = reference && catalog.find(relation.database, reference.target_schema, reference.target)
    if (!target) return undefined
    const [column] = reference.target_columns
    const json = value => value instanceof Json ? value.text : isNumeric(type) ? value : JSON.stringify(value)
    return value => addressOf(target, target.kind === "collection"
        ? `{${JSON.stringify(column)}: ${json(value)}}` : `${quoted(column)} = ${operand(textOf(value), type)}`)
}

export const literal = text => `'${text.replaceAll("'", "''")}'`

/** A cell as a person would write it into a condition. */
export const operand = (text, type) => isNumeric(type) && /^-?\d{1,18}$/.test(text) ? text : literal(text)
