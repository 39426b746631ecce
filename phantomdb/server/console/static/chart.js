// Rows as a chart. The column types decide its kind, which the user can change.
//
//     a time column: lines over time          a text column: a bar for each row          otherwise: points

import uPlot from "./vendor/uPlot.js"
import {element} from "./dom.js"
import {isMoment, isNumeric, lineOf} from "./values.js"

const ROWS_MAX = 10_000, BARS_MAX = 60, SERIES_MAX = 6
const STEPS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000]     // steps between labelled bars
const KINDS = {bars: "Bars", lines: "Lines", points: "Points"}

const numberOf = value => value === null || value === undefined || value === "" ? null
    : Number.isFinite(Number(value)) ? Number(value) : null

export const chartable = (columns, rows) => rows.length > 1 && numbers(columns).length > 0

const numbers = columns => columns.filter(column => isNumeric(column.type))

/** The chart that fits best: {kind, x, y}, where x is a column and y a list of them. */
export function proposal(columns, rows) {
    const measures = numbers(columns)
    const moment = columns.find(column => isMoment(column.type))
    const word = columns.find(column => !isNumeric(column.type) && !isMoment(column.type))
    const without = x => measures.filter(column => column !== x)
    if (moment) return {kind: "lines", x: moment, y: measures}
    if (word && rows.length <= BARS_MAX) return {kind: "bars", x: word, y: measures.slice(0, 1)}
    if (measures.length === 1) return {kind: rows.length <= BARS_MAX ? "bars" : "lines", x: null, y: measures}
    // A few rising integers, such as years, suggest a count for each.
    const [x] = measures, positions = rows.map(row => numberOf(row[columns.indexOf(x)]))
    const rises = positions.every((position, at) =>
        Number.isInteger(position) && (at === 0 || position > positions[at - 1]))
    if (rises && rows.length <= BARS_MAX) return {kind: "bars", x, y: without(x).slice(0, 1)}
    return {kind: rises ? "lines" : "points", x, y: without(x).slice(0, rises ? SERIES_MAX : 1)}
}

const ALL = "*"                      // all numeric columns

/** `view` is the earlier choice {kind, across, up}, used where it fits; `choose` is called with each new choice. */
export function chart(columns, rows, view, choose) {
    const measures = numbers(columns), proposed = proposal(columns, rows)
    const named = (name, some) => some.find(column => column.name === name)
    const chosen = {kind: view.kind in KINDS ? view.kind : proposed.kind,
        x: view.across === "" ? null : named(view.across, columns) ?? proposed.x}
    const others = measures.filter(column => column !== chosen.x), up = named(view.up, measures)
    chosen.y = view.up === ALL && others.length ? others : up ? [up] : proposed.y
    const host = element("div", {class: "plot"})
    const choice = (label, options, value, change) => {
        const select = element("select", {"aria-label": label, onchange: () => {
                change(select.value)
                draw()
                choose({kind: chosen.kind, across: chosen.x?.name ?? "",
                    up: chosen.y.length > 1 ? ALL : chosen.y[0].name})
            }},
            options.map(([key, text]) => element("option", {value: key, selected: key === value}, text)))
        return element("label", {}, element("span", {}, label), select)
    }
    const at = column => String(columns.indexOf(column))
    const controls = element("div", {class: "choices"},
        choice("Kind", Object.entries(KINDS), chosen.kind, kind => { chosen.kind = kind }),
        choice("Across", [["-1", "row"], ...columns.map(column => [at(column), column.name])], at(chosen.x),
            value => { chosen.x = columns[value] ?? null }),
        choice("Up", [...measures.map(column => [at(column), column.name]),
            ...measures.length > 1 ? [["all", "all numbers"]] : []], chosen.y.length > 1 ? "all" : at(chosen.y[0]),
            value => {
                chosen.y = value === "all" ? measures.filter(column => column !== chosen.x) : [columns[value]]
            }))
    let plot
    const draw = () => {
        plot?.destroy()
        plot = drawn(host, columns, rows.slice(0, ROWS_MAX), chosen)
    }
    const sized = new ResizeObserver(() => {
        if (!host.isConnected) return
        if (!plot) draw()
        else plot.setSize(sizeOf(host))
    })
    sized.observe(host)
    const repaint = () => host.isConnected ? draw() : removeEventListener("themechange", repaint)
    addEventListener("themechange", repaint)
    return element("figure", {class: "chart"}, controls, host)
}

const LEGEND_HEIGHT = 34
const sizeOf = host => ({width: host.clientWidth, height: Math.max(host.clientHeight - LEGEND_HEIGHT, 120)})

/** A canvas cannot use CSS variables, so a probe element resolves the colour. */
function colourOf(host, name) {
    const probe = host.appendChild(element("i"))
    probe.style.color = `var(${name})`
    const {color} = getComputedStyle(probe)
    probe.remove()
    return color
}

function drawn(host, columns, rows, {kind, x, y}) {
    const colour = name => colourOf(host, name)
    const series = y.slice(0, SERIES_MAX), from = columns.indexOf(x)
    const isTime = isMoment(x?.type)
    // Text values and bars are evenly spaced; numbers and times go on a scale.
    const isPlaced = kind !== "bars" && x && (isTime || isNumeric(x.type))
    const points = rows.map((row, at) => ({row, position: isPlaced ? positionOf(row[from], isTime) : at}))
        .filter(({position}) => position !== null).sort((a, b) => a.position - b.position)
    const lines = points.map(({row, position}) =>
        [position, ...series.map(column => numberOf(row[columns.indexOf(column)]))])
    const label = at => points[at] ? (x ? lineOf(points[at].row[from], x.type) : String(at + 1)) : ""
    const shortened = at => { const text = label(at); return text.length > 14 ? `${text.slice(0, 13)}…` : text }

    const font = `12px ${getComputedStyle(host).fontFamily}`
    const axis = {stroke: colour("--quiet"), grid: {stroke: colour("--line"), width: 1}, ticks: {show: false}, font}
    const options = {
        ...sizeOf(host),
        padding: [null, isTime ? 40 : null, null, null],       // for half of the last date
        scales: {x: {time: isPlaced && isTime, range: isPlaced ? undefined : [-0.6, rows.length - 0.4]},
            y: {range: kind === "bars" ? fromZero : undefined}},
        axes: [{...axis, grid: {show: false}, ...isPlaced ? isTime && {space: 90, values: timeLabels} : {space: 90, incrs: STEPS,
            values: (_plot, positions) => positions.map(shortened)}}, {...axis, size: 64}],
        tzDate: seconds => uPlot.tzDate(new Date(seconds * 1000), "UTC"),
        series: [{label: x?.name ?? "row", value: (_plot, _position, _series, at) => at === null ? "–" : label(at)},
            ...series.map((column, at) => look(kind, column.name, colour(`--series-${at + 1}`), at, series.length))],
        cursor: {points: {show: kind !== "bars"}, drag: {x: false, y: false}},
    }
    // uPlot wants the data by column.
    const plot = new uPlot(options, options.series.map((_one, at) => lines.map(line => line[at])), host)
    plot.root.setAttribute("role", "img")
    plot.root.setAttribute("aria-label", spoken(kind, x, series, lines))
    return plot
}

const ROUND_ENDS = ["-01-01T00:00:00.000Z", "-01T00:00:00.000Z", "T00:00:00.000Z", ":00.000Z", ".000Z", "Z"]

/** uPlot's own labels pass through the browser's zone, which lacks an hour each spring. */
function timeLabels(_plot, positions) {
    const texts = positions.map(seconds => new Date(Math.round(seconds * 1000)).toISOString())
    const end = ROUND_ENDS.find(one => texts.every(text => text.endsWith(one)))
    return texts.map(text => text.slice(0, -end.length).replace("T", "\n"))
}

/** The axis includes zero, so that a bar's length is its value. */
function fromZero(_plot, least, most) {
    const room = 0.05 * (Math.max(most, 0) - Math.min(least, 0)) || 1
    return [least < 0 ? least - room : 0, most > 0 ? most + room : 0]
}

function look(kind, label, colour, at, of) {
    if (kind === "lines") return {label, stroke: colour, width: 2, spanGaps: true}
    if (kind === "points") {
        const fill = colour.replace("rgb(", "rgba(").replace(")", ", 0.4)")
        return {label, stroke: colour, fill, paths: () => null, points: {show: true, size: 7, width: 1}}
    }
    const width = 0.72 / of
    const paths = uPlot.paths.bars({radius: 0.08, disp: {
        x0: {unit: 1, values: plot => plot.data[0].map(position => position - 0.36 + at * width)},
        size: {unit: 1, values: () => [width]},
    }})
    return {label, stroke: colour, fill: colour, width: 0, points: {show: false}, paths}
}

const positionOf = (value, isTime) => {
    if (!isTime) return numberOf(value)
    // The axis is in UTC, and shows the times as the table does, whatever the zones of the browser and of the value.
    const moment = Date.parse(String(value).replace(/(T[\d:.]+)$/, "$1Z"))
    return Number.isNaN(moment) ? null : moment / 1000
}

/** A summary of the chart for screen readers; the table has every value. */
function spoken(kind, x, series, lines) {
    const ranges = series.map((column, at) => {
        const values = lines.map(line => line[at + 1]).filter(value => value !== null)
        const [low, high] = values.reduce(([low, high], value) => [Math.min(low, value), Math.max(high, value)],
            [Infinity, -Infinity])
        return `${column.name} from ${low} to ${high}`
    })
    return `${KINDS[kind]} by ${x?.name ?? "row"}, ${lines.length} places: ${ranges.join(", ")}`
}
