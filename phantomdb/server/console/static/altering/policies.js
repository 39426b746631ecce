// Creates, changes and drops policies, and switches row security on and off.

import {runSql} from "../api.js"
import {quoted, sqlName} from "../catalog.js"
import {announce, element} from "../dom.js"
import {change, checkbox, choice, drop, field, group, hint, textBox, ticked} from "./form.js"
import {enclosed, needed} from "./sql.js"

const COMMANDS = [["all", "All commands"], ...["select", "insert", "update", "delete"].map(name =>
    [name, name.toUpperCase()])]
const KINDS = [["permissive", "Permissive: adds rows to those of other policies"],
    ["restrictive", "Restrictive: must hold besides the others"]]
const EVERYBODY = "public"
const EXAMPLE = "owner = current_setting('request.jwt.claims', true)::jsonb ->> 'sub'"
const NEXT_LINE = "\n    "

const secured = (relation, isOn) => `ALTER TABLE ${sqlName(relation)} ${isOn ? "ENABLE" : "DISABLE"} ROW LEVEL SECURITY`

/** The roles to which policies can apply, or nothing after an error. */
async function roleNames() {
    try {
        const {rows: [[names]]} = await runSql(`SELECT array_agg(rolname::text ORDER BY rolname) FROM pg_roles
            WHERE rolname !~ '^pg_' AND (NOT rolbypassrls OR oid IN (SELECT roleid FROM pg_auth_members))`)
        return names ?? []
    } catch (error) {
        announce(error.message, true)
    }
}

/** The fields of a policy, new or not. */
class PolicyFields {
    constructor({name, command = "all", roles = [], using, check, restrictive}, known) {
        this.name = textBox(name)
        this.command = choice(COMMANDS, command)
        this.kind = choice(KINDS, restrictive ? "restrictive" : "permissive")
        this.roles = [...new Set([EVERYBODY, ...known, ...roles])].map(role => [role, checkbox(roles.includes(role))])
        const condition = (word, old, label, meaning) => {
            const box = textBox(old ?? "", {rows: 2, placeholder: EXAMPLE})
            return {word, old: old ?? "", box, line: field(label, box, hint(`${word}: ${meaning}`))}
        }
        const [read, written] = this.conditions = [
            condition("USING", using, "Existing rows", "the rows that these roles may see or change."),
            condition("WITH CHECK", check, "New rows", "what a row must satisfy when it is written.")]
        const follow = () => {
            read.line.hidden = this.command.value === "insert"
            written.line.hidden = this.command.value === "select" || this.command.value === "delete"
            written.box.placeholder = read.line.hidden ? EXAMPLE : "the same condition"
        }
        this.command.addEventListener("input", follow)
        follow()
        this.lines = [field("Name", this.name), field("For", this.command),
            group("Roles", this.roles.map(([role, box]) => ticked(role === EVERYBODY ? "Everybody" : role, box))),
            read.line, written.line, field("Kind", this.kind)]
    }

    get nameSql() { return quoted(needed(this.name.read(), "a name")) }

    get rolesSql() {
        const chosen = this.roles.filter(([, box]) => box.checked)
        return needed(chosen.map(([role]) => role === EVERYBODY ? "PUBLIC" : quoted(role)).join(", "), "a role")
    }

    get hasNewRoles() { return this.roles.some(([, box]) => box.checked !== box.defaultChecked) }

    /** The clauses for the conditions that the user has written. One that was left alone is not sent again: under
     * another search path its names could mean other tables. */
    get newConditions() {
        return this.conditions.filter(({line, box, old}) => !line.hidden && box.read().trim() !== old.trim())
            .map(({word, box}) => `${word} ${enclosed(
                needed(box.read(), `a condition for ${word}: one that is there cannot be taken away`),
                `The condition of ${word}`)}`)
    }
}

export async function addPolicy(table) {
    const {relation} = table, known = await roleNames()
    if (!known) return
    const fields = new PolicyFields({}, known), secures = checkbox(!relation.row_security)
    change(table, `New policy on ${relation.name}`, {action: "Create it", done: "Created",
        fields: [fields.lines,
            !relation.row_security && group("Row security", ticked("Switch it on: policies need it", secures))],
        statements() {
            const {nameSql, kind, command, rolesSql, newConditions} = fields
            const scope = `FOR ${command.value.toUpperCase()} TO ${rolesSql}`
            return [[`CREATE POLICY ${nameSql} ON ${sqlName(relation)}`,
                (kind.value === "restrictive" ? "AS RESTRICTIVE " : "") + scope,
                needed(newConditions.join(NEXT_LINE), "a condition")].join(NEXT_LINE),
            secures.checked && secured(relation, true)]
        }})
}

export async function editPolicy(table, policy) {
    const known = await roleNames()
    if (!known) return
    const fields = new PolicyFields(policy, known), name = quoted(policy.name)
    const alter = `ALTER POLICY ${name} ON ${sqlName(table.relation)}`
    fields.command.disabled = fields.kind.disabled = true
    fields.kind.after(hint("For another command or kind, create a new policy, and then drop this one."))
    change(table, `Policy ${policy.name}`, {fields: fields.lines, action: "Change it", done: "Changed", statements() {
        const clauses = [...fields.hasNewRoles ? [`TO ${fields.rolesSql}`] : [], ...fields.newConditions]
        return [clauses.length && [alter, ...clauses].join(NEXT_LINE),
            fields.nameSql !== name && `${alter} RENAME TO ${fields.nameSql}`]
    }})
}

export const dropPolicy = (table, {name, restrictive}) => drop(table, `Drop the policy ${name}?`,
    restrictive ? "Its roles get the rows that only this policy keeps from them."
        : "Its roles lose the rows that only this policy gives them.",
    `DROP POLICY ${quoted(name)} ON ${sqlName(table.relation)}`)

export function switchRowSecurity(table) {
    const isOn = !table.relation.row_security, word = isOn ? "on" : "off"
    change(table, `Switch row security ${word}?`, {action: `Switch it ${word}`, done: `Row security is ${word}`,
        isDestructive: !isOn, statements: () => [secured(table.relation, isOn)],
        fields: element("p", {}, isOn ? "Roles that obey it get only the rows that a policy gives them."
            : "The policies stay, but have no effect: every role with a grant on the table gets all rows.")})
}
