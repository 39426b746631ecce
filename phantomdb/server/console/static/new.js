// The page for creating a table, from a file or by hand.

import {prefixOf, request, runSql} from "./api.js"
import {TYPES, addressOf, databaseChooser, newAddress, quoted} from "./catalog.js"
import {Tabs, button, element} from "./dom.js"
import {Grid} from "./grid.js"

const MODES = {create: "a new table", append: "more rows of a table", replace: "a table's rows, replacing them"}

export class NewPage {
    constructor(catalog, database = "main") {
        this.database = database
        const chooser = databaseChooser(catalog, database, chosen => { location.hash = newAddress(chosen) })
        const tabs = new Tabs("How", {file: {label: "From a file", show: () => fromFile(catalog, database)},
            hand: {label: "By hand", show: () => byHand(catalog, database)}})
        this.element = element("div", {class: "new"},
            element("div", {class: "bar title"}, element("h1", {}, "New table"), tabs.list, chooser), tabs.panel)
    }

    show() { document.title = "New table · PhantomDB" }
}

const field = (label, input, id) => element("p", {class: "field"}, element("label", {for: id}, label),
    Object.assign(input, {id}))

/** Goes to the page of a table that was just created. */
async function open(catalog, database, name) {
    await catalog.load()
    dispatchEvent(new Event("catalogchange"))
    const relation = catalog.find(database, "public", name)
    if (relation) location.hash = addressOf(relation)
}

// ---------------------------------------------------------------- a file

// The options for reading a file that the server's notes suggest. "sheet=NAME" is only a placeholder.
const OPTIONS = /\b(?:dates|decimal|header|null|sheet|skip)=(?!NAME\b)[^\s:,)]+/g

function fromFile(catalog, database) {
    let file = null, trial = null, options = new Set()
    const input = element("input", {type: "file", class: "unseen", onchange: () => take(input.files[0])})
    const table = element("input", {required: true, spellcheck: "false", list: "existing", onchange: look})
    const mode = element("select", {onchange: look}, Object.entries(MODES).map(([value, text]) =>
        element("option", {value}, text)))
    const problem = element("p", {class: "problem", role: "alert"}), notes = element("p", {role: "status"})
    const choices = element("div", {class: "bar", role: "group", "aria-label": "Read it otherwise"})
    const load = element("button", {class: "main", disabled: true}, "Load"), sample = element("div", {class: "trial"})
    const drop = element("label", {class: "drop", ondragover: event => event.preventDefault(),
        ondrop: event => { event.preventDefault(); take(event.dataTransfer.files[0]) }}, input,
    element("b", {}, "Choose a file"),
    element("span", {}, "or drop it here: CSV, Excel, JSON, Parquet, SQLite"))

    function take(chosen) {
        if (!chosen) return
        file = chosen
        options = new Set()
        drop.querySelector("b").textContent = file.name
        table.value = file.name.replace(/(\.\w+){1,2}$/, "").toLowerCase().replace(/[^\p{L}\p{N}]+/gu, "_")
            .replace(/^_+|_+$/g, "") || "file"
        look()
    }

    const send = (more, signal) => request("POST", `${prefixOf(database)}/import?${new URLSearchParams({
        table: quoted(table.value), file: file.name, mode: mode.value, ...more})}${
        [...options].map(option => `&${option}`).join("")}`, file, signal)

    /** A button for each option that is in use, or that the server has suggested. */
    function offer(text) {
        const named = (text.match(OPTIONS) ?? []).filter(option => !options.has(option))
        const choose = option => {
            const [name] = option.split("="), others = [...options].filter(other => !other.startsWith(`${name}=`))
            options = new Set(options.has(option) ? others : [...others, option])
            look()
        }
        choices.replaceChildren(...[...options, ...new Set(named)].map(option =>
            button(decodeURIComponent(option), () => choose(option), {"aria-pressed": String(options.has(option))})))
    }

    /** Previews the import with a dry run. */
    async function look() {
        trial?.abort()
        load.disabled = true
        if (!file || !table.value) return
        trial = new AbortController()
        problem.textContent = ""
        notes.textContent = "Reading …"
        try {
            const report = await send({dry_run: true}, trial.signal), [names = [], ...rows] = report.shown
            notes.textContent = ["The first rows:", ...report.notes].join(" ")
            offer(notes.textContent)
            const grid = new Grid("First rows")
            sample.replaceChildren(grid.element)
            grid.show(names.map(name => ({name})), rows)
            load.disabled = false
        } catch (error) {
            if (error.name === "AbortError") return
            notes.textContent = ""
            sample.replaceChildren()
            problem.textContent = error.message
            offer(error.message)
        }
    }

    return element("form", {onsubmit: async event => {
        event.preventDefault()
        load.disabled = true
        notes.textContent = "Loading …"
        try {
            await send({})
            await open(catalog, database, table.value)
        } catch (error) {
            notes.textContent = ""
            problem.textContent = error.message
            load.disabled = false
        }
    }}, drop,
    element("div", {class: "fields"}, field("Its rows become", mode, "mode"), field("named", table, "table"), load),
    element("datalist", {id: "existing"}, catalog.of(database).relations.filter(({schema}) => schema === "public")
        .map(({name}) => element("option", {value: name}))),
    problem, notes, choices, sample)
}

// ---------------------------------------------------------------- by hand

function byHand(catalog, database) {
    const name = element("input", {required: true, spellcheck: "false", oninput: preview})
    const lines = element("tbody"), text = element("pre", {"aria-label": "The statement"})
    const problem = element("p", {class: "problem", role: "alert"})
    const add = (initial = {}) => {
        const number = lines.children.length + 1
        const label = what => ({"aria-label": `${what} of column ${number}`, oninput: preview})
        lines.append(element("tr", {}, element("td", {}, element("input", {...label("Name"), value: initial.name ?? "",
            spellcheck: "false"})), element("td", {}, element("select", label("Type"), TYPES.map(type =>
            element("option", {selected: type === initial.type}, type)))),
        element("td", {}, element("input", {type: "checkbox", ...label("Key"), checked: Boolean(initial.isKey)})),
        element("td", {}, element("input", {type: "checkbox", ...label("Required")})),
        element("td", {}, button("✕", event => { event.target.closest("tr").remove(); preview() },
            {class: "quiet", "aria-label": `Remove column ${number}`}))))
        return lines.lastElementChild
    }

    function statement() {
        const columns = [...lines.children].map(line => [...line.querySelectorAll("input, select")]).filter(([own]) =>
            own.value.trim())
        const key = columns.filter(([, , isKey]) => isKey.checked).map(([own]) => quoted(own.value.trim()))
        const parts = columns.map(([own, type, , isRequired]) =>
            `${quoted(own.value.trim())} ${type.value}${isRequired.checked ? " NOT NULL" : ""}`)
        return `CREATE TABLE ${quoted(name.value.trim() || "…")} (\n    ${[...parts,
            ...key.length ? [`PRIMARY KEY (${key.join(", ")})`] : []].join(",\n    ")}\n)`
    }

    function preview() { text.textContent = statement() }

    add({name: "id", type: "integer", isKey: true})
    add()
    preview()
    return element("form", {onsubmit: async event => {
        event.preventDefault()
        problem.textContent = ""
        try {
            await runSql(statement(), {database})
            await open(catalog, database, name.value.trim())
        } catch (error) {
            problem.textContent = error.message
        }
    }}, field("Name", name, "name"), element("table", {}, element("thead", {}, element("tr", {},
        ["Column", "Type", "Key", "Required", ""].map(head => element("th", {scope: "col"}, head)))), lines),
    element("div", {class: "fields"},
        button("Another column", () => { add().querySelector("input").focus(); preview() }),
        element("button", {class: "main"}, "Make it")), problem, text)
}
