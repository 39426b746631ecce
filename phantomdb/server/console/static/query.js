// The page where queries are written: an editor above, the answer below.
//
// The address holds the statement whose answer is shown, so Back, Reload and a shared link show the same. The statement
// is then run again, but read-only; one that would write waits for "Run".

import {runAs} from "./api.js"
import {databaseChooser} from "./catalog.js"
import {announce, button, dialog, element, remembered} from "./dom.js"
import {Editor} from "./editor.js"
import {Identity} from "./identity.js"
import {RUN, locate, unitsIn} from "./languages.js"
import {overview} from "./overview.js"
import {showAnswer} from "./results.js"

const HINTS = {
    sql: "SELECT …",
    documents: "cities.find({population: {$gt: 1000000}}).sort({name: 1})",
    graphql: "{ … }",
}
const LABELS = {sql: "SQL", documents: "Documents", graphql: "GraphQL"}
const REMEMBERED_MAX = 200
const ADDRESS_MAX = 8000             // characters; longer statements stay in this browser
const VIEW = ["view", "kind", "across", "up"]      // of the answer: a tab, and what a chart shows
const PATIENCE_MS = 150              // after this, an animation shows that the query is running
const LEFT = "This has not run: the page was left before it was sent."
const UNCERTAIN = "The server was told to stop. If a change was complete by then, it is committed: check the data."

export class QueryPage {
    constructor(catalog) {
        this.catalog = catalog
        this.database = "main"
        this.chooser = element("span", {class: "choice"})
        this.texts = remembered.get("texts", {})
        this.editor = new Editor({label: "Query", onChange: text => this.#keep(text), keys: [
            {key: "Mod-Enter", run: () => { this.runs.click(); return true }},
            {key: "Shift-Mod-Enter", run: () => { this.plans.click(); return true }}]})
        this.languages = element("fieldset", {class: "switch"}, element("legend", {class: "unseen"}, "Language"),
            Object.entries(LABELS).map(([name, label]) => element("label", {}, element("input", {type: "radio",
                name: "language", value: name, onchange: () => this.speak(name)}), label)))
        this.runs = element("button", {class: "main", title: "Ctrl-Enter"}, "Run")
        this.plans = element("button", {title: "Ctrl-Shift-Enter"}, "Plan")
        this.stops = button("Stop", () => this.running?.abort(), {disabled: true})
        const actions = element("form", {class: "choice", onsubmit: event => {
            event.preventDefault()
            return this.run({plans: event.submitter === this.plans})
        }}, this.runs, this.plans, this.stops)
        this.problem = element("p", {class: "problem", role: "alert"})
        this.answer = element("div", {class: "answers"})
        this.upper = element("div", {class: "upper"}, this.editor.element, this.problem)
        this.identity = new Identity(() => this.#runAgain())
        const bar = element("div", {class: "bar"}, this.languages, actions,
            button("History", () => this.history(), {title: "Alt-H"}), this.identity.element, this.chooser)
        this.element = element("div", {class: "query"}, element("h1", {class: "unseen"}, "Query"), bar, this.upper,
            divider(this.upper), this.answer)
        this.view = {}
        this.speak(remembered.get("language", "sql"))
    }

    leave() { runAs({}) }

    show(search) {
        runAs(this.identity.headers)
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
        this.answer.replaceChildren()                          // it belongs to another address
        this.run({plans: parameters.has("plan"), isUnasked: true, text})
    }

    #use(database) {
        if (database === this.database) return
        Object.assign(this, {database, asked: undefined, shown: `?${new URLSearchParams({database})}`})
        this.#dropAnswer()
    }

    /** Shows what the last statement gives with the chosen role. */
    #runAgain() {
        runAs(this.identity.headers)
        this.#dropAnswer()
        if (this.asked?.language === this.language) this.run({...this.asked, isUnasked: true})
    }

    /** The answer would pass for one of the new database or role. */
    #dropAnswer() {
        this.running?.abort()
        this.running = null
        this.hasAnswer = false
        this.answer.classList.remove("past")
        this.answer.replaceChildren()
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
                return this.run({text})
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

    /** Runs `text`, or else what is selected, or the statement at the cursor. `isUnasked`: it may change nothing.
     * Resolves with the first answer, since a subscription has no last one. */
    run(options) {
        return new Promise(answered => this.#run(options, answered).finally(answered))
    }

    async #run({plans = false, isUnasked = false, text}, answered) {
        const {language, database, catalog} = this
        if (plans && language !== "sql") return
        this.running?.abort()
        const running = this.running = new AbortController(), {signal} = running
        const late = setTimeout(() => this.element.classList.add("waiting"), PATIENCE_MS)
        let source = text === undefined ? this.editor.source()
            : {text, from: Math.max(this.editor.text.indexOf(text), 0)}
        let mayWrite = false, isAnswered = false
        this.#clear()
        this.stops.disabled = false
        try {
            source = await locate(language, source, database, signal)
            if (!source.text.trim()) return announce("There is nothing to run here.")
            if (!this.element.isConnected) throw new Error(LEFT)       // and "Run as" with it
            this.asked = {language, text: source.text, plans}
            note(language, source.text)
            if (!isUnasked) this.#address(source.text, plans)
            await RUN[language](source, {plans, isUnasked, signal, catalog, database,
                mayWrite: () => { mayWrite = true },
                show: answer => {
                    isAnswered = true
                    if (this.running === running) this.#show(answer)
                    answered()
                }})
        } catch (error) {
            const isStopped = error.name === "AbortError", isUncertain = isStopped && mayWrite && !isAnswered
            if (this.running !== running) {
                if (isUncertain) announce(UNCERTAIN, true)
            } else if (isStopped && !isUncertain) {
                announce("Stopped")
                this.answer.classList.add("past")
            } else this.#fail(isStopped ? new Error(UNCERTAIN) : error, source)
        } finally {
            clearTimeout(late)
            if (mayWrite && language !== "graphql") dispatchEvent(new Event("catalogchange"))
            if (this.running === running) this.running = null
            if (!this.running) {
                this.stops.disabled = true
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
    }

    #fail(error, {text, from}) {
        this.problem.textContent = error.message
        this.answer.classList.add("past")
        if (error.position) this.editor.mark(from + unitsIn(text, error.position - 1), error.message)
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

function note(language, text) {
    const others = remembered.get("history", []).filter(entry => entry[0] !== language || entry[1] !== text)
    remembered.set("history", [[language, text], ...others].slice(0, REMEMBERED_MAX))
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
