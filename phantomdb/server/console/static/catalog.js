// The catalog: databases with their tables, collections and views, for the sidebar and the editor's completion.

import {request} from "./api.js"
import {announce, button, element} from "./dom.js"

const SYSTEM = new Set(["information_schema", "pg_catalog"])
const KINDS = {table: "Tables", collection: "Collections", view: "Views"}
const PLAIN = /^[a-z_][a-z0-9_]*$/

/** The types that forms offer for a column. */
export const TYPES = ["text", "integer", "bigint", "numeric", "double precision", "boolean", "date",
    "timestamptz", "uuid", "jsonb"]

export const quoted = name => PLAIN.test(name) && !RESERVED.has(name) ? name : `"${name.replaceAll('"', '""')}"`

// Words that cannot be a name without quotes.
const RESERVED = new Set(`all analyse analyze and any array as asc asymmetric authorization binary both case cast
check collate collation column
concurrently constraint create cross current_catalog current_date current_role current_schema current_time
current_timestamp current_user default deferrable desc distinct do else end except false fetch for foreign freeze from
full grant group having ilike in initially inner intersect into is isnull join lateral leading left like limit
localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary references
returning right select session_user similar some symmetric system_user table tablesample then to trailing true union
unique user using variadic verbose when where window with`.split(/\s+/))

/** Its event "load" tells a page that it has been read again. */
export class Catalog extends EventTarget {
    databases = []
    isRead = false

    async load() {
        Object.assign(this, await request("GET", "/catalog"), {isRead: true})
        for (const database of this.databases) {
            database.relations = database.relations.filter(relation => !SYSTEM.has(relation.schema))
            for (const relation of database.relations) relation.database = database.name
        }
        this.dispatchEvent(new Event("load"))
        return this
    }

    /** Whether a definition has changed since load(). False if the server does not say. */
    isOutdated() { return request("GET", "/catalog/version").then(now => now.version !== this.version, () => false) }

    get relations() { return this.databases.flatMap(database => database.relations) }

    /** The names that a query in one database can use. */
    of(database) { return {database, relations: this.relations.filter(relation => relation.database === database)} }

    find(database, schema, name) {
        return this.relations.find(relation =>
            relation.database === database && relation.schema === schema && relation.name === name)
    }
}

/** Its name in a statement that runs in its database. Without a schema, a name with pg_ may be a system table's. */
export const sqlName = ({schema, name}) =>
    (schema === "public" && !name.startsWith("pg_") ? [name] : [schema, name]).map(quoted).join(".")

/** Its name for people, with the database and the schema unless they are the usual ones. */
export const fullName = ({database, schema, name}) =>
    `${database === "main" ? "" : `${database}: `}${schema === "public" ? "" : `${schema}.`}${name}`

export const newAddress = database => database === "main" ? "#/new" : `#/new/${encodeURIComponent(database)}`

/** The choice of a page's database, or nothing while there is only one. `chosen` may have been dropped. */
export function databaseChooser(catalog, chosen, choose) {
    const names = [...new Set([...catalog.databases.map(({name}) => name), chosen])]
    return names.length < 2 ? "" : element("label", {class: "database"}, "Database",
        element("select", {id: "database", onchange: ({target}) => choose(target.value)},
            names.map(name => element("option", {value: name, selected: name === chosen}, name))))
}

export const addressOf = ({database, schema, name}, filter) =>
    "#/" + ["data", database, schema, name].map(encodeURIComponent).join("/")
        + (filter ? "?" + new URLSearchParams({filter}) : "")

const short = new Intl.NumberFormat("en", {notation: "compact", maximumFractionDigits: 1})

/** The sidebar: type to find, arrows to move, Enter to open. */
export class CatalogList {
    constructor(host, catalog) {
        this.catalog = catalog
        this.input = element("input", {type: "search", placeholder: "Find a table", "aria-label": "Find a table",
            title: "Ctrl-K", spellcheck: "false", oninput: () => this.show()})
        this.list = element("div", {class: "relations"})
        host.append(element("div", {class: "find"}, this.input,
            button("↻", () => this.reload(), {class: "quiet", "aria-label": "Read the catalog again"}),
            element("a", {href: "#/new", class: "plus", "aria-label": "New table", title: "New table"}, "+")),
        this.list)
        host.addEventListener("keydown", event => this.#move(event))
        this.toggle = document.getElementById("tables")        // in a narrow window the list is over the page
        this.toggle.addEventListener("click", () => this.open(!document.body.classList.contains("with-catalog")))
        this.list.addEventListener("click", event => { if (event.target.closest("a")) this.open(false) })
    }

    open(isOpen) {
        document.body.classList.toggle("with-catalog", isOpen)
        this.toggle.setAttribute("aria-expanded", isOpen)
        if (isOpen) this.input.focus()
    }

    async reload() {
        try {
            await this.catalog.load()
        } catch (error) {
            announce(error.message, true)
        }
        this.show()
    }

    show(address = this.address) {
        this.address = address
        const search = this.input.value.trim().toLowerCase()
        const several = this.catalog.databases.length > 1
        const groups = []
        for (const database of this.catalog.databases) {
            for (const [kind, title] of Object.entries(KINDS)) {
                const matches = database.relations.filter(relation =>
                    relation.kind === kind && relation.name.toLowerCase().includes(search))
                if (!matches.length) continue
                const heading = several ? `${database.name}: ${title.toLowerCase()}` : title
                groups.push(element("h2", {}, heading), element("ul", {"aria-label": heading}, matches.map(relation =>
                    element("li", {}, this.#link(relation)))))
            }
        }
        if (!groups.length) groups.push(element("p", {class: "empty"}, !this.catalog.isRead
            ? "The catalog could not be read." : search ? "Nothing has this name."
                : element("a", {href: "#/new"}, "No tables yet. Make the first.")))
        this.list.replaceChildren(...groups)
    }

    #link(relation) {
        const href = addressOf(relation)
        const prefix = relation.schema === "public" ? "" : `${relation.schema}.`
        return element("a", {href, title: prefix + relation.name, "aria-current": href === this.address && "page"},
            element("span", {class: "name"}, prefix + relation.name),
            relation.row_estimate != null && element("span", {class: "count"}, short.format(relation.row_estimate)))
    }

    #move(event) {
        const step = {ArrowDown: 1, ArrowUp: -1}[event.key]
        const links = [this.input, ...this.list.querySelectorAll("a")]
        if (event.key === "Escape") this.open(false)
        else if (step) {
            event.preventDefault()
            links.at((links.indexOf(document.activeElement) + step) % links.length).focus()
        } else if (event.key === "Enter" && event.target === this.input && links.length > 1) {
            links[1].click()
        }
    }
}
