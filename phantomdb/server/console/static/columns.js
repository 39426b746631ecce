// The columns of a grid: their widths, and which of them stay in view when it scrolls.
//
// Key columns come first and stay in view. They take less than half of the window, so that others are visible too.

import {element} from "./dom.js"
import {lineOf} from "./values.js"

const MEASURED = 60                  // rows that decide the width of a column
const WIDTH_MIN = 6, WIDTH_MAX = 38  // of a column as it is first shown, in characters
const NARROWEST = 4
const STAYING = 0.45                 // the share of the window for columns that stay in view
const STAYING_MAX = 3                // as many as grid.css has rules for
const PADDING_PX = 26                // of a cell, with its line

export class Columns {
    /** `table` is laid out inside `frame`. `resized(column, characters)` is called when the user has set a width. */
    constructor(table, frame, resized) {
        Object.assign(this, {table, frame, resized})
        this.group = element("colgroup")
        table.append(this.group)
        new ResizeObserver(() => this.columns && this.#layOut()).observe(frame)
    }

    /** `widths` has those that the user has set, by name. */
    show(columns, rows, first, {widths = {}, more = 0, showsTypes} = {}) {
        Object.assign(this, {columns, showsTypes})
        this.widths = columns.map((column, at) =>
            Object.hasOwn(widths, column.name) ? widths[column.name] : this.#fitting(column, at, rows, more))
        this.number = Math.max(4, String(first + rows.length).length + 1)
        this.group.replaceChildren(element("col"), ...columns.map(() => element("col")))
        this.#layOut()
    }

    #fitting(column, at, rows, more) {
        let width = column.name.length + (column.isKey ? 3 : 0) + more
        if (this.showsTypes) width = Math.max(width, column.type?.length ?? 0)
        for (const row of rows.slice(0, MEASURED)) width = Math.max(width, lineOf(row[at], column.type).length)
        return Math.min(Math.max(width, WIDTH_MIN), WIDTH_MAX)
    }

    /** Sets the widths in pixels, and the offsets of the columns that stay in view. */
    #layOut() {
        const {group, table, frame} = this, letter = this.#letter()
        const pixels = [this.number, ...this.widths].map(width => Math.ceil(width * letter) + PADDING_PX)
        const room = frame.clientWidth * STAYING
        let left = pixels[0], staying = 0
        for (const column of this.columns.slice(0, STAYING_MAX)) {
            const at = staying + 1, fits = left + pixels[at] <= room
            if (!column.isKey || !fits && staying) break
            if (!fits) pixels[at] = Math.max(Math.floor(room - left), NARROWEST * letter + PADDING_PX)
            table.style.setProperty(`--left-${staying}`, `${left}px`)
            left += pixels[at]
            staying++
        }
        for (let at = staying; at < STAYING_MAX; at++) table.style.removeProperty(`--left-${at}`)
        table.dataset.staying = staying
        pixels.forEach((width, at) => { group.children[at].style.width = `${width}px` })
        table.style.width = `${pixels.reduce((sum, width) => sum + width, 0)}px`
    }

    #letter() {
        const ruler = element("span", {class: "ruler"}, "0".repeat(50))
        this.frame.append(ruler)
        const width = ruler.getBoundingClientRect().width / 50
        ruler.remove()
        return width || 7.8
    }

    widen(at, characters) {
        this.widths[at] = Math.max(NARROWEST, Math.round(this.widths[at] + characters))
        this.#layOut()
        this.resized?.(this.columns[at], this.widths[at])
    }

    /** The handle for resizing a column. */
    edge(at) {
        let from, width
        const set = event => {
            const dragged = width + (event.clientX - from) / this.#letter()
            this.widths[at] = Math.max(NARROWEST, Math.round(dragged))
            this.#layOut()
        }
        return element("span", {class: "edge", "aria-hidden": "true", onclick: event => event.stopPropagation(),
            onpointerdown: event => {
                event.preventDefault()
                event.target.setPointerCapture(event.pointerId)
                from = event.clientX
                width = this.widths[at]
            },
            onpointermove: event => { if (event.target.hasPointerCapture(event.pointerId)) set(event) },
            onpointerup: () => this.resized?.(this.columns[at], this.widths[at])})
    }
}
