// Requests to the server. Numbers keep the digits that were sent: those that a double would change become a Numeral.

import {dialog, element} from "./dom.js"

const ROOT = new URL("..", import.meta.url)      // a proxy may have put the server below a path
const EVENTS = "text/event-stream"

/** The address of a route. */
export const at = path => new URL(path.slice(1), ROOT)

/** The route of the next page. `next` has the path at which the server is mounted, but not that of a proxy. */
export const pageRoute = next => next.slice(next.lastIndexOf("/pages/"))

/** What stands before the routes of a database, or before the collections of one of its schemas. */
export function prefixOf(database, schema = "public") {
    if (schema !== "public") return `/databases/${segment(database)}/schemas/${segment(schema)}`
    return database === "main" ? "" : `/databases/${segment(database)}`
}

/** A browser would resolve "." and "..", and so reach another database. With a NUL they name none. */
const segment = name => encodeURIComponent(/^\.\.?$/.test(name) ? `${name}\0` : name)

/** A number whose text is not what JavaScript would write: 1.50, or more than 2**53. */
export class Numeral extends Number {
    constructor(text) {
        super(text)
        this.text = text
    }
    toString() { return this.text }
    toJSON() { return JSON.rawJSON?.(this.text) ?? Number(this) }
}

/** A number as JSON or JavaScript writes it. */
export const numeral = text => String(Number(text)) !== text && /^-?\d/.test(text) && !/^-?0[xob]/i.test(text)
    ? new Numeral(text) : Number(text)

export const parse = text => JSON.parse(text, (_name, value, context) =>
    typeof value === "number" && context?.source !== undefined ? numeral(context.source) : value)

/** An error from the server. `position` is the character in the sent text, counted from 1, if the server names one. */
export class Failure extends Error {
    constructor({code, message, position, detail, hint}, status) {
        super([message, detail, hint].filter(Boolean).join("\n"))
        Object.assign(this, {code, position, status})
    }
}

const KEY = "phantomdb.key"
const OF_THE_KEY = ["/catalog", "/caller", "/cluster"]      // what the frame of the page shows
export const key = () => sessionStorage.getItem(KEY)
export const authorization = () => key() ? {Authorization: `Bearer ${key()}`} : {}
let asking = null, identity = {}

function setKey(text) {
    if (text) sessionStorage.setItem(KEY, text)
    else sessionStorage.removeItem(KEY)
    dispatchEvent(new Event("keychange"))
}

/** The link that a server prints may end with #key=..., which must stay out of the browser's history. */
function takeLinkedKey() {
    const [, text] = /^#key=([!-~]+)$/.exec(location.hash) ?? []
    if (!text) return false
    setKey(text)
    history.replaceState(null, "", location.pathname + location.search)
    return true
}

takeLinkedKey()
addEventListener("hashchange", () => { if (takeLinkedKey()) location.reload() })

/** Sets the headers with which later requests run as another role. */
export const runAs = headers => { identity = headers }

/** fetch() with the key, which is asked for until the server accepts it. Throws Failure or AbortError. */
export async function fetchWithKey(address, options) {
    const sent = key()
    const response = await fetch(address, {...options, headers: {...options.headers, ...authorization()}})
        .catch(error => { throw unanswered(error) })
    if (response.status !== 401) return response
    const refusal = await response.json().then(answer => (answer.error ?? answer.errors[0]).message).catch(() => "")
    const reason = sent ? `The server does not accept this key: ${refusal}` : "This server requires a key."
    if (key() === sent) await (asking ??= askForKey(reason).finally(() => { asking = null }))
    return fetchWithKey(address, options)
}

/** The response to a request; a text or file body is sent unchanged. Throws Failure or AbortError. */
function send(method, path, body, signal, accept = "application/json") {
    const headers = {Accept: accept, ...!OF_THE_KEY.includes(path) && identity}, isFile = body instanceof Blob
    if (body !== undefined) headers["Content-Type"] = isFile ? "application/octet-stream" : "application/json"
    return fetchWithKey(at(path), {method, headers, signal,
        body: body === undefined || typeof body === "string" || isFile ? body : JSON.stringify(body)})
}

const unanswered = error => error.name === "AbortError" ? error
    : new Failure({code: "unreachable", message: "The server does not answer. Is it still running?"}, 0)

/** The response for an answer that is a file, unread. Throws Failure. */
export async function download(path, body, accept) {
    const response = await send("POST", path, body, undefined, accept)
    return response.ok ? response : read(response)
}

/** The answer to a request. Throws Failure or AbortError. */
export const request = async (method, path, body, signal) => read(await send(method, path, body, signal))

/** Yields the answer to a request, or each one if they come as server-sent events. Throws Failure or AbortError. */
export async function* answers(method, path, body, signal) {
    const response = await send(method, path, body, signal, `application/json, ${EVENTS}`)
    if (!response.headers.get("Content-Type")?.startsWith(EVENTS)) return yield await read(response)
    const pieces = response.body.pipeThrough(new TextDecoderStream()).getReader()
    for (let rest = ""; ;) {
        const {value, done} = await pieces.read().catch(error => { throw unanswered(error) })
        if (done) return
        const lines = value.split("\n")
        lines[0] = rest + lines[0]
        rest = lines.pop()
        for (const line of lines) if (/^data: ?\S/.test(line)) yield parse(line.slice("data:".length))
    }
}

async function read(response) {
    const text = await response.text().catch(error => { throw unanswered(error) })
    let answer
    try {
        answer = text ? parse(text) : null
    } catch {
        throw new Failure({code: "not_json", message: `The server answered ${response.status} without JSON.`},
            response.status)
    }
    if (!response.ok && answer?.error) throw new Failure(answer.error, response.status)
    if (!response.ok && !answer?.errors) {
        throw new Failure({code: "failed", message: `The server answered ${response.status}.`}, response.status)
    }
    return answer
}

/** The key is stored for this tab only. */
function askForKey(reason) {
    return new Promise((resolve, reject) => {
        const input = element("input", {type: "password", autocomplete: "off", id: "key", placeholder: "empty: none"})
        const problem = element("p", {class: "problem", role: "alert"})
        const form = element("form", {method: "dialog", class: "stacked", onsubmit: event => {
            const text = input.value.trim(), [foreign] = /[^ -~]/u.exec(text) ?? []      // no header could hold it
            if (foreign) {
                problem.textContent = `No key has the character “${foreign}”. Copy it again.`
                return event.preventDefault()
            }
            setKey(text)
            resolve()
        }}, element("label", {for: "key"}, reason), input, problem, element("button", {class: "main"}, "Go on"))
        const keyDialog = dialog("Key", form)
        const refusal = new Failure({code: "unauthorized", message: "No key given."}, 401)
        keyDialog.addEventListener("close", () => reject(refusal))
        input.focus()
    })
}

/** A statement that is refused if it would write. It must be a single one: another could end the transaction. */
export const onlyReading = sql => `SET TRANSACTION READ ONLY;\n${sql}`

/** The answer to a statement. `onlyReads`: it may not change anything. `jsonText`: json and jsonb come as texts. */
export async function runSql(sql, {database = "main", parameters = [], limit, signal, onlyReads, jsonText} = {}) {
    const text = onlyReads ? onlyReading(sql) : sql
    try {
        return await request("POST", `${prefixOf(database)}/sql`, {sql: text, parameters, limit, json_text: jsonText},
            signal)
    } catch (error) {
        if (error.position) error.position = Math.max(error.position - (text.length - sql.length), 1)
        throw error
    }
}
