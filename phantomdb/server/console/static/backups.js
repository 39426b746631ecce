// Scheduled backups: whether they are up to date, which moments can be restored, and the command that does it.

import {request} from "./api.js"
import {announce, button, element} from "./dom.js"
import {Polling} from "./polling.js"

const LOOK_MS = 2000
const UNITS = [[86_400, "d"], [3600, "h"], [60, "min"], [1, "s"]]
const SIZES = [[1e12, "TB"], [1e9, "GB"], [1e6, "MB"], [1e3, "kB"], [1, "B"]]

function amount(value, units) {
    const [unit, name] = units.find(([least]) => value >= least) ?? units.at(-1)
    return `${+(value / unit).toFixed(1)} ${name}`
}

const word = text => /^[\w/.:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`    // for a shell
const time = seconds => amount(seconds, UNITS)
const moment = text => `${text.slice(0, 19).replace("T", " ")} UTC`

/** What the state means, and whether it calls for action. */
function verdict({place, error, loss, age_s: age, changes_s: changes}) {
    if (place === null) return ["No backups are scheduled. phantomdb serve DIR --backup-to FOLDER makes them.", true]
    const last = age === null ? "There is no backup yet." : `The backups had every commit ${time(age)} ago.`
    if (error) return [`The last attempt failed: ${error}. ${last}`, true]
    if (loss) return [`A failure: ${loss}. A new base was taken; only the times below can be restored.`, true]
    return [last, age > 3 * changes + 60]
}

const table = (title, columns, rows) => [element("h2", {}, title), element("table", {},
    element("thead", {}, element("tr", {}, columns.map(name => element("th", {scope: "col"}, name)))),
    element("tbody", {}, rows.map(row => element("tr", {}, row.map(cell => element("td", {}, cell))))))]

export class BackupsPage {
    constructor() {
        this.verdict = element("p", {class: "verdict"})
        this.plan = element("p")
        this.now = button("Take a base backup now", () => this.#takeBase(), {hidden: true})
        this.lists = element("div")
        const content = element("div", {}, this.verdict, this.plan, this.now, this.lists)
        this.polling = new Polling({content, everyMs: LOOK_MS, read: () => request("GET", "/backups"),
            fill: state => this.#fill(state)})
        this.element = element("section", {class: "nodes backups"},
            element("div", {}, element("h1", {}, "Backups"), this.polling.problem, content))
    }

    show() {
        document.title = "Backups · PhantomDB"
        this.polling.look()
    }

    leave() { this.polling.end() }

    #fill(state) {
        const [text, isBad] = verdict(state)
        this.verdict.textContent = text
        this.verdict.classList.toggle("bad", isBad)
        this.now.hidden = state.place === null
        this.now.disabled = state.is_base_running
        const {place, spans, bases} = state, lists = JSON.stringify([place, spans, bases])
        if (place === null || lists === this.shown) return   // else a selection would be lost
        this.shown = lists
        this.plan.replaceChildren("To ", element("code", {}, place), `: changes every ${time(state.changes_s)}, a base `
            + `every ${time(state.every_s)}, kept for ${time(state.keep_s)}. They take ${amount(state.bytes, SIZES)}.`)
        this.lists.replaceChildren(...!spans.length ? [] : [
            ...table("Can be restored", ["From", "To"],
                spans.toReversed().map(({first, last}) => [moment(first), moment(last)])),
            element("p", {}, element("code", {},
                `phantomdb restore ${word(place)} NEW-FOLDER --at ${spans.at(-1).last}`)),
            ...table("Base backups", ["Taken", "Size"],
                bases.toReversed().map(({taken, bytes}) => [moment(taken), amount(bytes, SIZES)]))])
    }

    async #takeBase() {
        try {
            await request("POST", "/backups")
            announce("A base backup begins.")
        } catch (error) {
            announce(error.message, true)
        }
        await this.polling.look()
    }
}
