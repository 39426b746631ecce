// Shows an answer as a table, a chart, a plan or JSON, whichever apply.

import {chart, chartable} from "./chart.js"
import {Tabs, announce, button, element} from "./dom.js"
import {exportButton} from "./export.js"
import {Grid} from "./grid.js"
import {planPicture} from "./plan.js"
import {forSpreadsheet, textOf} from "./values.js"

const whole = new Intl.NumberFormat("en")

/** `answer` is {columns, rows, more, count, timeMs, tag, note, document, plan, file}, each optional. `more` fetches
 * further rows, and is absent once there are none. `file` is the request for the whole result. `view` is {view: a
 * panel's name, and the choices of chart.js}; `choose` is called with the user's changes to it. */
export function showAnswer(answer, view, choose) {
    const {columns = [], rows = [], document: source, plan} = answer
    const facts = element("p", {class: "facts", role: "status"}, sentence(answer))
    const more = async () => {
        const page = await answer.more?.() ?? []
        rows.push(...page)
        facts.textContent = sentence(answer)
        return page.length > 0
    }
    const panels = {}
    if (plan) panels.plan = {label: "Plan", show: () => planPicture(plan)}
    else if (columns.length) {
        panels.table = {label: "Table", show: () => {
            const grid = new Grid("Result")
            queueMicrotask(() => grid.show(columns, rows, {more}))     // it measures itself when it is on the page
            return grid.element
        }}
        if (chartable(columns, rows)) panels.chart = {label: "Chart", show: () => chart(columns, rows, view, choose)}
    }
    if (source !== undefined) panels.json = {label: "JSON", show: () => json(source)}
    if (!Object.keys(panels).length) {
        panels.done = {label: "Done", show: () => element("p", {class: "empty"}, sentence(answer))}
    }
    const tabs = new Tabs("Result", panels, view.view in panels ? view.view : undefined)
    for (const kind of ["click", "keyup"]) tabs.list.addEventListener(kind, () => choose({view: tabs.chosen}))
    return element("section", {class: "answer", "aria-label": "Result"},
        element("div", {class: "bar"}, tabs.list, facts,
            columns.length > 0 && !plan && button("Copy", () => {
                navigator.clipboard?.writeText(tabbed(columns, rows))
                const start = answer.more ? "The first " : ""
                announce(`${start}${whole.format(rows.length)} rows are copied, for a spreadsheet.${
                    answer.more ? " Scroll down for more of them first, or export the table." : ""}`)
            }, {class: "quiet", title: "Copy the table"}),
            (columns.length > 0 || source !== undefined) && exportButton(() => ({name: "answer", ...answer.file
                || {columns, rows, more: answer.more && more, document: columns.length ? undefined : source}}))),
        tabs.panel)
}

/** Tabs between columns, as spreadsheets take it. */
const tabbed = (columns, rows) => [columns.map(({name}) => name), ...rows].map(row =>
    columns.map((_column, at) => cellOf(row[at])).join("\t")).join("\n")

const cellOf = value => value === null ? "" : forSpreadsheet(textOf(value).replace(/[\t\r\n]+/g, " "))

function sentence({columns, rows, more, count, timeMs, tag, note}) {
    const parts = []
    if (columns?.length) {
        const length = rows.length
        parts.push(`${more ? "the first " : ""}${whole.format(length)} ${length === 1 ? "row" : "rows"}`)
    } else if (tag) {
        parts.push(count > 0 && !/\d$/.test(tag) ? `${tag} ${whole.format(count)}` : tag)
    }
    if (note) parts.push(note)
    if (timeMs !== undefined) parts.push(`${timeMs < 10 ? timeMs.toFixed(1) : whole.format(Math.round(timeMs))} ms`)
    return parts.join(" · ")
}

const JSON_LENGTH_MAX = 2_000_000

function json(value) {
    const text = JSON.stringify(value, null, 2)
    return element("pre", {class: "json", tabindex: 0, "aria-label": "JSON"}, text.length <= JSON_LENGTH_MAX ? text
        : `${text.slice(0, JSON_LENGTH_MAX)}\n… ${whole.format(text.length - JSON_LENGTH_MAX)} more characters`)
}

/** Documents as rows: a column for each field, in order of appearance. The `known` columns come first. */
export function asRows(documents, known = []) {
    const types = new Map(known.map(column => [column.name, column.type]))
    const numbers = new Map()
    for (const source of documents) {
        for (const [name, value] of Object.entries(source)) {
            if (!types.has(name)) types.set(name, undefined)
            if (value === null) continue
            const isNumber = typeof value === "number" || value instanceof Number
            numbers.set(name, isNumber && numbers.get(name) !== false)
        }
    }
    const columns = [...types].map(([name, type]) =>
        ({name, type: type ?? (numbers.get(name) ? "numeric" : undefined)}))
    return {columns, rows: documents.map(source => columns.map(({name}) =>
        Object.hasOwn(source, name) ? source[name] : undefined))}
}
