// The start page before the first query: the tables, and three things to try.

import {addressOf, fullName, newAddress, quoted, sqlName} from "./catalog.js"
import {element} from "./dom.js"
import {isNumeric} from "./values.js"

const SHOWN = 12                     // tables
const NAMES = 6                      // of columns
const short = new Intl.NumberFormat("en", {notation: "compact", maximumFractionDigits: 1})
const PLAIN = /^[a-z][a-z0-9]*$/i

/** `attempt(language, text)`: writes a statement into the editor and runs it in `database`. */
export function overview(catalog, database, attempt) {
    const relations = catalog.relations.toSorted((one, other) => (other.row_estimate ?? 0) - (one.row_estimate ?? 0))
    const own = relations.filter(relation => relation.database === database)
    const ideas = own.length ? toAsk(own) : toBegin(database)
    return element("div", {class: "overview"},
        element("section", {}, element("h2", {}, "Three things to try"), element("ul", {class: "ideas"},
            ideas.map(([title, language, text]) => element("li", {}, language === "link"
                ? element("a", {href: text}, element("b", {}, title))
                : element("button", {type: "button", onclick: () => attempt(language, text)}, element("b", {}, title),
                    element("code", {}, text)))))),
        relations.length > 0 && element("section", {}, element("h2", {}, "What is there"),
            element("ul", {class: "there"}, relations.slice(0, SHOWN).map(card)),
            relations.length > SHOWN && element("p", {}, `and ${relations.length - SHOWN} more, in the list`)))
}

function card(relation) {
    const {kind, columns, row_estimate: rows} = relation
    const names = columns.slice(0, NAMES).map(column => column.name).join(", ")
    return element("li", {}, element("a", {href: addressOf(relation)}, element("b", {}, fullName(relation)),
        element("span", {}, rows == null ? kind : `${kind} · ${short.format(rows)} ${rows === 1 ? "row" : "rows"}`),
        element("small", {}, columns.length > NAMES ? `${names}, …` : names)))
}

/** Example queries for existing tables: rows, a count, and the same rows as documents. */
function toAsk(relations) {
    const [first] = relations, table = sqlName(first)
    const isWord = ({name, type}) => !first.primary_key.includes(name) && /^(text|char|varchar)/.test(type)
    const word = first.columns.find(isWord) ?? first.columns.find(({type}) => !isNumeric(type)) ?? first.columns[0]
    const other = relations.find(one => one.schema === "public" && PLAIN.test(one.name))
    return [["Look at rows", "sql", `SELECT * FROM ${table} LIMIT 100`],
        ["Count them", "sql", !word ? `SELECT count(*) FROM ${table}`
            : `SELECT ${quoted(word.name)}, count(*) FROM ${table} GROUP BY 1 ORDER BY 2 DESC LIMIT 20`],
        other ? ["The same as documents", "documents", `${other.name}.find({}).limit(10)`]
            : ["Load a file", "link", newAddress(first.database)]]
}

const toBegin = database => [
    ["Make a table", "sql", `CREATE TABLE planet (name text PRIMARY KEY, moons integer);
INSERT INTO planet VALUES ('Earth', 1), ('Mars', 2), ('Jupiter', 95) RETURNING *`],
    ["Keep a document", "documents", 'notes.insert_one({text: "Hello", tags: ["first"]})'],
    ["Load a file: CSV, Excel, JSON, Parquet", "link", newAddress(database)]]
