// The jobs and handlers of an App: how many wait, run and have failed, and buttons for the failures. All is job.queue.

import {button, confirmed, dialog, element} from "./dom.js"
import {titledTable} from "./tables.js"

const SHOWN = 50                     // failures of a database
const AGAIN = "UPDATE job.queue SET failed_at = NULL, attempts = 0 WHERE failed_at IS NOT NULL AND"
const DEFINITIONS = `d.name, CASE WHEN is_handler THEN 'handler' ELSE coalesce(cron, 'job') END,
    count(id) FILTER (WHERE failed_at IS NULL AND started_at IS NULL AND error IS NULL),
    count(id) FILTER (WHERE failed_at IS NULL AND started_at IS NOT NULL),
    count(id) FILTER (WHERE failed_at IS NULL AND started_at IS NULL AND error IS NOT NULL), count(failed_at)
    FROM job.definition d LEFT JOIN job.queue q USING (name) GROUP BY d.name, is_handler, cron ORDER BY d.name`
const FAILURES = `id::text, name, failed_at, attempts, left(arguments::text, 200), error FROM job.queue
    WHERE failed_at IS NOT NULL ORDER BY failed_at DESC LIMIT ${SHOWN}`

const actions = (...buttons) => element("span", {class: "actions"}, ...buttons)

/** `rowsIn` reads a select list in a database, and `act` runs a statement and announces it. */
export async function jobs(catalog, rowsIn, act) {
    const summary = [], failures = []
    for (const {name: database} of catalog.databases) {
        const [found] = await rowsIn(database, "to_regclass('job.definition')::text")
        if (!found?.[0]) continue
        const titled = name => database === "main" ? name : `${database}: ${name}`
        const change = (text, value, done) => act(text, done, {database, parameters: [value]})
        for (const [name, kind, ...counts] of await rowsIn(database, DEFINITIONS)) {
            const link = `#/data/${encodeURIComponent(database)}/job/queue?`
                + new URLSearchParams({filter: `name = '${name.replaceAll("'", "''")}'`})
            const runAll = () => confirmed(`Run the failures of ${name} again?`, "Each gets its retries anew.",
                "Run them", () => change(`${AGAIN} name = $1`, name, "They run again"))
            summary.push([element("a", {href: link}, titled(name)), kind, ...counts.map(String),
                counts.at(-1) > 0 ? actions(button("Run all again", runAll, {"aria-label": `Run all of ${name} again`}))
                    : ""])
        }
        for (const [id, name, failedAt, attempts, given, error] of await rowsIn(database, FAILURES)) {
            const text = error?.trim() ?? "", show = () => dialog(`${name} ${id}`, element("pre", {class: "sql"}, text))
            const remove = () => confirmed(`Delete ${name} ${id}?`, "It will never run.", "Delete it",
                () => change("DELETE FROM job.queue WHERE id = $1::text::bigint", id, "Deleted"))
            failures.push([id, titled(name), new Date(failedAt).toLocaleString(), String(attempts),
                element("code", {}, text.split("\n").at(-1).slice(0, 200), element("br"), given),
                actions(button("Traceback", show, {"aria-label": `Traceback of ${id}`}),
                    button("Run again", () => change(`${AGAIN} id = $1::text::bigint`, id, "It runs again"),
                        {"aria-label": `Run ${id} again`}),
                    button("Delete", remove, {"aria-label": `Delete ${id}`}))])
        }
    }
    return [
        titledTable("Jobs and handlers", ["Name", "Kind", "Waiting", "Running", "To be retried", "Failed", "Failures"],
            summary, "There are none, or you are no admin. An App has them by @app.job and @app.on_change."),
        titledTable("Latest failures", ["Id", "Name", "Failed", "Attempts", "Error and arguments", "Mend"], failures),
    ]
}
