// A plan as a picture: what EXPLAIN (ANALYZE, FORMAT JSON) gives, as a tree from the result down to the tables.
//
//     the colour of a node     its own share of the time, without that of its inputs
//     the width of a line      how many rows went up it

import {element} from "./dom.js"
import {textOf} from "./values.js"

const whole = new Intl.NumberFormat("en", {maximumFractionDigits: 0})
const KNOWN = new Set(["Node Type", "Plans", "Plan Rows", "Actual Rows", "Actual Loops", "Actual Total Time"])
const SHOWN = 3                      // further details of a node; the rest is in its tooltip

/** Figures of the whole query, in this order; zeros are left out. */
const FACTS = {"Execution Time": "run in", "Planning Time": "planned in", Executor: "by",
    "Blocks Read": "blocks read", "Bytes Read": "bytes read"}

export function planPicture({Plan: root, ...facts}) {
    const total = Number(root["Actual Total Time"] ?? 0)
    const tree = element("ul", {class: "plan", role: "tree", "aria-label": "Plan", onkeydown: move},
        node(root, total, 1))
    const first = tree.querySelector('[role="treeitem"]')
    first.tabIndex = 0
    queueMicrotask(() => first.firstChild.scrollIntoView({block: "nearest", inline: "center"}))
    return element("div", {class: "planned"}, element("dl", {}, Object.entries(FACTS).filter(([name]) => facts[name] > 0
        || typeof facts[name] === "string").map(([name, label]) => element("div", {}, element("dt", {}, label),
        element("dd", {}, / Time$/.test(name) ? milliseconds(Number(facts[name])) : textOf(facts[name]))))),
    element("div", {class: "scrolled"}, tree))
}

const milliseconds = value => `${value < 10 ? value.toFixed(2) : whole.format(value)} ms`

function node(plan, total, level) {
    const inputs = plan.Plans ?? []
    const time = plan["Actual Total Time"], rows = plan["Actual Rows"], guess = plan["Plan Rows"]
    const own = time === undefined ? undefined
        : Math.max(time - inputs.reduce((sum, input) => sum + Number(input["Actual Total Time"] ?? 0), 0), 0)
    const share = own !== undefined && total > 0 ? own / total : 0
    const isFarOff = rows !== undefined && guess !== undefined
        && Math.abs(Math.log10(Math.max(rows, 1) / Math.max(guess, 1))) > 1
    const loops = plan["Actual Loops"] > 1 && ` in ${whole.format(plan["Actual Loops"])} loops`
    const count = rows === undefined ? guess === undefined ? "" : `about ${whole.format(guess)} rows`
        : `${whole.format(rows)} ${Number(rows) === 1 ? "row" : "rows"}${loops || ""}`
    const more = Object.entries(plan).filter(([name]) => !KNOWN.has(name))
    const card = element("div", {class: "node", title: more.map(([name, value]) => `${name}: ${value}`).join("\n")},
        element("p", {class: "name"}, element("strong", {}, plan["Node Type"]),
            own !== undefined && element("span", {title: "Part of the whole time"}, `${Math.round(share * 100)} %`)),
        more.slice(0, SHOWN).map(([name, value]) => element("p", {}, element("span", {}, name), ` ${value}`)),
        element("p", {class: "rows"}, count, isFarOff && element("em",
            {title: "Wrong by more than ten times: ANALYZE may help"}, ` ${whole.format(guess)} expected`),
        own !== undefined && element("span", {}, milliseconds(own))))
    card.style.setProperty("--heat", `${Math.round(share * 100)}%`)
    const item = element("li", {role: "treeitem", tabindex: -1, "aria-level": level,
        "aria-expanded": inputs.length ? "true" : undefined},
        card, inputs.length > 0 && element("ul", {role: "group"}, inputs.map(input => node(input, total, level + 1))))
    item.style.setProperty("--flow", `${Math.min(1 + Math.log10(Math.max(rows ?? guess ?? 1, 1)) * 1.2, 9)}px`)
    return item
}

function move(event) {
    const item = event.target.closest('[role="treeitem"]')
    const next = {
        ArrowDown: () => item.querySelector('[role="treeitem"]'),
        ArrowUp: () => item.parentElement.closest('[role="treeitem"]'),
        ArrowRight: () => item.nextElementSibling,
        ArrowLeft: () => item.previousElementSibling,
    }[event.key]
    if (!next) return
    event.preventDefault()
    const target = next()
    if (!target) return
    item.tabIndex = -1
    target.tabIndex = 0
    target.focus()
}
