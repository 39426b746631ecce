// GraphiQL as it is published, on our server: queries by POST, subscriptions by WebSocket at the same address.

import {key} from "./api.js"

const {React, ReactDOM, GraphiQL, graphqlWs} = globalThis
const url = new URL("graphql", location.href)
const [, database] = /\/databases\/([^/]+)\/graphql$/.exec(url.pathname) ?? []
const fetcher = GraphiQL.createFetcher({
    url: url.href,
    headers: key() ? {Authorization: `Bearer ${key()}`} : {},
    wsClient: graphqlWs.createClient({
        url: url.href.replace(/^http/, "ws"),
        lazy: true,
        connectionParams: () => key() ? {Authorization: `Bearer ${key()}`} : {},
    }),
})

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

const first = await firstQuery()
ReactDOM.createRoot(document.getElementById("graphiql")).render(React.createElement(GraphiQL, {
    fetcher,
    defaultQuery: `# The schema is at the left.\n# Ctrl-Space completes, Ctrl-Enter runs.\n\n${first}`,
}, React.createElement(GraphiQL.Logo, {}, React.createElement("a", {href: database ? "../../" : "./"},
    database ? `PhantomDB: ${decodeURIComponent(database)}` : "PhantomDB"))))
