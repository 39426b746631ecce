// Sends a query in each language, and gives its answer in the form that results.js shows.
//
// Nothing here judges a text by its words. The server's parsers say where a statement ends and whether it writes;
// only the calls of MongoDB's shell are parsed in the browser, by documents.js.

import {Failure, answers, onlyReading, pageRoute, prefixOf, request, runSql} from "./api.js"
import {asRows} from "./results.js"

const PAGE = 1000                    // rows of an answer; more come when one scrolls to them
const WAITS = "This may change something, so it waits for Run."

/** What is to run of `text`, which begins at `from` in the editor: all of it, or the SQL statement at `cursor`. Gives
 * {text, from}, and for SQL its `count` of statements and whether it `onlyReads`; for documents, their `parser`. */
export async function locate(language, {text, from, cursor}, database, signal) {
    if (language === "graphql") return {text, from}
    if (language === "documents") return {text, from, parser: await import("./documents.js")}
    const found = await request("POST", `${prefixOf(database)}/sql/inspect`,
        {sql: text, cursor: cursor === undefined ? null : [...text.slice(0, cursor)].length}, signal)
    const start = unitsIn(text, found.start)
    return {text: text.slice(start, unitsIn(text, found.stop)), from: from + start, count: found.count,
        onlyReads: found.only_reads}
}

/** The server counts characters; JavaScript counts units of UTF-16. */
export const unitsIn = (text, characters) => [...text].slice(0, characters).join("").length

/** Each takes the result of locate(), and calls `show` with each answer. `isUnasked`: the user has not pressed Run, so
 * nothing may change. `mayWrite` is called before a request that may change something. */
export const RUN = {
    async sql({text, count, onlyReads}, {database, plans, isUnasked, signal, show, mayWrite}) {
        if (isUnasked && !onlyReads) throw new Error(WAITS)
        if (plans && count > 1) throw new Error(`A plan is of one statement, and these are ${count}. Nothing has run.`)
        if (plans) return show(await explained(text, onlyReads, database, signal))
        if (!onlyReads) mayWrite()
        const answer = await runSql(text, {database, limit: PAGE, onlyReads: isUnasked, jsonText: true, signal})
        show(paged({columns: answer.columns, rows: answer.rows, count: answer.row_count, timeMs: answer.time_ms,
            tag: answer.tag, note: answer.notices?.join(" · "),
            file: onlyReads && {path: `${prefixOf(database)}/sql`, body: {sql: onlyReading(text)}}},
        answer.next, page => page.rows))
    },

    async documents({text, parser: {readQuery, isReading}}, {database, isUnasked, signal, catalog, show, mayWrite}) {
        const query = readQuery(text), {body, collection, method} = query, path = prefixOf(database) + query.path
        if (isUnasked && !isReading(query)) throw new Error(WAITS)
        if (!isReading(query)) mayWrite()
        const started = performance.now()
        const answer = await request("POST", path, body, signal)
        const timeMs = performance.now() - started
        const results = answer.documents ?? (answer.document ? [answer.document] : null)
        if (!results) return show({document: answer, timeMs, tag: method})
        const fields = method.startsWith("find") && !body.projection
            ? catalog.find(database, "public", collection)?.columns : []
        const {columns, rows} = asRows(results, fields)
        const file = answer.documents && isReading(query) && {path, body}
        show(paged({columns, rows, timeMs, document: results, file}, answer.next, ({documents}) => {
            results.push(...documents)
            return documents.map(one => columns.map(({name}) => one[name]))
        }))
    },

    /** The server refuses a mutation that comes by GET. */
    async graphql({text}, {database, isUnasked, signal, show, mayWrite}) {
        const path = `${prefixOf(database)}/graphql`
        if (!isUnasked) mayWrite()
        const results = isUnasked ? answers("GET", `${path}?${new URLSearchParams({query: text})}`, undefined, signal)
            : answers("POST", path, {query: text}, signal)
        let started = performance.now()
        for await (const answer of results) {
            const [error] = answer.errors ?? [], list = firstList(answer.data)
            if (error?.extensions?.code === "mutation_refused" && isUnasked) throw new Error(WAITS)
            if (error && !answer.data) {
                throw new Failure({...error, position: positionOf(text, error.locations?.[0])}, 200)
            }
            show({...list && asRows(list), timeMs: started && performance.now() - started, document: answer,
                problem: error?.message, tag: "Answered"})
            started = undefined                                // a subscription's later answers have no duration
        }
    },
}

/** The transaction is read-only, and a statement that may change something is planned without being run. */
async function explained(text, onlyReads, database, signal) {
    const before = onlyReads ? "EXPLAIN (ANALYZE, FORMAT JSON) " : "EXPLAIN (FORMAT JSON) "
    try {
        const answer = await runSql(before + text, {database, onlyReads: true, signal})
        const [[value]] = answer.rows
        const [plan] = typeof value === "string" ? JSON.parse(value) : value
        return {plan, timeMs: answer.time_ms, note: onlyReads ? undefined : "planned, not run", document: plan}
    } catch (error) {
        if (error.position) error.position = Math.max(error.position - before.length, 1)
        throw error
    }
}

/** From line and column to a position, all from 1. */
function positionOf(text, location) {
    if (!location) return null
    return text.split("\n").slice(0, location.line - 1)
        .reduce((sum, line) => sum + [...line].length + 1, location.column)
}

/** An answer whose further pages are at `next`; `read` gives their rows. */
function paged(answer, next, read) {
    if (next) {
        answer.more = async () => {
            const page = await request("GET", pageRoute(next))
            next = page.next
            if (!next) delete answer.more
            return read(page)
        }
    }
    return answer
}

const isObject = value => value !== null && typeof value === "object" && !Array.isArray(value)

/** The part of an answer to show as a table: its first list of objects, or the nodes of a connection. */
function firstList(value) {
    if (Array.isArray(value)) return value.length && value.every(isObject) ? value.map(item => item.node ?? item) : null
    if (!isObject(value)) return null
    for (const item of Object.values(value)) {
        const list = firstList(item)
        if (list) return list
    }
    return null
}
