// All that a role can reach, and what of that this server offers to users: GET /access.
//
//     #/server/access/ROLE

import {request} from "./api.js"
import {element} from "./dom.js"
import {titledTable} from "./tables.js"

const GROUPS = {
    "Tables, collections and views": ["table", "collection", "view", "materialized view"],
    "Functions": ["function", "procedure"],
    "Sequences": ["sequence"],
    "Databases and schemas": ["database", "schema"],
}
const line = (...parts) => element("div", {}, ...parts)
const quiet = text => element("span", {class: "aside"}, text)
const marked = text => element("b", {class: "waits"}, text)

export const accessAddress = role => `#/server/access/${encodeURIComponent(role)}`

/** The parts of the page. Without a role it shows the first one. */
export async function access(role) {
    const report = await request("GET", role ? `/access?role=${encodeURIComponent(role)}` : "/access")
    const [reach] = report.reaches
    if (!reach) return [element("p", {class: "aside"}, "There is no role yet. CREATE ROLE makes one.")]
    const roles = [...new Set([...report.roles, reach.role])]
    const facts = [
        reach.inherits.length && `Inherits from ${reach.inherits.join(", ")}.`,
        reach.may_set.length && `May SET ROLE ${reach.may_set.join(", ")}.`,
        reach.may_read_past && "May read the past.", report.users]
    return [
        element("p", {class: "chooser"}, element("label", {for: "reached-by"}, "Role"),
            element("select", {id: "reached-by", onchange: ({target}) => location.assign(accessAddress(target.value))},
                roles.map(name => element("option", {value: name, selected: name === reach.role}, name)))),
        element("p", {class: "aside"}, facts.filter(Boolean).join(" ")),
        element("div", {class: "reach"}, Object.entries(GROUPS).map(([title, kinds]) => titledTable(title,
            ["Name", "May", "Rules", "Users get"],
            reach.objects.filter(one => kinds.includes(one.kind)).map(one => [
                [line(one.name), quiet(one.database === "main" ? one.kind : `${one.kind} in ${one.database}`)],
                [privileges(one, reach.role), one.kind !== "collection" && one.columns.length > 0
                    && line(quiet("reads "), one.columns.join(", "))],
                rules(one), one.routes.map(route => line(route))]), "None.")))]
}

/** A line for the privileges that come by the same roles. */
function privileges(reached, role) {
    const byRoles = new Map()
    for (const {name, columns, through} of reached.privileges) {
        const roles = through.map(one => one === "public" ? "PUBLIC" : one).join(", ")
        const text = name.toUpperCase() + (columns ? ` (${columns.join(", ")})` : "")
        byRoles.set(roles, [...byRoles.get(roles) ?? [], text])
    }
    return [...byRoles].map(([roles, names]) => line(names.join(", "), roles !== role && quiet(` through ${roles}`)))
}

function rules({kind, is_definer: isDefiner, refusal, policies, definers}) {
    const hasRows = kind === "table" || kind === "collection"
    return [
        isDefiner && line(marked(kind === "view" ? "works with its owner's rights" : "SECURITY DEFINER")),
        refusal && line(`SELECT fails: ${refusal}`),
        hasRows && !policies && line("all rows"),
        policies?.length === 0 && line("no rows: no policy is for this role"),
        (policies ?? []).map(({name, command, is_restrictive: isRestrictive, using, check}) => line(
            quiet(`${isRestrictive ? "restrictive " : ""}policy ${name} `), `FOR ${command.toUpperCase()}`,
            using && ` USING (${using})`, check && ` WITH CHECK (${check})`)),
        definers.map(name => line(`a trigger runs ${name} with `, marked("SECURITY DEFINER")))]
}
