// A popup menu: arrows move, Enter chooses, Esc closes it.

import {element} from "./dom.js"

/** A menu item. */
export const item = (label, run, {note, ...attributes} = {}) => element("button", {type: "button", role: "menuitem",
    tabindex: -1, onclick: event => {
        event.currentTarget.closest("[popover]").hidePopover()
        run()
    }, ...attributes}, element("span", {}, label), note !== undefined && element("span", {class: "note"}, note))

/** Opens a menu beside `anchor`, which gets the focus back when it closes. Nodes may be added to it later. */
export function menu(anchor, label, ...parts) {
    const popup = element("div", {popover: "auto", role: "menu", class: "menu", "aria-label": label, tabindex: -1,
        onkeydown: event => move(event, popup), ontoggle: event => {
            if (event.newState !== "closed") return
            if (popup.contains(document.activeElement) || document.activeElement === document.body) anchor.focus()
            popup.remove()
        }}, ...parts)
    document.getElementById("page").append(popup)
    popup.showPopover()
    const box = anchor.getBoundingClientRect()
    popup.style.left = `${Math.max(4, Math.min(box.left, innerWidth - popup.offsetWidth - 4))}px`
    const below = box.bottom + 2, above = box.top - popup.offsetHeight - 2
    popup.style.top = `${below + popup.offsetHeight > innerHeight && above > 0 ? above : below}px`
    ;(popup.querySelector("[role^=menuitem]") ?? popup).focus()
    return popup
}

function move(event, popup) {
    const items = [...popup.querySelectorAll("[role^=menuitem]:enabled")], at = items.indexOf(document.activeElement)
    const next = {ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: -1}[event.key]
    if (next === undefined || !items.length) return
    event.preventDefault()
    event.stopPropagation()
    items.at(next % items.length).focus()
}
