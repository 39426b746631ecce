// Plain tables under a title, for pages that describe something.

import {element} from "./dom.js"

/** A head that only screen readers need. */
export const unseen = text => element("span", {class: "unseen"}, text)

/** Nothing if there are no `lines`, unless `empty` says what that means. `tools` stand beside the title. */
export function titledTable(title, heads, lines, empty, ...tools) {
    const heading = element("div", {class: "heading"}, element("h2", {}, title), tools)
    if (!lines.length) return empty ? [heading, element("p", {class: "aside"}, empty)] : []
    return [heading, element("table", {},
        element("thead", {}, element("tr", {}, heads.map(head => element("th", {scope: "col"}, head)))),
        element("tbody", {}, lines.map(line => element("tr", {}, line.map(cell => element("td", {}, cell ?? ""))))))]
}
