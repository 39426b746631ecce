// The structure of a table: columns, indexes, references, checks, triggers, policies.

import {element} from "./dom.js"
import {titledTable as table} from "./tables.js"

export function structure({columns, primary_key: key, indexes, references, comment, checks, triggers, policies,
    row_security: hasRowSecurity}) {
    const rules = (title, list, empty) =>
        table(title, ["Name", "Definition"], list.map(rule => [rule.name, rule.definition]), empty)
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
            `${reference.target} (${reference.target_columns.join(", ")})`])),
        rules("Checks", checks), rules("Triggers", triggers),
        rules(hasRowSecurity ? "Policies" : "Policies, without effect: row security is off", policies,
            hasRowSecurity && "Row security is on, and there is no policy: roles that obey it see no rows."))
}
