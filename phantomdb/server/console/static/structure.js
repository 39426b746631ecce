// The structure of a table: columns, indexes, references.

import {element} from "./dom.js"

export function structure({columns, primary_key: key, indexes, references, comment}) {
    const table = (title, heads, lines) => lines.length > 0 && [element("h2", {}, title), element("table", {},
        element("thead", {}, element("tr", {}, heads.map(head => element("th", {scope: "col"}, head)))),
        element("tbody", {}, lines.map(line => element("tr", {}, line.map(cell => element("td", {}, cell ?? ""))))))]
    return element("div", {class: "structure", tabindex: 0, role: "region", "aria-label": "Structure"},
        comment && element("p", {}, comment),
        table("Columns", ["Name", "Type", "Rules", "Default", "Comment"], columns.map(column => [
            column.name, column.type, [key.includes(column.name) && "key", column.nullable === false && "not null",
                column.identity && "identity"].filter(Boolean).join(", "),
            column.generated ? `= ${column.generated}` : column.default, column.comment])),
        table("Indexes", ["Name", "On", "Rules"], indexes.map(index => [index.name, index.parts.join(", "),
            [index.unique && "unique", index.state && index.state !== "public" && `being built: ${index.state}`]
                .filter(Boolean).join(", ")])),
        table("References", ["From", "To"], references.map(reference => [reference.columns.join(", "),
            `${reference.target} (${reference.target_columns.join(", ")})`])))
}
