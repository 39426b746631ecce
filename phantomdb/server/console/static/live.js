// Pushed updates: GraphQL subscriptions over one WebSocket for each database, which the first of them opens.
//
// A connection may die silently, as when a laptop sleeps, so it is pinged. After a reconnect the subscriptions resume,
// and the watchers of a table are told that it may have changed meanwhile.

import "./vendor/graphql-ws.js"
import {at, Failure, key, prefixOf} from "./api.js"

const SIGN_MS = 10_000, PATIENCE_MS = 5_000          // between pings, and the timeout for a pong
const WAIT_MS = 500, WAIT_MS_MAX = 5_000             // before another try to connect

const clients = new Map()

function clientOf(database) {
    if (clients.has(database)) return clients.get(database)
    let patience
    const client = globalThis.graphqlWs.createClient({
        url: at(`${prefixOf(database)}/graphql`).href.replace(/^http/, "ws"),
        connectionParams: () => key() ? {Authorization: `Bearer ${key()}`} : {},
        retryAttempts: Infinity,
        shouldRetry: () => true,
        retryWait: tries => new Promise(resolve => {
            setTimeout(resolve, Math.min(WAIT_MS * 2 ** tries, WAIT_MS_MAX))
            addEventListener("online", resolve, {once: true})
        }),
        keepAlive: SIGN_MS,
        on: {
            ping: isReceived => { if (!isReceived) patience = setTimeout(() => client.terminate(), PATIENCE_MS) },
            pong: isReceived => { if (isReceived) clearTimeout(patience) },
            closed: () => clearTimeout(patience),
        },
    })
    clients.set(database, client)
    return client
}

/** Calls `take` with each result until `signal` is aborted; resolves when the server has no more. Throws Failure. */
export function subscribe(database, query, variables, take, signal) {
    return new Promise((resolve, reject) => {
        const stop = clientOf(database).subscribe({query, variables}, {
            next: take,
            complete: resolve,
            error: problem => reject(Array.isArray(problem)
                ? new Failure({...problem[0], ...problem[0].extensions}, 200)
                : new Failure({code: "unreachable", message: "The server does not send changes."}, 0)),
        })
        signal.addEventListener("abort", stop)
    })
}

/** Calls `changed` after each commit that touches a table, and whenever one may have been missed. Calls `cut` when the
 * connection is lost, which lasts until the next `changed`. Ends when `signal` is aborted. Throws Failure. */
export async function watch(relation, changed, cut, signal) {
    const forget = clientOf(relation.database).on("closed", cut)
    try {
        await subscribe(relation.database,
            "subscription ($tables: [String!]) { _changes(tables: $tables, begin: true) { token } }",
            {tables: [`${relation.schema}.${relation.name}`]}, changed, signal)
    } finally {
        forget()
    }
}
