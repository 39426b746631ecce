// The page for creating a table, from a file or by hand.

import {prefixOf, request, runSql} from "./api.js"
import {TYPES, addressOf, databaseChooser, newAddress, quoted} from "./catalog.js"
import {Tabs, button, confirmed, element} from "./dom.js"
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

// The options for reading a file that the server's notes suggest. A value in capitals stands for one to be typed.
const OPTIONS = /\b(?:columns|dates|decimal|delimiter|header|null|sheet|skip|skip_unsupported|type)=[^\s:,)]+/g
const OPEN = /=(NAMES?|MARK)$/
const ENCODINGS = {"utf-8": "UTF-8", "utf-16": "UTF-16", cp1252: "Western (Windows-1252)",
    cp1250: "Central European (Windows-1250)", "iso8859-2": "Central European (ISO 8859-2)",
    cp1251: "Cyrillic (Windows-1251)", "koi8-r": "Cyrillic (KOI8-R)", cp1253: "Greek (Windows-1253)",
    cp1254: "Turkish (Windows-1254)", cp1255: "Hebrew (Windows-1255)", cp1256: "Arabic (Windows-1256)",
    cp1257: "Baltic (Windows-1257)", cp874: "Thai (Windows-874)", cp932: "Japanese (Shift JIS)",
    "euc-jp": "Japanese (EUC-JP)", gb18030: "Chinese (GB 18030)", big5: "Chinese (Big5)", cp949: "Korean (Windows-949)",
    "mac-roman": "Western (Mac)", cp850: "Western (DOS)"}

const select = (labels, onchange) => element("select", {onchange}, Object.entries(labels).map(([value, text]) =>
    element("option", {value}, text)))

/** What an option sets, so that it replaces an earlier choice. Each column has a type of its own. */
const subjectOf = option => option.startsWith("type=") ? option.split("%3D")[0] : option.split("=")[0]

function fromFile(catalog, database) {
    let file = null, trial = null, options = new Set(), key = new Set()
    const input = element("input", {type: "file", class: "unseen", onchange: () => take(input.files[0])})
    const table = element("input", {required: true, spellcheck: "false", list: "existing", onchange: look})
    const mode = select(MODES, look), encoding = select(ENCODINGS, look)
    const problem = element("p", {class: "problem", role: "alert"})
    const notes = element("p", {class: "notes", role: "status"})
    const choices = element("div", {class: "bar", role: "group", "aria-label": "Read it otherwise"})
    const keys = element("div", {class: "key", role: "group", "aria-label": "Key"})
    const load = element("button", {class: "main", disabled: true}, "Load"), sample = element("div", {class: "trial"})
    const drop = element("label", {class: "drop", ondragover: event => event.preventDefault(),
        ondrop: event => { event.preventDefault(); take(event.dataTransfer.files[0]) }}, input,
    element("b", {}, "Choose a file"),
    element("span", {}, "or drop it here: CSV, Excel, JSON, Parquet, SQLite"))

    function take(chosen) {
        if (!chosen) return
        file = chosen
        options = new Set()
        key = new Set()
        load.disabled = false
        drop.querySelector("b").textContent = file.name
        if (mode.value === "create" || !table.value) {
            table.value = file.name.replace(/(\.\w+){1,2}$/, "").toLowerCase().replace(/[^\p{L}\p{N}]+/gu, "_")
                .replace(/^_+|_+$/g, "") || "file"
        }
        look()
    }

    const send = (more, signal) => request("POST", `${prefixOf(database)}/import?${[new URLSearchParams([
        ["table", quoted(table.value)], ["file", file.name], ["mode", mode.value], ["encoding", encoding.value],
        ...more]), ...options].join("&")}`, file, signal)

    /** A button for each option that is in use or that the server has suggested, or a field for its value. */
    function offer(text) {
        const choose = option => {
            const others = [...options].filter(other => subjectOf(other) !== subjectOf(option))
            options = new Set(options.has(option) ? others : [...others, option])
            look()
        }
        const typed = name => element("label", {}, `${name}=`, element("input", {spellcheck: "false",
            onchange: ({target}) => target.value && choose(`${name}=${encodeURIComponent(target.value)}`),
            onkeydown: event => { if (event.key === "Enter") { event.preventDefault(); event.target.blur() } }}))
        choices.replaceChildren(...[...new Set([...options, ...text.match(OPTIONS) ?? []])].map(option =>
            OPEN.test(option) ? typed(subjectOf(option))
                : button(decodeURIComponent(option), () => choose(option), {"aria-pressed": `${options.has(option)}`})))
    }

    /** A box for each column that can be in the key. `declared`: the file's own key. */
    function offerKey(names, declared) {
        key = new Set([...key.size ? key : declared].filter(name => names.includes(name)))
        keys.replaceChildren(...!names.length ? [] : [element("b", {}, "Key"), ...names.map(name =>
            element("label", {}, element("input", {type: "checkbox", checked: key.has(name),
                onchange: ({target}) => target.checked ? key.add(name) : key.delete(name)}), name)),
        element("small", {}, "The columns that tell the rows apart. Without a key the cells are read-only, until you"
            + " add one under Structure.")])
    }

    /** Previews the import with a dry run. Load does not wait for it. */
    async function look() {
        trial?.abort()
        if (!file || !table.value) return
        trial = new AbortController()
        problem.textContent = ""
        notes.textContent = "Reading …"
        try {
            const report = await send([["dry_run", true]], trial.signal), [names = [], ...rows] = report.shown
            notes.textContent = report.notes.join("\n")
            offer(notes.textContent)
            offerKey(report.created ? names : [], report.primary_key)
            const grid = new Grid("First rows", {showsTypes: true})
            sample.replaceChildren(grid.element)
            grid.show(names.map((name, at) => ({name, type: report.types[at],
                readOnly: "This is a preview of the file. Its rows can be changed after they are loaded."})), rows)
        } catch (error) {
            if (error.name === "AbortError") return
            sample.replaceChildren()
            keys.replaceChildren()
            refuse(error)
        }
    }

    function refuse(error) {
        notes.textContent = ""
        problem.textContent = error.message
        offer(error.message)
    }

    async function store() {
        trial?.abort()
        const name = table.value
        problem.textContent = ""
        notes.textContent = "Loading …"
        try {
            await send(mode.value === "create" ? [...key].map(column => ["primary_key", column]) : [])
            await open(catalog, database, name)
        } catch (error) {
            refuse(error)
        }
    }

    return element("form", {onsubmit: event => {
        event.preventDefault()
        return mode.value !== "replace" ? store() : confirmed(`Replace the rows of ${table.value}?`,
            `All rows that it has now are deleted, and those of ${file.name} take their place.`, "Replace them", store)
    }}, drop, element("div", {class: "fields"}, field("Its rows become", mode, "mode"), field("named", table, "table"),
        field("Encoding", encoding, "encoding"), load),
    element("datalist", {id: "existing"}, catalog.of(database).relations.filter(({schema}) => schema === "public")
        .map(({name}) => element("option", {value: name}))),
    problem, notes, choices, keys, sample)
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
