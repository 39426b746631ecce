// The operator's pages: what runs now, what costs most, functions, roles and keys. All but the keys come from system
// tables.
//
//     #/server/activity    #/server/statements    #/server/functions    #/server/roles    #/server/access: access.js
//     #/server/jobs: jobs.js

import {access, accessAddress} from "./access.js"
import {pageRoute, request, runSql} from "./api.js"
import {fullName} from "./catalog.js"
import {announce, button, confirmed, dialog, element} from "./dom.js"
import {jobs} from "./jobs.js"
import {Polling} from "./polling.js"
import {titledTable} from "./tables.js"

const AGAIN_MS = 2_000
const SHOWN = 50                     // statements
// The pages' own statements begin with this, and are left out of what they show.
const OWN = "SELECT 'console' AS console"
const count = new Intl.NumberFormat("en", {maximumFractionDigits: 0})

async function rowsOf(text, database) {
    const pages = [await runSql(`${OWN}, ${text}`, {database, limit: 1000})]
    while (pages.at(-1).next) pages.push(await request("GET", pageRoute(pages.at(-1).next)))
    return pages.flatMap(page => page.rows.map(row => row.slice(1)))
}

/** The rows in a database; none if the caller may not connect to it. */
const rowsIn = (database, text) => rowsOf(text, database).catch(error => {
    if (error.status !== 403) throw error
    return []
})

const statement = text => element("code", {}, text)
const aside = (...parts) => element("p", {class: "aside"}, ...parts)

function duration(ms) {
    if (ms == null) return ""
    return ms < 1000 ? `${ms.toFixed(ms < 10 ? 2 : 0)} ms` : ms < 120_000 ? `${(ms / 1000).toFixed(1)} s`
        : `${count.format(ms / 60_000)} min`
}

/** The grants on the tables of a database. */
async function grantsIn(database) {
    const rows = await rowsIn(database, `grantee, table_schema || '.' || table_name,
        string_agg(privilege_type, ', ' ORDER BY privilege_type) FROM information_schema.table_privileges
        WHERE grantee <> grantor GROUP BY 2, 3 ORDER BY 2, 3`)
    return rows.map(([role, table, rights]) => [role, database === "main" ? table : `${database}: ${table}`, rights])
}

const ROUTINES = {p: "procedure", a: "aggregate"}
const VOLATILITIES = {i: "immutable", s: "stable", v: "volatile"}

/** The lines for the functions of a database, without the built-in ones and those of extensions. */
async function functionsIn(database) {
    const rows = await rowsIn(database, `nspname, proname, prokind, pg_get_function_arguments(p.oid),
        pg_get_function_result(p.oid), lanname, provolatile, prosecdef, obj_description(p.oid, 'pg_proc'),
        CASE WHEN prokind <> 'a' THEN pg_get_functiondef(p.oid) END
        FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
        WHERE nspname NOT IN ('pg_catalog', 'information_schema')
            AND p.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_proc'::regclass AND deptype = 'e')
        ORDER BY nspname <> 'public', 2, 3, 5`)
    return rows.map(([schema, name, kind, takes, returns, language, volatility, isDefiner, comment, text]) => {
        const title = fullName({database, schema, name})
        const show = () => dialog(title, element("pre", {class: "sql"}, text.trim()), aside(element("a",
            {href: `#/query?${new URLSearchParams({database, language: "sql", text})}`}, "Edit it as a query")))
        return [text ? button(title, show) : title, takes, returns, kind === "a" ? "" : language,
            [ROUTINES[kind] ?? VOLATILITIES[volatility], isDefiner && [", ", element("b", {class: "waits"},
                "SECURITY DEFINER")]], comment]
    })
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

    jobs: {label: "Jobs", isLive: true, read: (act, _subject, catalog) => jobs(catalog, rowsIn, act)},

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

    memory: {label: "Memory", isLive: true, async read() {
        const rows = await rowsOf(`holder, pid::text, pg_size_pretty(bytes), pg_size_pretty(limit_bytes),
            pg_size_pretty(nullif(temporary_bytes, 0)) FROM pg_stat_memory ORDER BY pid NULLS FIRST, bytes DESC`)
        return [titledTable("Who holds memory", ["Holder", "Session", "In memory", "Limit", "In temporary files"],
            rows, "Your session holds none, and only an admin sees the others."),
        aside("Of the process that answered; other workers and nodes have their own.")]
    }},
    functions: {label: "Functions", async read(_act, _subject, catalog) {
        const lines = (await Promise.all(catalog.databases.map(({name}) => functionsIn(name)))).flat()
        return [element("div", {class: "functions"}, titledTable("Functions and procedures",
            ["Name", "Takes", "Returns", "Language", "Rules", "Comment"], lines,
            "There is none yet. CREATE FUNCTION makes one."))]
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

export class ServerPage {
    constructor(catalog, name, subject) {
        const section = Object.hasOwn(SECTIONS, name) ? SECTIONS[name] : SECTIONS.activity
        const content = element("div", {class: "structure", tabindex: 0, role: "region", "aria-label": "Figures"})
        this.polling = new Polling({content, everyMs: section.isLive && AGAIN_MS,
            read: () => section.read((...parts) => this.#act(...parts), subject, catalog),
            fill: parts => {
                const focused = content.contains(document.activeElement) && document.activeElement.ariaLabel
                content.replaceChildren(...parts.flat())
                for (const one of content.querySelectorAll("button")) if (one.ariaLabel === focused) one.focus()
            }})
        this.element = element("div", {class: "server"}, element("h1", {class: "unseen"}, section.label),
            element("nav", {class: "bar", "aria-label": "Server"}, Object.entries(SECTIONS).map(([path, one]) =>
                element("a", {href: `#/server/${path}`, "aria-current": one === section && "page"}, one.label))),
            this.polling.problem, content)
        document.title = `${section.label} · PhantomDB`
        this.polling.look()
    }

    leave() { this.polling.end() }

    async #act(text, done, options) {
        try {
            const {rows} = await runSql(text, options)
            announce(rows[0]?.[0] === false ? "That session has ended already" : done)
        } catch (error) {
            announce(error.message, true)
        }
        this.polling.look()
    }
}
