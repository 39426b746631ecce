// The nodes of a cluster: who leads, how far the others are behind, and a way to let another one lead.

import {request} from "./api.js"
import {announce, button, element} from "./dom.js"
import {GroupsView} from "./groups.js"
import {Polling} from "./polling.js"

const LOOK_MS = 1000
const COLUMNS = ["Node", "Address", "Role", "Answers", "Behind", "Data", ""]

export const nodes = () => request("GET", "/cluster")

const behind = node => node.lag_s === null ? "?" : `${+node.lag_s} s`
const answers = node => node.is_alive ? "yes"
    : node.silent_s === null ? "no" : `not for ${Math.round(node.silent_s)} s`

const PROBLEMS = {
    catching_up: "catching up", went_back: "went back; catching up", differs: "differs; being rebuilt",
    disagrees: "differs; no majority",
}
const FAULTS = {
    stopping: "stopping", disk_full: "disk full", disk_fails: "disk fails", clock: "wrong clock", cut_off: "cut off",
}
const data = node => FAULTS[node.fault] ?? PROBLEMS[node.problem]
    ?? (node.compared_s == null ? "not compared yet" : `equal ${Math.round(node.compared_s)} s ago`)

/** What the table means, and whether it calls for action. */
export function verdict({survives, nodes}) {
    const voters = nodes.filter(node => node.role !== "learner").length
    if (survives === null) {
        return ["No leader: the nodes that reach each other are not a majority, or are just electing one.", true]
    }
    if (nodes.some(node => node.problem === "disagrees")) {
        return ["The nodes have different data, and none has a majority: see phantomdb cluster verify.", true]
    }
    if (survives > 0) return [`Survives the failure of ${survives} ${survives > 1 ? "nodes" : "node"}.`, false]
    if (survives < 0) return ["Commits wait: too few voters take them.", true]
    if (voters < 3) return ["Survives no failure yet: that takes three nodes.", false]
    if (nodes.some(node => ["disk_full", "disk_fails"].includes(node.fault))) {
        return ["Survives no further failure until all disks can take more.", true]
    }
    if (nodes.every(node => node.is_alive)) return ["Survives no further failure until all have the data.", true]
    return ["Survives no further failure: start the nodes that do not answer, or replace them.", true]
}

export class NodesPage {
    constructor() {
        this.verdict = element("p", {class: "verdict", role: "status"})
        this.body = element("tbody")
        this.table = element("table", {class: "members"}, element("thead", {}, element("tr", {}, COLUMNS.map(name =>
            element("th", {scope: "col"}, name || element("span", {class: "unseen"}, "Action"))))), this.body)
        this.groups = new GroupsView()
        const content = element("div", {}, this.verdict, this.table, this.groups.element)
        this.polling = new Polling({content, everyMs: LOOK_MS, read: nodes, fill: cluster => this.#fill(cluster),
            age: () => {
                for (const state of this.body.querySelectorAll(".state")) state.textContent = "not known"
                for (const choice of this.body.querySelectorAll("button")) choice.disabled = true
            }})
        this.element = element("section", {class: "nodes"},
            element("div", {}, element("h1", {}, "Nodes"), this.polling.problem, content))
    }

    show() {
        document.title = "Nodes · PhantomDB"
        this.polling.look()
    }

    leave() { this.polling.end() }

    /** Writes only a change, because screen readers announce each write. */
    #say(text, isBad) {
        if (this.verdict.textContent !== text) this.verdict.textContent = text
        this.verdict.classList.toggle("bad", isBad)
    }

    #fill(cluster) {
        this.table.hidden = !cluster.nodes.length
        this.groups.fill(cluster)
        if (!cluster.nodes.length) {
            this.#say("This server stands alone. phantomdb serve NEW-FOLDER --join HOST:PORT, with its --node-port, "
                + "makes another one that follows it.", false)
            return
        }
        this.#say(...verdict(cluster))
        const state = JSON.stringify(cluster.nodes.map(node => [node.node, node.address, node.role]))
        if (state !== this.state) {                          // else a button would lose the focus
            this.state = state
            this.body.replaceChildren(...cluster.nodes.map(node => this.#row(node)))
        }
        cluster.nodes.forEach((node, index) => {
            const row = this.body.children[index]
            row.classList.toggle("lost", !node.is_alive || Boolean(node.problem))
            row.querySelector(".state").textContent = answers(node)
            row.querySelector(".lag").textContent = behind(node)
            row.querySelector(".compared").textContent = data(node)
            for (const choice of row.querySelectorAll("button")) {
                choice.disabled = !node.is_alive || node.problem === "differs" || cluster.survives === null
            }
        })
    }

    #row(node) {
        const cell = (label, child) => element("td", {"data-label": label}, child)
        return element("tr", {class: node.role === "leader" ? "leader" : null},
            cell("Node", element("span", {}, String(node.node))),
            cell("Address", element("span", {class: "address"}, node.address ?? "?")),
            cell("Role", element("span", {}, element("span", {class: "role"}, node.role))),
            cell("Answers", element("span", {class: "state"})), cell("Behind", element("span", {class: "lag"})),
            cell("Data", element("span", {class: "compared"})),
            element("td", {}, node.role === "voter" && button("Let it lead", () => this.#handOver(node.node),
                {"aria-label": `Let node ${node.node} lead`})))
    }

    async #handOver(node) {
        try {
            const {leader} = await request("POST", "/cluster/transfer", {node})
            announce(`Node ${leader} leads.`)
        } catch (error) {
            announce(error.message, true)
        }
        await this.polling.look()
    }
}
