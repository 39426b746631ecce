// The structure of a table: columns, indexes, references, checks, triggers, policies. altering/ changes it.

import {addColumn, dropColumn, editColumn} from "./altering/columns.js"
import {addIndex, dropIndex, renameIndex} from "./altering/indexes.js"
import {addKey, addReference, dropReference} from "./altering/keys.js"
import {addPolicy, dropPolicy, editPolicy, switchRowSecurity} from "./altering/policies.js"
import {button, element} from "./dom.js"
import {titledTable, unseen} from "./tables.js"

const listed = (...words) => words.filter(Boolean).join(", ")
const rules = (title, list) =>
    titledTable(title, ["Name", "Definition"], list.map(rule => [rule.name, rule.definition]))

/** `renew()` reads the catalog again, and shows the page anew. */
export function structure(catalog, relation, renew) {
    const {kind, columns, primary_key: key, indexes, references, comment, checks, triggers, policies} = relation
    const table = {catalog, relation, renew}, isSecured = relation.row_security
    const tool = (label, open) => button(label, () => open(table), {"aria-label": label})

    /** The buttons at the end of a line. `opens`: by their labels. */
    const actions = (what, item, opens) => element("span", {class: "actions"}, Object.entries(opens).map(
        ([label, open]) => button(label, () => open(table, item),
            {class: "quiet", "aria-label": `${label} ${what} ${item.name}`})))

    const columnHeads = ["Name", "Type", "Rules", "Default", "Comment"]
    const columnCells = column => [column.name, column.type,
        listed(key.includes(column.name) && "key", column.nullable === false && "not null",
            column.identity && "identity"), column.generated ? `= ${column.generated}` : column.default, column.comment]
    const indexCells = index => [index.name,
        index.parts.map((part, at) => index.descending?.includes(at) ? `${part} DESC` : part).join(", "),
        listed(index.method, index.unique && "unique", index.where && `where ${index.where}`,
            index.state && index.state !== "public" && `being built: ${index.state}`),
        actions("index", index, {Rename: renameIndex, Drop: dropIndex})]
    const referenceCells = ({columns: from, target, target_columns: to}) =>
        [from.join(", "), `${target} (${to.join(", ")})`]

    return element("div", {class: "structure", tabindex: 0, role: "region", "aria-label": "Structure"},
        comment && element("p", {}, comment),
        kind !== "table" ? titledTable("Columns", columnHeads, columns.map(columnCells))
            : titledTable("Columns", [...columnHeads, unseen("Change")], columns.map(column => [...columnCells(column),
                actions("column", column, {Edit: editColumn, Drop: dropColumn})]), "None.",
            tool("New column", addColumn), !key.length && tool("Add a key", addKey)),
        kind !== "view" && titledTable("Indexes", ["Name", "On", "Rules", unseen("Change")], indexes.map(indexCells),
            key.length ? "None besides the key." : "None.", tool("New index", addIndex)),
        kind !== "table" ? titledTable("References", ["From", "To"], references.map(referenceCells))
            : titledTable("References", ["From", "To", unseen("Change")], references.map(reference => [
                ...referenceCells(reference), actions("reference", reference, {Drop: dropReference})]), "None.",
            tool("New reference", addReference)),
        rules("Checks", checks), rules("Triggers", triggers),
        kind !== "view" && titledTable(
            isSecured || !policies.length ? "Policies" : "Policies, without effect: row security is off",
            ["Name", "Definition", unseen("Change")], policies.map(policy => [policy.name, policy.definition,
                actions("policy", policy, {Edit: editPolicy, Drop: dropPolicy})]),
            isSecured ? "Row security is on, and there is no policy: roles that obey it see no rows."
                : "None, and row security is off: a role with a grant gets all rows.",
            tool("New policy", addPolicy), tool(`Switch row security ${isSecured ? "off" : "on"}`, switchRowSecurity)))
}
