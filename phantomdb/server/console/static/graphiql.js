// GraphiQL as it is published, on our server: queries by POST, subscriptions by WebSocket at the same address.

import {authorization, fetchWithKey} from "./api.js"
import {Identity, keyButton} from "./identity.js"

const {React, ReactDOM, GraphiQL, graphqlWs} = globalThis
const url = new URL("graphql", location.href)
const [, database] = /\/databases\/([^/]+)\/graphql$/.exec(url.pathname) ?? []
const identity = new Identity(() => location.reload())         // the schema and all answers were another role's

/** Each operation has its own headers, and so a subscription its own socket. Those in GraphiQL's editor go first. */
function fetcher(operation, options) {
    const headers = Object.fromEntries(new Headers(identity.headers))
    for (const [name, value] of Object.entries(options?.headers ?? {})) headers[name.toLowerCase()] = value
    const hasOwnKey = "authorization" in headers
    return GraphiQL.createFetcher({
        url: url.href,
        fetch: hasOwnKey ? undefined : fetchWithKey,
        wsClient: graphqlWs.createClient({
            url: url.href.replace(/^http/, "ws"),
            connectionParams: () => ({...!hasOwnKey && authorization(), ...headers}),
        }),
        headers,
    })(operation, {...options, headers})
}

const TYPE = "kind name ofType { kind name ofType { kind name ofType { kind name } } }"
const named = type => type.ofType ? named(type.ofType) : type

/** The first rows of the first table that the caller may read, or else a query that every schema answers. */
async function firstQuery() {
    // For an operation of this name the fetcher gives one answer, and no stream.
    const ask = async fields =>
        (await fetcher({query: `query IntrospectionQuery ${fields}`, operationName: "IntrospectionQuery"})).data
    const fieldsOf = async name =>
        (await ask(`{ __type(name: "${name}") { fields { name args { name type { kind } } type { ${TYPE} } } } }`))
            .__type.fields.filter(field => field.args.every(({type}) => type.kind !== "NON_NULL"))
    try {
        const list = (await fieldsOf("Query")).find(({args, type}) => args.some(({name}) => name === "limit")
            && (type.ofType ?? type).kind === "LIST")
        const columns = (await fieldsOf(named(list.type).name))
            .filter(({name, type}) => name !== "_nodeId" && named(type).kind !== "OBJECT")
        const names = columns.slice(0, 6).map(({name}) => name).join("\n    ") || "__typename"
        return `{\n  ${list.name}(limit: 10) {\n    ${names}\n  }\n}\n`
    } catch {
        return "{\n  __typename\n}\n"
    }
}

const controls = [identity.element, keyButton()]
const first = await firstQuery()
ReactDOM.createRoot(document.getElementById("graphiql")).render(React.createElement(GraphiQL, {
    fetcher,
    defaultQuery: `# The schema is at the left.\n# Ctrl-Space completes, Ctrl-Enter runs.\n\n${first}`,
}, React.createElement(GraphiQL.Logo, {}, React.createElement("span", {ref: host => host?.append(...controls)}),
    React.createElement("a", {href: database ? "../../" : "./"},
        database ? `PhantomDB: ${decodeURIComponent(database)}` : "PhantomDB"))))
