// The dialog for a change of a table's structure: fields, the SQL that they mean, and a button that runs that text.
//
// Here and in the files beside it, `table` is {catalog, relation, renew}: what is there, and how to show it anew.

import {runSql} from "../api.js"
import {announce, button, dialog, element} from "../dom.js"
import {Unfinished} from "./sql.js"

let ids = 0

/** A line of the form. The label belongs to the first control. */
export function field(label, control, ...more) {
    control.id = `field-${++ids}`
    return element("div", {class: "line"}, element("label", {for: control.id}, label),
        element("div", {}, control, ...more))
}

/** A line with several controls that have labels of their own. */
export const group = (label, ...controls) => element("div", {class: "line", role: "group", "aria-label": label},
    element("span", {}, label), element("div", {}, ...controls))

export const hint = text => element("small", {}, text)
export const ticked = (label, box) => element("label", {class: "ticked"}, box, label)
export const checkbox = (checked = false, attributes = {}) =>
    element("input", {type: "checkbox", checked, ...attributes})

/** `options` are [value, label]. */
export const choice = (options, chosen, attributes = {}) => element("select", attributes,
    options.map(([value, label]) => element("option", {value, selected: value === chosen}, label)))

/** A field for text, or with `rows` for several lines. A browser drops or rewrites line breaks in it, so `read()` gives
 * the original for as long as the user has not changed it. */
export function textBox(original = "", attributes = {}) {
    const box = element(attributes.rows ? "textarea" : "input",
        {spellcheck: "false", autocomplete: "off", ...attributes})
    box.value = original
    const shown = box.value
    return Object.assign(box, {read: () => box.value === shown ? original : box.value})
}

/** Opens the dialog. `statements()` reads the fields after each input; it returns a list with gaps, or throws what is
 * wrong with them. The statements run as one transaction, and then `table.renew()` shows the new structure. */
export function change(table, title, {fields = [], statements, action, done, isDestructive = false}) {
    const text = element("pre", {"aria-label": "The SQL that will run", role: "region", tabindex: 0})
    const problem = element("p", {class: "problem", role: "alert"})
    const run = element("button", {class: isDestructive ? "main destructive" : "main"}, action)
    const cancel = button("Cancel", () => modal.close()), inputs = element("fieldset", {}, fields)
    const copy = button("Copy SQL", () => navigator.clipboard?.writeText(sql).then(() => announce("Copied")),
        {class: "quiet", hidden: !navigator.clipboard})      // a page that came by plain HTTP has none
    let sql = ""

    function preview() {
        let reason = new Unfinished("Nothing is changed yet.")
        sql = problem.textContent = ""
        try {
            sql = statements().filter(Boolean).map(statement => `${statement};`).join("\n")
        } catch (error) {
            reason = error
        }
        text.textContent = sql || reason.message
        text.className = sql ? "sql" : reason instanceof Unfinished ? "sql unfinished" : "sql wrong"
        run.disabled = copy.disabled = !sql
    }

    async function submit(event) {
        event.preventDefault()
        if (run.disabled) return
        const focused = document.activeElement
        run.disabled = inputs.disabled = true
        run.textContent = "Running …"
        cancel.textContent = "Leave it running"
        try {
            await runSql(sql, {database: table.relation.database})
            await table.renew()
            modal.close()
            announce(done)
        } catch (error) {
            if (!modal.open) return announce(error.message, true)
            problem.textContent = error.message
            run.disabled = inputs.disabled = false
            run.textContent = action
            cancel.textContent = "Cancel"
            focused.focus()
        }
    }

    const modal = dialog(title, element("form", {class: "change", oninput: preview, onsubmit: submit}, inputs, text,
        problem, element("div", {class: "bar"}, copy, cancel, run)))
    preview()
    ;(inputs.querySelector("input, select, textarea") ?? cancel).focus()
}

/** Asks before one statement that takes something away. `effect` says what is lost. */
export const drop = (table, title, effect, statement) => change(table, title, {fields: element("p", {}, effect),
    statements: () => [statement], action: "Drop it", done: "Dropped", isDestructive: true})
