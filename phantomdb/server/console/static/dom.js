// Elements made from values. Text becomes text nodes, never markup, because names and values come from the database;
// the pages' Content-Security-Policy (trusted types) forbids every other way.

export function element(tag, attributes = {}, ...children) {
    const node = document.createElement(tag)
    for (const [name, value] of Object.entries(attributes)) {
        if (name.startsWith("on")) node.addEventListener(name.slice(2), value)
        else if (value === true) node.setAttribute(name, "")
        else if (value !== false && value != null) node.setAttribute(name, value)
    }
    node.append(...children.flat(Infinity).filter(child => child != null && child !== false))
    return node
}

export const button = (label, onclick, attributes = {}) =>
    element("button", {type: "button", onclick, ...attributes}, label)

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
