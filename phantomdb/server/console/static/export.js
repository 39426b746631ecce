// Exports answers as files. The server is asked for the whole result, not only for the page that is shown.

import {Failure, download, parse} from "./api.js"
import {announce, button, element} from "./dom.js"
import {item, menu} from "./menu.js"
import {forSpreadsheet, textOf} from "./values.js"

const EXCEL = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
// Most people open CSV in a spreadsheet, where text must not turn into a formula. Programs want the exact values.
const PEOPLE = {label: "CSV", note: "for spreadsheets", ending: "csv", type: "text/csv;for=spreadsheets"}
const FORMS = [PEOPLE, {label: "Exact CSV", note: "for programs", ending: "csv", type: "text/csv"},
    {label: "JSON", ending: "json", type: "application/x-ndjson"}, {label: "Excel", ending: "xlsx", type: EXCEL}]

/** A button with a menu of formats. `ask()` returns {name, path, body}, a request that can be sent again, or, for an
 * answer that cannot be repeated, the data at hand: {name, columns, rows, more, document}. */
export function exportButton(ask) {
    const opener = button("Export", async () => {
        let answer
        try {
            answer = await ask()
        } catch (error) {
            return announce(error.message, true)
        }
        const forms = FORMS.filter(({ending}) =>
            answer.path ? true : ending === "json" || ending === "csv" && answer.columns?.length)
        menu(opener, "Export as", forms.map(form => item(form.label, () => save(answer, form), {note: form.note})))
    }, {"aria-haspopup": "menu", title: "Export all of it as a file"})
    return opener
}

async function save(answer, form) {
    const {ending} = form
    announce("Exporting…")
    try {
        const file = answer.path ? await fromServer(answer, form) : await fromBrowser(answer, form)
        const address = URL.createObjectURL(file)
        element("a", {href: address, download: `${answer.name}.${ending}`}).click()
        setTimeout(() => URL.revokeObjectURL(address), 60_000)
        announce(`Exported as ${answer.name}.${ending}`)
    } catch (error) {
        announce(error instanceof Failure ? error.message
            : `The answer was cut, and nothing is exported. ${error.message}`, true)
    }
}

async function fromServer({path, body}, {ending, type}) {
    const response = await download(path, body, type)
    if (ending !== "json") return response.blob()
    // Lines become an array. The text stays as it is, so that no number loses digits.
    const parts = ["["], lines = response.body.pipeThrough(new TextDecoderStream()).getReader()
    let end = ""
    for (let piece = await lines.read(); !piece.done; piece = await lines.read()) {
        const text = end + piece.value
        end = text.endsWith("\n") ? "\n" : ""
        parts.push(new Blob([text.slice(0, text.length - end.length).replaceAll("\n", ",\n")]))
    }
    return new Blob([...parts, "]\n"], {type: "application/json"})
}

/** A file of the rows that the browser has, after fetching their remaining pages. */
async function fromBrowser({columns, rows = [], more, document: source}, form) {
    while (await more?.()) { /* it adds to `rows` */ }
    if (form.ending === "csv") {
        const isForPeople = form === PEOPLE, change = isForPeople ? forSpreadsheet : text => text
        return new Blob([isForPeople ? "\ufeff" : "", ...[columns.map(({name}) => name), ...rows].map(row =>
            columns.map((_column, at) => cell(row[at], change)).join(",") + "\n")], {type: "text/csv"})
    }
    const valueOf = (value, type) => /^jsonb?$/.test(type) && typeof value === "string" ? parse(value) : value
    const all = source
        ?? rows.map(row => Object.fromEntries(columns.map(({name, type}, at) => [name, valueOf(row[at], type)])))
    return new Blob([JSON.stringify(all, null, 2), "\n"], {type: "application/json"})
}

function cell(value, change) {
    const text = value === null ? "" : change(textOf(value))
    return /[",\r\n]/.test(text) || text === "" && value === "" ? `"${text.replaceAll('"', '""')}"` : text
}
