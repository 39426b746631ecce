// Elements made from values. Text becomes text nodes, never markup, because names and values come from the database;
// the pages' Content-Security-Policy (trusted types) forbids every other way.

export function element(tag, attributes = {}, ...children) {
    const node = document.createElement(tag)
    for (const [name, value] of Object.entries(attributes)) {
        if (name === "onclick" || name === "onsubmit") node.addEventListener(name.slice(2), oneAtATime(node, value))
        else if (name.startsWith("on")) node.addEventListener(name.slice(2), value)
        else if (value === true) node.setAttribute(name, "")
        else if (value !== false && value != null) node.setAttribute(name, value)
    }
    node.append(...children.flat(Infinity).filter(child => child != null && child !== false))
    return node
}

export const button = (label, onclick, attributes = {}) =>
    element("button", {type: "button", onclick, ...attributes}, label)

/** Mutual exclusion for a button or a form: while the promise of its handler is pending, it takes no other press.
 * It is marked and not disabled, since a disabled button would lose the focus. */
export function oneAtATime(node, handle) {
    let isBusy = false
    const mark = state => {
        isBusy = state
        const buttons = node.matches("form") ? node.querySelectorAll("button:not([type=button])") : [node]
        for (const one of buttons) one.ariaDisabled = state ? "true" : null
    }
    return event => {
        if (isBusy) return event.preventDefault()
        const work = handle(event)
        if (!(work instanceof Promise)) return
        mark(true)
        work.finally(() => mark(false))
    }
}

// A quick request is over before the second half of a double click, which would send it again, or press whatever has
// appeared there, such as a confirmation. So a double click on a button is one click, unless the button has
// `data-repeats`, and an Enter that is held down is one Enter, unless it types lines.
let isButtonPressed = false
const swallow = event => { event.preventDefault(); event.stopImmediatePropagation() }
for (const kind of ["mousedown", "click", "dblclick"]) {
    addEventListener(kind, event => {
        if (event.detail > 1 && isButtonPressed) swallow(event)
        else if (kind === "mousedown") isButtonPressed = Boolean(event.target.closest?.("button:not([data-repeats])"))
    }, true)
}
addEventListener("keydown", event => {
    if (!event.repeat || event.key !== "Enter") return
    const typesLines = event.composedPath()[0].closest?.("textarea, [contenteditable=true]")
    if (!typesLines || event.ctrlKey || event.metaKey) swallow(event)
}, true)

const notice = document.getElementById("notice")
let fading

/** Shows a notice at the edge of the page, which screen readers announce. */
export function announce(text, isError = false) {
    clearTimeout(fading)
    notice.textContent = text
    notice.className = isError ? "shown error" : "shown"
    fading = setTimeout(() => { notice.className = "" }, isError ? 10_000 : 3_000)
}

/** Tabs: `panels` are {name: {label, show}}, where show() gives the panel's element. One of them is shown. */
export class Tabs {
    constructor(label, panels, chosen) {
        this.panels = panels
        this.list = element("div", {role: "tablist", "aria-label": label, onkeydown: event => this.#move(event)})
        this.panel = element("div", {role: "tabpanel", class: "panel"})
        for (const [name, {label}] of Object.entries(panels)) {
            this.list.append(button(label, () => this.choose(name), {role: "tab", "data-name": name}))
        }
        this.choose(chosen ?? Object.keys(panels)[0])
    }

    choose(name) {
        this.chosen = name
        for (const tab of this.list.children) {
            const isChosen = tab.dataset.name === name
            tab.setAttribute("aria-selected", isChosen)
            tab.tabIndex = isChosen ? 0 : -1
            if (isChosen) this.panel.setAttribute("aria-label", tab.textContent)
        }
        this.panel.replaceChildren(this.panels[name].show())
    }

    #move(event) {
        const step = {ArrowRight: 1, ArrowLeft: -1}[event.key]
        if (!step) return
        const tabs = [...this.list.children]
        const next = tabs.at((tabs.indexOf(event.target) + step) % tabs.length)
        this.choose(next.dataset.name)
        next.focus()
    }
}

/** A modal dialog. It is removed when closed, and the focus returns to where it was. */
export function dialog(title, ...children) {
    const modal = element("dialog", {"aria-label": title, onclose: () => modal.remove()},
        element("div", {class: "head"}, element("h2", {}, title),
            button("Close", () => modal.close(), {class: "quiet", title: "Esc"})), ...children)
    document.body.append(modal)
    modal.showModal()
    return modal
}

/** Asks before an action that cannot be undone. The dialog stays until `act` is done, and shows what it throws. */
export function confirmed(question, effect, label, act) {
    const problem = element("p", {class: "problem", role: "alert"}), cancel = button("Cancel", () => modal.close())
    const modal = dialog(question, element("p", {class: "aside"}, effect), problem,
        element("div", {class: "bar choices"}, cancel, button(label, async () => {
            try {
                await act()
                modal.close()
            } catch (error) {
                if (modal.open) problem.textContent = error.message
                else announce(error.message, true)
            }
        }, {class: "main destructive"})))
    cancel.focus()
}

/** Settings stored in this browser. */
export const remembered = {
    get(name, otherwise) {
        try {
            return JSON.parse(localStorage.getItem(`phantomdb.${name}`)) ?? otherwise
        } catch {
            return otherwise
        }
    },
    set(name, value) {
        try {
            localStorage.setItem(`phantomdb.${name}`, JSON.stringify(value))
        } catch { /* storage is full or switched off: nothing is remembered */ }
    },
}
