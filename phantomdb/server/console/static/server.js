// The operator's pages: what runs now, what costs most, roles and keys. All but the keys come from system tables.
//
//     #/server/activity        #/server/statements        #/server/roles        #/server/access: access.js

import {access, accessAddress} from "./access.js"
import {request, runSql} from "./api.js"
import {announce, button, dialog, element} from "./dom.js"
import {titledTable} from "./tables.js"

const AGAIN_MS = 2_000
const SHOWN = 50                     // statements
// The pages' own statements begin with this, and are left out of what they show.
const OWN = "SELECT 'console' AS console"
const count = new Intl.NumberFormat("en", {maximumFractionDigits: 0})

const rowsOf = async (text, database) =>
    (await runSql(`${OWN}, ${text}`, {database, limit: 1000})).rows.map(row => row.slice(1))
const statement = text => element("code", {}, text)
const aside = (...parts) => element("p", {class: "aside"}, ...parts)

function duration(ms) {
    if (ms == null) return ""
    return ms < 1000 ? `${ms.toFixed(ms < 10 ? 2 : 0)} ms` : ms < 120_000 ? `${(ms / 1000).toFixed(1)} s`
        : `${count.format(ms / 60_000)} min`
}

/** The grants on the tables of a database; none if the caller may not connect to it. */
async function grantsIn(database) {
    const rows = await rowsOf(`grantee, table_schema || '.' || table_name,
        string_agg(privilege_type, ', ' ORDER BY privilege_type) FROM information_schema.table_privileges
        WHERE grantee <> grantor GROUP BY 2, 3 ORDER BY 2, 3`, database).catch(error => {
        if (error.status !== 403) throw error
        return []
    })
    return rows.map(([role, table, rights]) => [role, database === "main" ? table : `${database}: ${table}`, rights])
}

const SECTIONS = {
    activity: {label: "Activity", isLive: true, async read(act) {
        const rows = await rowsOf(`pid, usename, protocol, client_addr, node, state, pg_blocking_pids(pid), query,
            extract(epoch FROM clock_timestamp() - coalesce(xact_start, state_change, backend_start))::float8 * 1000
            FROM pg_stat_activity WHERE query NOT LIKE '% AS console,%' ORDER BY state = 'idle', xact_start, pid`)
        const lines = rows.map(([pid, user, protocol, address, node, state, blockers, text, ms]) => [
            String(pid), user, [protocol, address, node && `node ${node}`].filter(Boolean).join(" · "),
            blockers.length ? element("b", {class: "waits"}, `waits for ${blockers.join(", ")}`) : state,
            duration(ms), statement(text), state && element("span", {class: "actions"},
                state === "active" && button("Cancel", () => act(`SELECT pg_cancel_backend(${pid})`, "Cancelled"),
                    {"aria-label": `Cancel ${pid}`}),
                button("End", () => confirmed(`End session ${pid}?`, "Its open transaction is rolled back.", "End it",
                    () => act(`SELECT pg_terminate_backend(${pid})`, "Told to end")), {"aria-label": `End ${pid}`}))])
        return titledTable("Sessions", ["Pid", "User", "From", "State", "For", "Statement", "Stop"], lines,
            "Nothing runs, and no program is connected.")
    }},

    statements: {label: "Statements", async read(act) {
        const rows = await rowsOf(`query, sum(calls)::float8, sum(errors)::float8, sum(total_exec_time),
            max(max_exec_time), sum(rows)::float8 FROM pg_stat_statements WHERE query NOT LIKE '% AS console,%'
            GROUP BY query ORDER BY sum(total_exec_time) DESC LIMIT ${SHOWN}`)
        const lines = rows.map(([text, calls, errors, ms, longestMs, changed]) => [
            element("meter", {value: +ms, max: +rows[0][3] || 1, "aria-label": "Share of the time"}), duration(ms),
            count.format(calls), calls > 0 ? duration(ms / calls) : "", calls > 0 ? duration(longestMs) : "",
            count.format(changed), errors > 0 ? element("b", {class: "waits"}, count.format(errors)) : "",
            statement(text)])
        return [titledTable("What has taken most time", ["Share", "Total", "Calls", "Mean", "Longest", "Rows", "Failed",
            "Statement"], lines, "Nothing has run yet."),
        aside("Since the server's start, or the last reset. ", button("Reset",
            () => confirmed("Reset the figures?", "They begin at zero on every node.", "Reset them",
                () => act("SELECT pg_stat_statements_reset()", "Reset"))))]
    }},

    roles: {label: "Roles and keys", async read(_act, _subject, catalog) {
        const [roles, grants, keys] = await Promise.all([
            rowsOf(`r.rolname, r.rolbypassrls, (SELECT string_agg(g.rolname, ', ' ORDER BY g.rolname)
                FROM pg_auth_members m JOIN pg_roles g ON g.oid = m.roleid WHERE m.member = r.oid)
                FROM pg_roles r WHERE r.rolname !~ '^pg_' ORDER BY r.rolname`),
            Promise.all(catalog.databases.map(({name}) => grantsIn(name))).then(lists => lists.flat()),
            request("GET", "/keys").then(answer => answer.keys, error => {
                if (error.status !== 403) throw error
            })])
        return [
            titledTable("Roles", ["Name", "Member of", "Policies"],
                roles.map(([name, bypasses, groups]) => [element("a", {href: accessAddress(name)}, name), groups,
                    bypasses ? "do not apply" : "apply"])),
            titledTable("Grants on whole tables", ["To", "On", "Rights"], grants, "There are none."),
            titledTable("Keys", ["Name", "Role", "Made"], (keys ?? []).map(
                ({name, role, created}) => [name, role, new Date(created).toLocaleString()]),
            keys ? "There are none." : "Only an admin sees them."),
            aside("On the server's machine: ", statement("phantomdb keys add DIR NAME --role ROLE"), " and ",
                statement("phantomdb keys remove DIR NAME"))]
    }},

    access: {label: "Access", read: (_act, role) => access(role)},
}

function confirmed(question, effect, label, act) {
    const modal = dialog(question, element("p", {class: "aside"}, effect),
        button(label, () => { modal.close(); act() }, {class: "main"}))
}

export class ServerPage {
    constructor(catalog, name, subject) {
        this.catalog = catalog
        this.subject = subject
        this.section = Object.hasOwn(SECTIONS, name) ? SECTIONS[name] : SECTIONS.activity
        this.problem = element("p", {class: "problem", role: "alert"})
        this.content = element("div", {class: "structure", tabindex: 0, role: "region", "aria-label": "Figures"})
        this.element = element("div", {class: "server"}, element("h1", {class: "unseen"}, this.section.label),
            element("nav", {class: "bar", "aria-label": "Server"}, Object.entries(SECTIONS).map(([path, one]) =>
                element("a", {href: `#/server/${path}`, "aria-current": one === this.section && "page"}, one.label))),
            this.problem, this.content)
        document.title = `${this.section.label} · PhantomDB`
        this.#read()
    }

    leave() {
        this.isLeft = true
        clearTimeout(this.timer)
    }

    async #read() {
        try {
            const parts = await this.section.read((text, done) => this.#act(text, done), this.subject, this.catalog)
            const focused = this.content.contains(document.activeElement) && document.activeElement.ariaLabel
            this.content.replaceChildren(...parts.flat())
            this.problem.textContent = ""
            for (const one of this.content.querySelectorAll("button")) if (one.ariaLabel === focused) one.focus()
        } catch (error) {
            this.problem.textContent = error.message
            if (error.status === 401) return                   // or it would ask for the key again and again
        }
        clearTimeout(this.timer)
        if (this.section.isLive && !this.isLeft) this.timer = setTimeout(() => this.#read(), AGAIN_MS)
    }

    async #act(text, done) {
        try {
            const {rows} = await runSql(text)
            announce(rows[0][0] === false ? "That session has ended already" : done)
        } catch (error) {
            announce(error.message, true)
        }
        this.#read()
    }
}
