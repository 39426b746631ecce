// The groups of sharded tables: a row for each group, a column for each node, and what each node has in all.

import {element} from "./dom.js"

const ROLES = {leader: "leads", follower: "holds", joining: "joins", leaving: "leaves"}
const PROBLEMS = {silent: "silent", catching_up: "catches up", lost: "lost", differs: "differs"}
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"]

function size(bytes) {
    const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
    return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${UNITS[power]}`
}

const sum = (items, field) => items.reduce((total, item) => total + (item[field] ?? 0), 0)
const count = number => Math.round(number).toLocaleString("en")

/** What the table means, and whether it calls for action. */
export function verdict({phase, copies, survives, groups}) {
    const stopped = groups.filter(group => group.leader === null).map(group => group.group)
    if (phase !== "spread") return ["The tables are being sharded.", false]
    if (stopped.length) {
        return [`No leader in ${stopped.length > 1 ? "shards" : "shard"} ${stopped.join(", ")}: the rows there are out `
            + "of reach until most of their nodes answer. All other rows go on.", true]
    }
    if (survives === null || survives < 0) return ["Commits to sharded tables wait.", true]
    if (survives === 0) return ["Sharded tables survive no further failure.", true]
    const nodes = survives > 1 ? "nodes" : "node"
    return [`Sharded tables have ${copies} replicas, and survive the failure of ${survives} ${nodes}.`, false]
}

/** Cells with a figure, and a bar that compares it with the largest. */
function measured(values, format) {
    const most = Math.max(1, ...values)
    return values.map(value => {
        const bar = element("span", {class: "share"})
        bar.style.setProperty("--share", `${100 * value / most}%`)
        return element("td", {}, format(value), bar)
    })
}

function place(replicas) {
    const replica = replicas.find(one => one.role !== "leaving") ?? replicas[0]
    if (!replica) return element("td")
    return element("td", {}, element("span", {class: `replica ${replica.problem ? "troubled" : replica.role}`},
        PROBLEMS[replica.problem] ?? ROLES[replica.role]))
}

function moving({group, source, target, copied, bytes}) {
    if (!target) return element("li", {}, `Shard ${group} is being removed from node ${source}`)
    const text = `Shard ${group} moves${source ? ` from node ${source}` : ""} to node ${target}`
    const bar = element("span", {class: "share"})
    bar.style.setProperty("--share", `${100 * copied / Math.max(1, bytes)}%`)
    return element("li", {}, `${text}: ${size(copied)} of ${size(bytes)}`, bar)
}

function splitting({group, new_group, step}) {
    return element("li", {}, `Shard ${group} splits into ${group} and ${new_group}`
        + (step === "electing" ? ", which elects its leader" : ""))
}

/** What moves, how far it is, and what holds it up. */
function underWay({is_paused, draining, moves, splits, waits}, replicas) {
    const drained = node => {
        const held = replicas.filter(replica => replica.node === node).length
        return `Node ${node} is ${held ? `being drained; shards left: ${held}` : "drained, and can be removed"}.`
    }
    return [...draining.map(node => element("li", {}, drained(node))), ...moves.map(moving),
        ...splits.map(splitting),
        ...waits.map(reason => element("li", {class: "held"}, `Held up: ${reason}.`)),
        ...is_paused ? [element("li", {}, "Balancing is paused.")] : []]
}

export class GroupsView {
    constructor() {
        this.verdict = element("p", {class: "verdict", role: "status"})
        this.moves = element("ul", {class: "moves", "aria-label": "Moves"})
        this.table = element("table")
        this.element = element("div", {class: "groups"}, element("h2", {}, "Sharded tables"), this.verdict, this.moves,
            element("div", {class: "wide", tabindex: "0", role: "region", "aria-label": "Shards by node"}, this.table))
        this.element.hidden = true
    }

    fill({spread, nodes}) {
        this.element.hidden = !spread
        if (!spread) return
        const [text, isBad] = verdict(spread)
        if (this.verdict.textContent !== text) this.verdict.textContent = text       // screen readers announce each write
        this.verdict.classList.toggle("bad", isBad)

        const {groups} = spread, replicas = groups.flatMap(group => group.replicas)
        const zones = new Map(nodes.map(node => [node.node, node.zone]))
        const title = node => `Node ${node}${zones.get(node) ? ` (${zones.get(node)})` : ""}`
        this.moves.replaceChildren(...underWay(spread.balance, replicas))
        const numbers = [...new Set([...nodes, ...replicas].map(one => one.node))].sort((a, b) => a - b)
        const on = (some, node) => some.filter(replica => replica.node === node)
        const bytes = measured(groups.map(group => Math.max(...group.replicas.map(one => one.bytes ?? 0))), size)
        const requests = measured(groups.map(group => sum(group.replicas, "requests_per_s")), count)
        const total = (name, field, format) => element("tr", {}, element("th", {scope: "row"}, name),
            measured(numbers.map(node => sum(on(replicas, node), field)), format), element("td", {colspan: "2"}))
        this.table.replaceChildren(
            element("thead", {}, element("tr", {},
                ["Shard", ...numbers.map(title), "Bytes", "Requests/s"].map(name =>
                    element("th", {scope: "col"}, name)))),
            element("tbody", {}, groups.map((group, index) => element("tr", {},
                element("th", {scope: "row"}, String(group.group)),
                numbers.map(node => place(on(group.replicas, node))), bytes[index], requests[index]))),
            element("tfoot", {}, total("Bytes", "bytes", size), total("Requests/s", "requests_per_s", count)))
    }
}
