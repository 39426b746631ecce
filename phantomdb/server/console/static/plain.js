// The console of an installation without its libraries: a query from a plain field, and its answer.

import {prefixOf, request, runSql} from "./api.js"
import {element, oneAtATime} from "./dom.js"
import {textOf} from "./values.js"

const ROWS = 1000
const form = document.querySelector("form"), output = document.getElementById("answer")

async function answerTo({text, language, database}) {
    if (language === "GraphQL") {
        return [element("pre", {}, textOf(await request("POST", `${prefixOf(database)}/graphql`, {query: text}), 2))]
    }
    const {columns, rows, tag, next, row_count: count} = await runSql(text, {database, limit: ROWS})
    const line = (cell, values) => element("tr", {}, values.map(value => element(cell, {}, textOf(value ?? "NULL"))))
    return [element("p", {}, next ? `The first ${rows.length} rows` : count >= 0 ? `${tag} ${count}` : tag),
        element("table", {}, line("th", columns.map(column => column.name)), rows.map(row => line("td", row)))]
}

form.addEventListener("submit", oneAtATime(form, async event => {
    event.preventDefault()
    output.replaceChildren("Running…")
    output.replaceChildren(...await answerTo(Object.fromEntries(new FormData(form)))
        .catch(error => [element("p", {class: "error"}, error.message)]))
}))
form.addEventListener("keydown", event => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit()
})
