// The page of one table, collection or view: its rows, page by page, to read and edit, and its structure.
//
//     the address --> View --> what is read --> the grid
//          ^                                       |
//          '----------- a click changes it --------'

import {addressOf, fullName} from "./catalog.js"
import {Documents} from "./collection.js"
import {Tabs, announce, button, element, remembered} from "./dom.js"
import {exportButton} from "./export.js"
import {Grid} from "./grid.js"
import {watch} from "./live.js"
import {item, menu} from "./menu.js"
import {Rows} from "./rows.js"
import {SearchForm} from "./search.js"
import {structure} from "./structure.js"
import {isVector, lineOf} from "./values.js"
import {View} from "./view.js"

const PAGE = 100                     // rows; the server sends fewer if they are large
const PAUSE_MS = 250                 // between reloads of a table that changes
const DEFINITIONS_MS = 2000          // between looks for a changed definition, of which no subscription tells
const VALUES = 8                     // of a column, to choose from
const whole = new Intl.NumberFormat("en")
const clock = new Intl.DateTimeFormat(undefined, {timeStyle: "short"})

/** After a row is added or deleted, the catalog has another count for the side bar, and the page follows it. */
const recount = () => dispatchEvent(new Event("catalogchange"))

const shapeOf = relation => JSON.stringify({...relation, row_estimate: null})

export class DataPage {
    /** `renew()` reads the catalog again, and replaces this page. */
    constructor(catalog, relation, renew) {
        Object.assign(this, {catalog, relation})
        this.step = PAGE
        this.visit = new AbortController()
        catalog.addEventListener("load", () => this.#learn(catalog), {signal: this.visit.signal})
        this.database = relation.database
        this.view = new View()
        this.source = relation.kind === "collection" ? new Documents(catalog, relation) : new Rows(catalog, relation)
        this.grid = new Grid(relation.name, {
            save: (row, column, text) => this.#save(row, column, text),
            open: row => this.source.open(row.whole, this.columns, recount),
            sort: column => this.go({offset: 0, sorted: {name: column.name, isDescending:
                this.view.sorted?.name === column.name && !this.view.sorted.isDescending}}),
            menu: (column, anchor) => this.#menu(column, anchor), only: (column, value) => this.only(column, value),
            near: (row, column) => this.#find(this.source.near(row.whole, column)),
            resized: ({name}, width) => this.#keep({widths: {...this.view.widths, [name]: width}})})
        this.filter = element("input", {type: "search", spellcheck: "false", id: "where",
            placeholder: this.source.filterHint})
        this.problem = element("p", {class: "problem", role: "alert"})
        this.facts = element("p", {class: "facts", role: "status"})
        this.back = button("Previous", () => this.go({offset: Math.max(0, this.view.offset - this.step)}),
            {"data-repeats": true})
        this.next = button("Next", () => this.go({offset: this.view.offset + this.step}), {"data-repeats": true})
        this.add = relation.kind !== "view" && button("New", () => this.source.add(recount))
        this.export = exportButton(async () => ({name: relation.name, ...await this.source.file(this.view)}))
        this.hidden = button("", () => this.#showHidden(), {"aria-haspopup": "menu"})
        this.live = button("Live", () => this.follow(!this.following), {class: "live", hidden: true,
            "aria-pressed": "false"})
        this.search = new SearchForm(relation, search => this.#find(search))
        const condition = element("form", {onsubmit: event => {
            event.preventDefault()
            this.go({filter: this.filter.value.trim(), offset: 0}, true)
        }}, element("label", {for: "where"}, "where"), this.filter)
        const where = element("div", {class: "where"}, this.search.element, condition)
        const foot = element("div", {class: "bar foot"}, this.back, this.next, this.add, this.export, this.hidden,
            this.live, this.facts)
        const rows = element("div", {class: "rows"}, this.problem, this.grid.element, foot)
        this.tabs = new Tabs("View", {
            rows: {label: "Rows", show: () => { where.classList.remove("unused"); return rows }},
            made: {label: "Structure", show: () => {
                where.classList.add("unused")
                return structure(catalog, this.relation, () => this.#restructured(renew))
            }}})
        this.tabs.list.addEventListener("click", () => this.go({tab: this.tabs.chosen}))
        this.tabs.list.addEventListener("keyup", () => this.go({tab: this.tabs.chosen}))
        this.element = element("div", {class: "data"}, element("div", {class: "bar title"},
            element("h1", {}, fullName(relation)), element("span", {class: "kind"}, relation.kind),
            this.tabs.list, where), this.tabs.panel)
    }

    // ---------------------------------------------------------------- the address

    /** Shows what the address says. */
    async show(search) {
        const isFirst = !this.isShown, before = this.view
        this.isShown = true
        this.view = View.read(search)
        this.filter.value = this.view.filter
        this.search.show(this.view)
        if (this.tabs.chosen !== this.view.tab && this.view.tab in this.tabs.panels) this.tabs.choose(this.view.tab)
        document.title = `${fullName(this.relation)} · PhantomDB`
        if (!isFirst && `${before.with({tab: ""})}` === `${this.view.with({tab: ""})}`) return
        await this.load({takesFocus: isFirst})
        if (isFirst && !this.visit.signal.aborted) this.follow(remembered.get("live", true))
    }

    /** Navigates to another view of the table, which is shown once the address changes. `again`: reload if it is the
     * same. */
    go(parts, again = false) {
        const address = addressOf(this.relation) + this.view.with(parts)
        if (address !== location.hash) location.hash = address
        else if (again) this.load()
    }

    #find(search) { this.go({search, sorted: null, offset: 0}, true) }

    /** Records a cosmetic change without adding a history entry. */
    #keep(parts) {
        this.view = this.view.with(parts)
        history.replaceState(null, "", addressOf(this.relation) + this.view)
    }

    /** Shows the changed table, without the parts of the view that may name a column or an index that is gone. */
    #restructured(renew) {
        if (this.element.isConnected) this.#keep({filter: "", search: null, sorted: null, offset: 0})
        this.visit.abort()
        return renew()
    }

    /** Follows the catalog, which has been read again. */
    #learn(catalog) {
        const before = this.relation, now = catalog.find(before.database, before.schema, before.name) ?? before
        this.relation = this.source.relation = now
        if (shapeOf(now) !== shapeOf(before)) {
            const {sorted} = this.view, search = new SearchForm(now, next => this.#find(next))
            if (sorted && now.kind !== "collection" && !now.columns.some(({name}) => name === sorted.name)) {
                this.#keep({sorted: null})
            }
            this.search.element.replaceWith(search.element)
            this.search = search
            search.show(this.view)
            if (this.tabs.chosen === "made") this.tabs.choose("made")
        }
        this.load({isRenewal: true})
    }

    /** Called when the user leaves the page. */
    leave() {
        for (const work of [this.visit, this.following, this.loading]) work?.abort()
    }

    // ---------------------------------------------------------------- columns

    only(column, value) { this.go({filter: this.source.only(this.view.filter, column, value), offset: 0}) }

    async #menu(column, anchor) {
        const {sorted, hidden} = this.view, at = this.grid.columns.indexOf(column)
        const stopped = new AbortController()
        const sort = isDescending => this.go({offset: 0, sorted: {name: column.name, isDescending}})
        const values = element("div", {role: "group", "aria-label": "Only rows with"},
            element("p", {}, "Only rows with …"))
        const popup = menu(anchor, column.name,
            item("Sort upwards", () => sort(false), {note: "↑"}), item("Sort downwards", () => sort(true), {note: "↓"}),
            sorted && item("Do not sort", () => this.go({sorted: null})),
            item("Hide", () => this.go({hidden: [...hidden, column.name]})),
            item("Wider", () => this.grid.layout.widen(at, 10), {note: "Shift-→"}),
            item("Narrower", () => this.grid.layout.widen(at, -10), {note: "Shift-←"}), values)
        popup.addEventListener("toggle", event => { if (event.newState === "closed") stopped.abort() })
        try {
            const frequent = isVector(column.type) ? []
                : await this.source.frequent(column, this.view, VALUES, stopped.signal)
            const label = value => value === null ? "null" : lineOf(value, column.type) || "“”"
            values.append(...frequent.map(([value, count]) => item(label(value), () => this.only(column, value),
                {note: whole.format(count), class: value === null && "null"})))
            if (!frequent.length) values.remove()
        } catch (error) {
            if (error.name !== "AbortError") values.append(element("p", {}, error.message))
        }
    }

    #showHidden() {
        const {hidden} = this.view
        menu(this.hidden, "Hidden columns", hidden.map(name =>
            item(name, () => this.go({hidden: hidden.filter(other => other !== name)}), {note: "show"})),
        hidden.length > 1 && item("Show all", () => this.go({hidden: []})))
    }

    // ---------------------------------------------------------------- rows

    /** Reads the rows again after each change of the table, a few times a second at most. */
    async follow(isWanted) {
        this.following?.abort()
        this.following = null
        this.live.hidden = false
        remembered.set("live", isWanted)
        this.#say(false, isWanted ? "Connecting" : "Live", isWanted ? "Changes will be shown as they happen"
            : "Show changes as they happen")
        if (!isWanted) return
        const {signal} = this.following = new AbortController()
        let waits = null
        const changed = () => {
            if (signal.aborted) return
            this.#say(true, "Live", "Changes are shown as they happen")
            renew()
        }
        // An opened cell keeps the rows in their places, and a slow read is not begun anew by each change.
        const renew = () => {
            waits ??= setTimeout(async () => {
                waits = null
                const holds = () => signal.aborted || this.grid.isBusy || document.hidden
                const isDone = !holds() && !this.loading && await this.load({isRenewal: true, holds})
                if (!isDone && !signal.aborted) renew()
            }, PAUSE_MS)
        }
        const cut = () => {
            if (signal.aborted || this.live.ariaPressed !== "true") return
            this.#say(false, `Not live since ${clock.format(new Date())}`,
                "The server does not answer; it is tried again")
        }
        const looks = setInterval(async () => {
            const isIdle = this.live.ariaPressed === "true" && !this.grid.isBusy && !document.hidden
            if (isIdle && await this.catalog.isOutdated()) recount()
        }, DEFINITIONS_MS)
        signal.addEventListener("abort", () => clearInterval(looks))
        try {
            await watch(this.relation, changed, cut, signal)
        } catch (error) {
            if (signal.aborted) return
            this.#say(false, "Not live", error.message)
            this.following.abort()
            this.following = null
        }
    }

    #say(isLive, label, title) {
        this.live.setAttribute("aria-pressed", isLive)
        this.live.textContent = label
        this.live.title = title
    }

    /** `isRenewal`: the same view is read again. Returns false if the answer was dropped because of `holds()`. */
    async load({takesFocus = false, isRenewal = false, holds} = {}) {
        this.loading?.abort()
        const loading = this.loading = new AbortController(), {view} = this, {offset, sorted, widths} = view
        try {
            const {columns, rows, more} = await this.source.read(view, PAGE, loading.signal)
            if (holds?.()) return false
            const visible = columns.filter(({name}) => !view.hidden.includes(name))
            const layout = JSON.stringify([visible, offset, sorted]), isSame = isRenewal && layout === this.layout
            Object.assign(this, {columns, visible, layout})
            const page = rows.map(row => this.#cells(row))
            if (isSame) this.grid.renew(page)
            else this.grid.show(visible, page, {first: offset + 1, sorted, widths})
            if (more) this.step = rows.length
            this.problem.textContent = ""
            this.next.disabled = !more
            this.facts.textContent = this.#sentence(offset, page.length, more)
            if (takesFocus) this.grid.body.querySelector("td")?.focus()
        } catch (error) {
            if (error.name === "AbortError") return true
            this.problem.textContent = error.message
            if (!isRenewal || error.status >= 400 && error.status < 500) this.#empty()
        } finally {
            if (this.loading === loading) this.loading = null
        }
        this.back.disabled = offset === 0
        this.hidden.hidden = !view.hidden.length
        this.hidden.textContent = `${view.hidden.length} hidden`
        return true
    }

    /** The rows of an earlier answer would pass for those of the view that has failed. */
    #empty() {
        this.grid.show(this.visible ?? [], [])
        this.layout = this.facts.textContent = ""
        this.next.disabled = true
    }

    #sentence(offset, count, hasMore) {
        if (!count) return offset ? "No more rows" : "No rows"
        const last = offset + count
        const about = hasMore && !this.view.filter && !this.view.search && this.relation.row_estimate
        const total = about ? ` of about ${whole.format(Math.max(about, last))}`
            : hasMore ? "" : ` of ${whole.format(last)}`
        return `${whole.format(offset + 1)}–${whole.format(last)}${total}`
    }

    /** A row as the grid takes it. */
    #cells(whole) {
        return Object.assign(this.visible.map(({name}) => whole.values.get(name)), {key: whole.key, whole})
    }

    async #save(row, column, text) {
        try {
            const saved = this.#cells(await this.source.save(row.whole, column, text))
            announce("Saved")
            return saved
        } catch (error) {
            if (error.row) error.row = this.#cells(error.row)
            throw error
        }
    }
}
