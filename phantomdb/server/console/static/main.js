// The console: a page for queries, and one for each table and collection. The address says which is shown, and how.
//
//     #/query?language=sql&text=...        #/data/DATABASE/SCHEMA/NAME?filter=...        #/nodes        view.js
//     #/query?database=NAME&...            #/new/DATABASE                                #/server/activity

import {at, prefixOf} from "./api.js"
import {BackupsPage} from "./backups.js"
import {Catalog, CatalogList, newAddress} from "./catalog.js"
import {DataPage} from "./data.js"
import {dialog, element, remembered} from "./dom.js"
import {keyButton} from "./identity.js"
import {NewPage} from "./new.js"
import {nodes, NodesPage} from "./nodes.js"
import {QueryPage} from "./query.js"
import {ServerPage} from "./server.js"

const page = document.getElementById("page")
const catalog = new Catalog()
const list = new CatalogList(document.getElementById("catalog"), catalog)
let queries, shown, shownPath, isStarted = false

/** The page for the first part of the address. */
const PAGES = {
    backups: () => new BackupsPage(),
    data(names, path) {
        const relation = catalog.find(...names)
        return relation ? new DataPage(catalog, relation, () => renew(path)) : missing(names.at(-1))
    },
    new: ([database]) => new NewPage(catalog, database || "main"),
    nodes: () => new NodesPage(),
    query: () => queries ??= new QueryPage(catalog),
    server: ([name, subject]) => new ServerPage(catalog, name, subject),
}

function route() {
    const [path, search = ""] = location.hash.slice(1).split("?")
    const [, section, ...names] = path.split("/").map(decodeURIComponent)
    document.querySelectorAll("dialog").forEach(open => open.close())
    document.querySelectorAll("[popover]").forEach(open => open.remove())
    if (path !== shownPath || !shown.show) {                   // otherwise the same page shows another view
        shown?.leave?.()
        shown = (PAGES[section] ?? PAGES.query)(names, path)
        shownPath = path
        page.replaceChildren(shown.element)
    }
    for (const link of document.querySelectorAll("#places a")) {
        link.toggleAttribute("aria-current", link.hash === `#/${section in PAGES ? section : "query"}`)
    }
    if (isStarted) list.show(`#${path}`)
    shown.show?.(search)
    const database = shown.database ?? "main"
    document.getElementById("to-graphiql").href = at(`${prefixOf(database)}/graphiql`)
    document.querySelector("#catalog .plus").href = newAddress(database)
}

async function readCatalog() {
    await list.reload()
    queries?.learn()
}

/** Shows a table anew whose structure has changed, at the same place and with the same button in focus. */
async function renew(path) {
    await readCatalog()
    if (shownPath !== path) return
    document.querySelectorAll("dialog").forEach(open => open.close())      // which gives the focus back
    const buttons = () => [...page.querySelectorAll(".structure button")], focused = document.activeElement
    const scrollTop = page.querySelector(".structure")?.scrollTop, place = buttons().indexOf(focused)
    shownPath = null
    route()
    const made = page.querySelector(".structure")
    if (!made) return
    made.scrollTop = scrollTop
    const next = buttons().find(one => one.ariaLabel === focused.ariaLabel) ?? buttons()[place] ?? made
    next.focus()
}

const missing = name => ({element: element("p", {class: "empty"}, catalog.isRead ? `There is no ${name} any more.`
    : "This cannot be shown: the catalog could not be read. Load the page again.")})

// ---------------------------------------------------------------- light and dark

const THEMES = {auto: "Auto", light: "Light", dark: "Dark"}
const theme = document.getElementById("theme")

function paint(chosen) {
    document.documentElement.dataset.theme = chosen
    theme.textContent = THEMES[chosen]
    theme.title = theme.ariaLabel = `Colours: ${THEMES[chosen]}`
    theme.value = chosen
    dispatchEvent(new Event("themechange"))
}

theme.addEventListener("click", () => {
    const names = Object.keys(THEMES)
    const next = names[(names.indexOf(theme.value) + 1) % names.length]
    remembered.set("theme", next)
    paint(next)
})
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => dispatchEvent(new Event("themechange")))
paint(remembered.get("theme", "auto"))

// ---------------------------------------------------------------- keys

const KEYS = {
    "Ctrl-K": "find a table", "Ctrl-Enter": "run the statement at the cursor, or what is selected",
    "Ctrl-Shift-Enter": "show its plan", "Alt-Q": "to the queries", "Alt-H": "history of queries",
    "Arrows, Page, Home, End": "walk through rows, and from the first into their head",
    "Enter, Alt-↓, Shift-← → in the head": "sort; filter or hide; make narrower or wider",
    "Enter": "open a cell: read all of it, or change it",
    "Ctrl-C": "copy a cell", "Ctrl-Enter on a reference": "go to the row it means", "Esc": "leave what is open",
}
const help = () => dialog("Keys", element("dl", {class: "keys"}, Object.entries(KEYS).map(([key, what]) =>
    [element("dt", {}, element("kbd", {}, key)), element("dd", {}, what)])))

document.getElementById("help").addEventListener("click", help)
addEventListener("keydown", event => {
    const isWriting = event.composedPath()[0].closest?.("input, textarea, [contenteditable=true]")
    if ((event.ctrlKey || event.metaKey) && event.key === "k") list.open(true)
    else if (event.altKey && event.code === "KeyQ") location.hash = "#/query"
    else if (event.altKey && event.code === "KeyH") { location.hash = "#/query"; route(); queries.history() }
    else if (event.key === "?" && !isWriting) help()
    else return
    event.preventDefault()
})

addEventListener("hashchange", route)
addEventListener("catalogchange", readCatalog)
document.querySelector(".skip").addEventListener("click", event => {      // its address would be that of a page
    event.preventDefault()
    page.focus()
})
theme.before(keyButton())
nodes().then(cluster => cluster.nodes.length > 0, error => error.code === "not_leader")
    .then(isCluster => { document.getElementById("to-nodes").hidden = !isCluster })
if (location.hash === "#/nodes") route()                       // without a leader, the catalog is long in failing
await list.reload()
isStarted = true
route()
