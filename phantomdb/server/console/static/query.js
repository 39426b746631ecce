// The page where queries are written: an editor above, the answer below.
//
// The address holds the statement whose answer is shown, so Back, Reload and a shared link show the same. The statement
// is then run again, but read-only; one that would write waits for "Run".

import {Failure, onlyReading, pageRoute, prefixOf, request, runSql} from "./api.js"
import {databaseChooser} from "./catalog.js"
import {announce, button, dialog, element, remembered} from "./dom.js"
import {Editor} from "./editor.js"
import {Identity} from "./identity.js"
import {overview} from "./overview.js"
import {asRows, showAnswer} from "./results.js"

const HINTS = {
    sql: "SELECT …",
    documents: "cities.find({population: {$gt: 1000000}}).sort({name: 1})",
    graphql: "{ … }",
}
const LABELS = {sql: "SQL", documents: "Documents", graphql: "GraphQL"}
const PAGE = 1000                    // rows of an answer; more come when one scrolls to them
const REMEMBERED_MAX = 200
const ADDRESS_MAX = 8000             // characters; longer statements stay in this browser
const VIEW = ["view", "kind", "across", "up"]      // of the answer: a tab, and what a chart shows
const PATIENCE_MS = 150              // after this, an animation shows that the query is running

export class QueryPage {
    constructor(catalog) {
        this.catalog = catalog
        this.database = "main"
        this.chooser = element("span", {class: "choice"})
        this.texts = remembered.get("texts", {})
        this.editor = new Editor({label: "Query", onChange: text => this.#keep(text), keys: [
            {key: "Mod-Enter", run: () => { this.run(); return true }},
            {key: "Shift-Mod-Enter", run: () => { this.run({plans: true}); return true }}]})
        this.languages = element("fieldset", {class: "switch"}, element("legend", {class: "unseen"}, "Language"),
            Object.entries(LABELS).map(([name, label]) => element("label", {}, element("input", {type: "radio",
                name: "language", value: name, onchange: () => this.speak(name)}), label)))
        this.runs = button("Run", () => this.running ? this.running.abort() : this.run(),
            {class: "main", title: "Ctrl-Enter"})
        this.plans = button("Plan", () => this.run({plans: true}), {title: "Ctrl-Shift-Enter"})
        this.problem = element("p", {class: "problem", role: "alert"})
        this.answer = element("div", {class: "answers"})
        this.upper = element("div", {class: "upper"}, this.editor.element, this.problem)
        this.identity = new Identity()
        const bar = element("div", {class: "bar"}, this.languages, this.runs, this.plans,
            button("History", () => this.history(), {title: "Alt-H"}), this.identity.element, this.chooser)
        this.element = element("div", {class: "query"}, element("h1", {class: "unseen"}, "Query"), bar, this.upper,
            divider(this.upper), this.answer)
        this.view = {}
        this.speak(remembered.get("language", "sql"))
    }

    leave() { this.identity.apply(false) }

    show(search) {
        this.identity.apply(true)
        document.title = "Query · PhantomDB"
        this.editor.focus()
        const parameters = new URLSearchParams(search)
        const language = parameters.get("language"), text = parameters.get("text")
        if (search) this.#use(parameters.get("database") ?? "main")
        if (!search && this.shown) history.replaceState(null, "", `#/query${this.shown}`)
        if (!(language in LABELS) || !text || this.shown === `?${search}`) return
        this.shown = `?${search}`
        this.view = Object.fromEntries(VIEW.filter(name => parameters.has(name))
            .map(name => [name, parameters.get(name)]))
        this.speak(language)
        if (!this.editor.text.includes(text)) {
            if (this.editor.text.trim()) note(language, this.editor.text)
            this.editor.text = text
        }
        this.run({plans: parameters.has("plan"), onlyReads: true, text})
    }

    /** Changes the database. The answer goes, since it would pass for one of the new database. */
    #use(database) {
        if (database === this.database) return
        this.running?.abort()
        Object.assign(this, {database, hasAnswer: false, shown: `?${new URLSearchParams({database})}`})
        this.answer.classList.remove("past")
        this.#clear()
        this.learn()
    }

    /** Puts the current view into the address. For the same statement it replaces the history entry. */
    #address(text, plans) {
        const isNew = this.shown === undefined || new URLSearchParams(this.shown).get("text") !== text
        if (isNew && this.view.view) this.view = {view: this.view.view}
        const parts = [this.database !== "main" && ["database", this.database], ["language", this.language],
            ["text", text], plans && ["plan", "yes"], ...Object.entries(this.view)]
        const shown = `?${new URLSearchParams(parts.filter(Boolean))}`
        if (shown.length > ADDRESS_MAX || shown === this.shown) return
        this.shown = shown
        history[isNew ? "pushState" : "replaceState"](null, "", `#/query${shown}`)
    }

    /** Changes the language; what was written in the other one stays there. */
    speak(name) {
        this.language = null                                   // so that the new text is not stored as an edit
        this.editor.text = this.texts[name] ?? ""
        this.language = name
        remembered.set("language", name)
        this.languages.querySelector(`[value=${name}]`).checked = true
        this.plans.disabled = name !== "sql"
        this.learn()
    }

    /** Gives the editor the catalog's current names. */
    learn() {
        this.chooser.replaceChildren(databaseChooser(this.catalog, this.database, database => {
            history.replaceState(null, "", `#/query${this.shown ?? "?database=main"}`)      // for Back
            location.hash = `#/query?${new URLSearchParams({database})}`
        }))
        this.editor.speak(this.language, this.catalog.of(this.database), LABELS[this.language], HINTS[this.language])
        if (!this.hasAnswer && this.catalog.isRead) {
            this.answer.replaceChildren(overview(this.catalog, this.database, (language, text) => {
                this.speak(language)
                this.editor.text = text
                this.run({text})
            }))
        }
    }

    #keep(text) {
        if (!this.language) return
        this.texts[this.language] = text
        remembered.set("texts", this.texts)
        if (this.problem.textContent) this.#clear()
    }

    #clear() {
        this.problem.textContent = ""
        this.editor.mark(null)
    }

    /** Runs `text`, which comes from the address, or else the statement at the cursor. */
    async run({plans = false, onlyReads = false, text: linked} = {}) {
        this.running?.abort()
        const {text, from} = linked === undefined ? this.editor.statement()
            : {text: linked, from: Math.max(this.editor.text.indexOf(linked), 0)}
        if (!text.trim() || plans && this.language !== "sql") return
        const running = this.running = new AbortController()
        this.#clear()
        this.runs.textContent = "Stop"
        const late = setTimeout(() => this.element.classList.add("waiting"), PATIENCE_MS)
        note(this.language, text)
        this.#address(text, plans)
        const {signal} = running, show = answer => { if (!signal.aborted) this.#show(answer) }
        try {
            const answer = await RUN[this.language](text, {plans, onlyReads, signal, show,
                catalog: this.catalog, database: this.database, role: this.identity.role})
            if (answer) show(answer)
        } catch (error) {
            if (error.name === "AbortError") announce("Stopped")
            else this.#fail(error, text, from)
        } finally {
            clearTimeout(late)
            if (this.running === running) {
                this.running = null
                this.runs.textContent = "Run"
                this.element.classList.remove("waiting")
            }
        }
    }

    #show(answer) {
        this.hasAnswer = true
        this.answer.replaceChildren(showAnswer(answer, this.view, chosen => {
            this.view = {...this.view, ...chosen}
            if (this.shown) this.#address(new URLSearchParams(this.shown).get("text"), Boolean(answer.plan))
        }))
        this.answer.classList.remove("past")
        if (answer.problem) this.problem.textContent = answer.problem
        if (/^(create|alter|drop|truncate)/i.test(answer.tag ?? "")) dispatchEvent(new Event("catalogchange"))
    }

    #fail(error, text, from) {
        this.problem.textContent = error.message
        this.answer.classList.add("past")                      // of the query before
        if (error.position) this.editor.mark(from + unitsBefore(text, error.position), error.message)
    }

    history() {
        const entries = remembered.get("history", [])
        const list = element("ul", {class: "history"})
        const find = element("input", {type: "search", placeholder: "Find", "aria-label": "Find in the history",
            oninput: show})
        const modal = dialog("History", find, list)
        const page = this
        function show() {
            const search = find.value.toLowerCase()
            const matches = entries.filter(([, text]) => text.toLowerCase().includes(search))
            list.replaceChildren(...matches.map(([language, text]) =>
                element("li", {}, button(text.length > 400 ? `${text.slice(0, 400)}…` : text, () => {
                    modal.close()
                    page.speak(language)
                    page.editor.text = text
                    page.editor.focus()
                }, {title: LABELS[language]}))))
            if (!list.children.length) list.append(element("li", {class: "empty"}, "Nothing yet."))
        }
        show()
    }
}

/** The server counts characters from 1; JavaScript counts units of UTF-16. */
const unitsBefore = (text, position) => [...text].slice(0, position - 1).join("").length

function note(language, text) {
    const others = remembered.get("history", []).filter(entry => entry[0] !== language || entry[1] !== text)
    remembered.set("history", [[language, text], ...others].slice(0, REMEMBERED_MAX))
}

// ---------------------------------------------------------------- one function for each language: text to answer

const WAITS = "This changes something, so it waits for Run."
const READS = /^\s*(select|with|values|table)\b/i, WRITES = /\b(insert|update|delete|merge)\b/i
const isRead = text => READS.test(text) && !WRITES.test(text) && !/;\s*\S/.test(text)      // and a single statement

const RUN = {
    async sql(text, {database, plans, onlyReads, signal}) {
        if (onlyReads && !isRead(text)) throw new Error(WAITS)
        if (plans) return explained(text, database, onlyReads, signal)
        const answer = await runSql(text, {database, limit: PAGE, onlyReads, signal})
        return paged({columns: answer.columns, rows: answer.rows, count: answer.row_count, timeMs: answer.time_ms,
            tag: answer.tag, note: answer.notices?.join(" · "),
            file: isRead(text) && {path: `${prefixOf(database)}/sql`, body: {sql: onlyReading(text)}}},
        answer.next, page => page.rows)
    },

    async documents(text, {database, onlyReads, signal, catalog}) {
        const {readQuery, isReading} = await import("./documents.js")
        const query = readQuery(text), {body, collection, method} = query, path = prefixOf(database) + query.path
        if (onlyReads && !isReading(query)) throw new Error(WAITS)
        const started = performance.now()
        const answer = await request("POST", path, body, signal)
        const timeMs = performance.now() - started
        const results = answer.documents ?? (answer.document ? [answer.document] : null)
        if (!results) return {document: answer, timeMs, tag: method}
        const fields = method.startsWith("find") && !body.projection
            ? catalog.find(database, "public", collection)?.columns : []
        const {columns, rows} = asRows(results, fields)
        const file = answer.documents && isReading(query) && {path, body}
        return paged({columns, rows, timeMs, document: results, file}, answer.next, ({documents}) => {
            results.push(...documents)
            return documents.map(one => columns.map(({name}) => one[name]))
        })
    },

    async graphql(text, {database, onlyReads, signal, show, role}) {
        if (onlyReads && /\bmutation\b/.test(text)) throw new Error(WAITS)
        if (/^\s*subscription\b/.test(text)) {                 // until "Stop"
            if (role) throw new Error("A subscription cannot run as another role. Try it as a query.")
            const {subscribe} = await import("./live.js")
            const stopped = new Promise((_resolve, reject) => signal.addEventListener("abort",
                () => reject(new DOMException("", "AbortError"))))
            return Promise.race([stopped, subscribe(database, text, {}, result => show(graphqlAnswer(result)), signal)])
        }
        const started = performance.now()
        const answer = await request("POST", `${prefixOf(database)}/graphql`, {query: text}, signal)
        const [error] = answer.errors ?? []
        if (error && !answer.data) throw new Failure({...error, position: positionOf(text, error.locations?.[0])}, 200)
        return graphqlAnswer(answer, performance.now() - started)
    },
}

function graphqlAnswer(answer, timeMs) {
    const list = firstList(answer.data)
    return {...list ? asRows(list) : {}, timeMs, document: answer, problem: answer.errors?.[0].message, tag: "Answered"}
}

/** From line and column to a position, all from 1. */
function positionOf(text, location) {
    if (!location) return null
    return text.split("\n").slice(0, location.line - 1)
        .reduce((sum, line) => sum + [...line].length + 1, location.column)
}

/** An answer whose further pages are at `next`; `read` gives their rows. */
function paged(answer, next, read) {
    if (next) {
        answer.more = async () => {
            const page = await request("GET", pageRoute(next))
            next = page.next
            if (!next) delete answer.more
            return read(page)
        }
    }
    return answer
}

const isObject = value => value !== null && typeof value === "object" && !Array.isArray(value)

/** The part of an answer to show as a table: its first list of objects, or the nodes of a connection. */
function firstList(value) {
    if (Array.isArray(value)) return value.length && value.every(isObject) ? value.map(item => item.node ?? item) : null
    if (!isObject(value)) return null
    for (const item of Object.values(value)) {
        const list = firstList(item)
        if (list) return list
    }
    return null
}

/** A statement that changes something is planned, and not run. */
async function explained(text, database, onlyReads, signal) {
    const runs = isRead(text)
    const before = runs ? "EXPLAIN (ANALYZE, FORMAT JSON) " : "EXPLAIN (FORMAT JSON) "
    try {
        const answer = await runSql(before + text, {database, onlyReads, signal})
        const [[value]] = answer.rows
        const [plan] = typeof value === "string" ? JSON.parse(value) : value
        return {plan, timeMs: answer.time_ms, note: runs ? undefined : "planned, not run", document: plan}
    } catch (error) {
        if (error.position) error.position = Math.max(error.position - before.length, 1)
        throw error
    }
}

// ---------------------------------------------------------------- the line between editor and answer

function divider(upper) {
    const set = height => {
        const share = Math.min(Math.max(height / upper.parentElement.clientHeight * 100, 12), 80)
        upper.style.height = `${share}%`
        line.setAttribute("aria-valuenow", Math.round(share))
        remembered.set("divided", share)
    }
    const line = element("div", {role: "separator", tabindex: 0, class: "divider", "aria-label": "Height of the editor",
        "aria-orientation": "horizontal", "aria-valuemin": 12, "aria-valuemax": 80,
        onkeydown: event => {
            const step = {ArrowDown: 24, ArrowUp: -24}[event.key]
            if (step) { event.preventDefault(); set(upper.offsetHeight + step) }
        },
        onpointerdown: event => { line.setPointerCapture(event.pointerId) },
        onpointermove: event => {
            if (line.hasPointerCapture(event.pointerId)) set(event.clientY - upper.getBoundingClientRect().top)
        }})
    const share = remembered.get("divided", 36)
    upper.style.height = `${share}%`
    line.setAttribute("aria-valuenow", Math.round(share))
    return line
}
