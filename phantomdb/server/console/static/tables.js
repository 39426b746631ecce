// Plain tables under a title, for pages that describe something.

import {element} from "./dom.js"

/** Nothing if there are no `lines`, unless `empty` says what that means. */
export function titledTable(title, heads, lines, empty) {
    if (!lines.length) return empty ? [element("h2", {}, title), element("p", {class: "aside"}, empty)] : []
    return [element("h2", {}, title), element("table", {},
        element("thead", {}, element("tr", {}, heads.map(head => element("th", {scope: "col"}, head)))),
        element("tbody", {}, lines.map(line => element("tr", {}, line.map(cell => element("td", {}, cell ?? ""))))))]
}
