// Rows as a table one can walk through with the arrow keys. Enter opens a cell: to read all of it, or to change it.
//
//     columns   {name, type, isKey?, readOnly?, target?,        target(value): an address the value leads to
//                hasNear?, isComputed?}                         isComputed: rows are not sorted or filtered by it
//     rows      arrays of values, each with a `key` if it has one  readOnly: why its cells cannot be changed
//
// Rows are rendered as they come into view. The first rows decide the column widths, so nothing shifts later.

import {Columns} from "./columns.js"
import {announce, button, element} from "./dom.js"
import {Json, indented, isNumeric, isText, isVector, lineOf, textOf, withLineEnds} from "./values.js"

const BATCH = 200                    // rows rendered at a time

export class Grid {
    /** The callbacks: save(row, column, text or null) returns the new row; open(row) shows a whole row; sort(column)
     * follows a click on a header; menu(column, button) opens a column's menu; only(column, value) filters by a value;
     * near(row, column) shows the nearest rows; resized(column, characters). An error of save() may carry the current
     * `row`. */
    constructor(label, {save, open, sort, menu, only, near, resized, showsTypes} = {}) {
        Object.assign(this, {save, open, sort, menu, only, near, showsTypes})
        this.body = element("tbody")
        this.head = element("thead")
        this.table = element("table", {role: "grid", "aria-label": label})
        this.element = element("div", {class: "grid", onkeydown: event => this.#key(event),
            onscroll: () => this.#fill(), ondblclick: event => this.#edit(event.target.closest("td"))}, this.table)
        this.layout = new Columns(this.table, this.element, resized)
        this.table.append(this.head, this.body)
        this.body.addEventListener("focusin", event => this.#focused(event.target.closest("td, th")))
        this.body.addEventListener("mousedown", event => event.target.closest("td, th")?.focus())
    }

    /** `more()` is called when the last row comes into view: it appends to `rows` and returns whether there were
     * any. */
    show(columns, rows, {first = 1, sorted, more, widths} = {}) {
        Object.assign(this, {columns, rows, first, more})
        this.#close()
        const chosen = [...this.head.querySelectorAll("th")].indexOf(document.activeElement?.closest?.("thead th"))
        this.layout.show(columns, rows, first, {widths, showsTypes: this.showsTypes,
            more: (this.sort ? 2 : 0) + (this.menu ? 3 : 0)})
        this.head.replaceChildren(element("tr", {}, element("th", {class: "number", scope: "col"},
            element("span", {class: "unseen"}, "Row")), columns.map((column, at) => this.#header(column, at, sorted))))
        this.head.querySelector("button")?.setAttribute("tabindex", 0)
        if (chosen > 0) this.head.querySelectorAll("th")[chosen]?.querySelector("button")?.focus()
        this.table.setAttribute("aria-rowcount", rows.length + 1)
        this.body.replaceChildren()
        this.element.scrollTop = 0
        this.#fill()
        const cell = this.body.querySelector("td")
        if (cell) cell.tabIndex = 0
    }

    /** New values of the row with this key, wherever it is now. */
    #change(key, row) {
        const number = this.rows.findIndex(one => one.key === key)
        if (number < 0) return
        this.rows[number] = row
        const line = this.body.children[number]
        if (!line) return
        const focused = [...line.children].indexOf(document.activeElement)
        const fresh = this.#row(row, number)
        fresh.classList.add("changed")
        line.replaceWith(fresh)
        if (focused >= 0) fresh.children[focused].focus({preventScroll: true})
    }

    /** Replaces the rows with their current state. Changed rows are marked; scroll position and focus are kept. */
    renew(rows) {
        const known = new Set(this.rows.map(row => JSON.stringify(row)))
        const before = this.rows.slice(), there = this.body.children.length
        const cell = this.body.querySelector('[tabindex="0"]')
        const [line, at] = cell ? [[...this.body.children].indexOf(cell.parentElement), [...cell.parentElement.children]
            .indexOf(cell)] : [0, 1]
        const hadFocus = cell === document.activeElement
        this.rows.splice(0, this.rows.length, ...rows)
        rows.slice(0, Math.max(there, BATCH)).forEach((row, number) => {
            const text = JSON.stringify(row), old = this.body.children[number]
            if (old && text === JSON.stringify(before[number])) return
            const fresh = this.#row(row, number)
            if (!known.has(text)) fresh.classList.add("changed")
            if (old) old.replaceWith(fresh)
            else this.body.append(fresh)
        })
        while (this.body.children.length > rows.length) this.body.lastChild.remove()
        const next = this.body.children[Math.min(line, rows.length - 1)]?.children[at]
        if (!next) return
        this.#focused(next)
        next.tabIndex = 0
        if (hadFocus) next.focus({preventScroll: true})
    }

    get isBusy() { return Boolean(this.opened) }

    #header(column, at, sorted) {
        const direction = sorted?.name === column.name ? (sorted.isDescending ? "descending" : "ascending") : undefined
        const name = [element("span", {class: "name"}, column.name),
            column.isKey && element("span", {class: "key", title: "Key"}, "key")]
        return element("th", {scope: "col", title: `${column.name} ${column.type ?? ""}`.trim(), "aria-sort": direction,
            class: `column-${at} ${isNumeric(column.type) ? "numeric" : ""}`}, element("div", {},
            this.sort && !column.isComputed
                ? element("button", {type: "button", tabindex: -1, "data-repeats": true,
                    onclick: () => this.sort(column)}, name)
                : element("span", {class: "title"}, name),
            this.menu && !column.isComputed && button("▾", event => this.menu(column, event.currentTarget), {
                class: "more", tabindex: -1, "aria-haspopup": "menu",
                "aria-label": `${column.name}: filter, hide, width`}), this.layout.edge(at)),
        this.showsTypes && element("small", {}, column.type))
    }

    /** Enough rows for what is in view, and some more. */
    async #fill() {
        const {scrollTop, clientHeight, scrollHeight} = this.element
        const there = this.body.children.length
        if (there && scrollTop + 3 * clientHeight < scrollHeight) return
        const next = this.rows.slice(there, there + BATCH)
        this.body.append(...next.map((row, at) => this.#row(row, there + at)))
        if (next.length || !this.more) return
        const {more} = this
        this.more = null                                       // one request at a time
        try {
            if (!await more()) return
        } catch (error) {
            announce(error.message, true)
            return
        }
        this.more = more
        this.table.setAttribute("aria-rowcount", this.rows.length + 1)
        this.#fill()
    }

    #row(row, number) {
        const label = this.first + number
        return element("tr", {"aria-rowindex": number + 2}, element("th", {scope: "row", class: "number", tabindex: -1},
            this.open ? button(label, () => this.#open(number), {tabindex: -1, title: "The whole row",
                "aria-label": `Row ${label}: show all of it`}) : label), this.columns.map((column, at) => {
            const value = row[at]
            const address = value != null && column.target?.(value)
            const text = lineOf(value, column.type)
            const isNumber = isNumeric(column.type) || typeof value === "number" || value instanceof Number
                || value instanceof Json && /^(-?\d|\{"\$number)/.test(value.text)
            const isObject = value instanceof Json ? /^[[{]/.test(value.text)
                : value !== null && (typeof value === "object" || /^jsonb?$|\[\]$/.test(column.type))
            const kinds = [`column-${at}`, isNumber && "numeric", value === null && "null",
                isObject && !isNumber && "object"]
            return element("td", {tabindex: -1, class: kinds.filter(Boolean).join(" ")},
                address ? element("a", {href: address, tabindex: -1}, text) : text)
        }))
    }

    // ---------------------------------------------------------------- the keyboard

    #focused(cell) {
        if (!cell || cell.tabIndex === 0) return
        this.body.querySelectorAll('[tabindex="0"]').forEach(other => { other.tabIndex = -1 })
        cell.tabIndex = 0
    }

    /** In the head: arrows walk, ↓ goes to the rows, Shift-arrows change the width, Alt-↓ opens the menu. */
    #headKey(event, cell) {
        const cells = [...cell.parentElement.children], at = cells.indexOf(cell)
        const step = {ArrowRight: 1, ArrowLeft: -1}[event.key]
        if (step && event.shiftKey) this.layout.widen(at - 1, 2 * step)
        else if (step) cells[at + step]?.querySelector("button")?.focus()
        else if (event.key === "ArrowDown" && event.altKey) cell.querySelector(".more")?.click()
        else if (event.key === "ArrowDown") this.body.firstElementChild?.children[at].focus()
        else return
        event.preventDefault()
    }

    #key(event) {
        const head = event.target.closest("thead th")
        if (head) return this.#headKey(event, head)
        const cell = event.target.closest("tbody td, tbody th")
        if (!cell || event.target !== cell && event.target.tagName !== "A" && event.target.tagName !== "BUTTON") return
        const line = cell.parentElement, at = [...line.children].indexOf(cell)
        const lines = this.body.children, number = [...lines].indexOf(line)
        const page = Math.max(1, Math.floor(this.element.clientHeight / line.offsetHeight) - 2)
        const jumps = event.ctrlKey || event.metaKey
        const [row, column] = {
            ArrowDown: [number + 1, at], ArrowUp: [number - 1, at],
            ArrowRight: [number, at + 1], ArrowLeft: [number, at - 1],
            PageDown: [number + page, at], PageUp: [number - page, at],
            Home: [jumps ? 0 : number, 1], End: [jumps ? lines.length - 1 : number, this.columns.length],
        }[event.key] ?? []
        if (row === -1 && event.key === "ArrowUp" && this.sort) {
            event.preventDefault()
            this.head.querySelectorAll("th")[at].querySelector("button")?.focus()
        } else if (row !== undefined) {
            event.preventDefault()
            const next = lines[Math.min(Math.max(row, 0), lines.length - 1)]
            next.children[Math.min(Math.max(column, 0), this.columns.length)].focus()
            this.#fill()
        } else if (event.key === "Enter" || event.key === "F2") {
            event.preventDefault()
            if (at === 0) this.#open(number)
            else if (event.key === "Enter" && cell.querySelector("a") && jumps) cell.querySelector("a").click()
            else this.#edit(cell)
        } else if (event.key === "c" && jumps && !getSelection().toString() && at > 0) {
            navigator.clipboard?.writeText(textOf(this.rows[number][at - 1]))
            announce("Copied")
        }
    }

    // ---------------------------------------------------------------- one cell, opened

    #close() {
        this.opened?.remove()
        this.opened = null
    }

    #open(number) {
        this.#close()
        this.open?.(this.rows[number])
    }

    /** The edit is for the row that was opened, whatever stands at its place when it is saved. */
    #edit(cell) {
        if (!cell || cell.tagName !== "TD") return
        this.#close()
        const number = [...this.body.children].indexOf(cell.parentElement)
        const at = [...cell.parentElement.children].indexOf(cell) - 1
        let row = this.rows[number]
        const column = this.columns[at], value = row[at] ?? null
        const isEditable = Boolean(this.save) && !column.readOnly
        const written = content => content === null ? "" : this.save && column.type === "jsonb"
            ? indented(content.text ?? content) : textOf(content, isVector(column.type) ? 0 : 2)
        const text = element("textarea", {spellcheck: "false",
            "aria-label": `${column.name}, row ${this.first + number}`, readonly: !isEditable,
            placeholder: value === null && (row[at] === null ? "null" : "missing")})
        text.value = written(value)
        const leave = () => {
            if (this.opened !== opened) return
            this.#close()
            this.body.children[number]?.children[at + 1]?.focus()
        }
        const store = async input => {
            // An empty field stands for null, too. Only in a column of texts can it mean another value.
            const isEmptyText = input === "" && row[at] === null && isText(column.type)
            if (input === null ? row[at] === null : input === written(row[at] ?? null) && !isEmptyText) return leave()
            problem.textContent = ""
            text.readOnly = true
            try {
                const saved = await this.save(row, column, input)
                leave()
                this.#change(row.key, saved)
            } catch (error) {
                if (error.row) this.#change(row.key, row = error.row)          // somebody else was faster
                if (this.opened !== opened) return announce(error.message, true)
                text.readOnly = false
                text.focus()
                problem.textContent = error.message
            }
        }
        const problem = element("p", {role: "alert"})
        const save = isEditable && button("Save", () => store(withLineEnds(text.value, written(value))),
            {class: "main", title: "Enter; Shift-Enter for a new line"})
        const opened = this.opened = element("div", {class: "opened", onkeydown: event => {
            event.stopPropagation()
            if (event.key === "Escape") leave()
            else if (event.key === "Enter" && !event.shiftKey && !event.isComposing && save && event.target === text) {
                event.preventDefault()
                if (!event.repeat) save.click()      // the key that has opened the cell, or has met a conflict
            }
        }}, text, problem, column.readOnly && element("small", {}, column.readOnly), element("div", {class: "row"},
            save, isEditable && column.isNullable && button("Set to null", () => store(null)),
            button(isEditable ? "Cancel" : "Close", leave, {title: "Esc"}),
            column.hasNear && value !== null
                ? button("Nearest rows", () => { this.#close(); this.near(row, column) })
                : this.only && !column.isComputed && button("Only these",
                    () => { this.#close(); this.only(column, value) }, {title: "Only rows with this value"})))
        const box = cell.getBoundingClientRect(), frame = this.element.getBoundingClientRect()
        this.element.append(this.opened)
        const left = Math.min(box.left, frame.right - this.opened.offsetWidth - 20)
        const top = Math.min(box.top, frame.bottom - this.opened.offsetHeight - 20)
        this.opened.style.left = `${Math.max(left - frame.left, 0) + this.element.scrollLeft}px`
        this.opened.style.top = `${Math.max(top - frame.top, 0) + this.element.scrollTop}px`
        text.focus()
        if (isEditable) text.select()
    }
}
