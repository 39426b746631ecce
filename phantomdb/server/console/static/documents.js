// Queries over documents, as people write them: cities.find({population: {$gt: 1000000}}).sort({name: 1}).limit(10)
//
//     text --> syntax tree of JavaScript --> {path, body} of a request
//
// Nothing is executed: only literals are accepted, and anything else is an error with its position.

import {javascriptLanguage} from "./vendor/codemirror-javascript.js"
import {numeral} from "./api.js"

// The positional arguments of each method; a final object may name more, such as {upsert: true}.
const ARGUMENTS = {
    find: ["filter", "projection"], find_one: ["filter", "projection"], aggregate: ["pipeline"],
    distinct: ["key", "filter"], count_documents: ["filter"], estimated_document_count: [],
    insert_one: ["document"], insert_many: ["documents"],
    update_one: ["filter", "update"], update_many: ["filter", "update"], replace_one: ["filter", "replacement"],
    delete_one: ["filter"], delete_many: ["filter"], find_one_and_update: ["filter", "update"],
    find_one_and_replace: ["filter", "replacement"], find_one_and_delete: ["filter"], create_index: ["keys"],
    drop_index: ["index_or_name"], list_indexes: [], drop: [],
}
export const METHODS = Object.keys(ARGUMENTS)
const READING = ["find", "find_one", "distinct", "count_documents", "estimated_document_count", "list_indexes"]

/** Whether a query changes nothing. */
export const isReading = ({method, body}) => READING.includes(method)
    || method === "aggregate" && !/"\$(out|merge)"/.test(JSON.stringify(body))
const FOLLOWING = ["sort", "skip", "limit", "hint"]

export class Misread extends Error {
    constructor(message, node) {
        super(message)
        this.position = node.from + 1
    }
}

const snake = name => name.replace(/[A-Z]/g, letter => `_${letter.toLowerCase()}`)

export function readQuery(text) {
    const tree = javascriptLanguage.parser.parse(text)
    tree.iterate({enter(node) {
        if (node.type.isError) throw new Misread("Something is missing here, or does not belong here.", node)
    }})
    const read = node => text.slice(node.from, node.to)
    const statements = children(tree.topNode)
    if (statements.length !== 1 || statements[0].name !== "ExpressionStatement") {
        throw new Misread("Write one query, as in: cities.find({name: \"Ulm\"})", statements[1] ?? tree.topNode)
    }

    // The chain from its end to its beginning: .limit(10), .sort(...), .find(...), cities
    const calls = []
    let node = statements[0].firstChild
    while (node.name === "CallExpression") {
        const member = node.firstChild
        if (member.name !== "MemberExpression") throw new Misread("A collection and a dot belong before this.", node)
        calls.unshift({name: snake(read(member.lastChild)), at: member.lastChild,
            values: children(node.getChild("ArgList")).map(argument => value(argument, read))})
        node = member.firstChild
    }
    const collection = nameOf(node, read)
    const [first, ...following] = calls
    if (!first) throw new Misread(`Say what to do with it, as in: ${collection}.find({})`, node)
    const names = ARGUMENTS[first.name]
    if (!names) throw new Misread(`There is no ${first.name}. There are: ${METHODS.join(", ")}.`, first.at)

    const body = {}
    first.values.forEach((argument, at) => {
        if (at < names.length) body[names[at]] = argument
        else for (const [option, chosen] of Object.entries(argument)) body[snake(option)] = chosen
    })
    for (const call of following) {
        if (!FOLLOWING.includes(call.name)) throw new Misread(`${call.name} cannot follow here.`, call.at)
        body[call.name] = call.values[0]
    }
    const method = first.name
    return {collection, method, body, path: `/collections/${encodeURIComponent(collection)}/${method}`}
}

/** The meaningful children of a node: no brackets, no commas. */
function children(node) {
    const nodes = []
    for (let child = node?.firstChild; child; child = child.nextSibling) {
        if (/^([A-Z]|null$)/.test(child.name) && !/Comment$/.test(child.name)) nodes.push(child)
    }
    return nodes
}

/** cities, db.cities, db["my cities"] */
function nameOf(node, read) {
    if (node.name === "VariableName") return read(node)
    if (node.name === "MemberExpression" && read(node.firstChild) === "db") {
        const last = children(node).at(-1)
        return last.name === "String" ? string(read(last)) : read(last)
    }
    throw new Misread("A query begins with the name of a collection.", node)
}

const MOMENTS = ["ISODate", "Date"]
const WRAPPED = {ObjectId: "$oid", UUID: "$uuid", Decimal128: "$numberDecimal",
    NumberDecimal: "$numberDecimal", NumberLong: "$numberLong"}

function value(node, read) {
    const text = read(node)
    switch (node.name) {
    case "Number": return numeral(text)
    case "String": return string(text)
    case "BooleanLiteral": return text === "true"
    case "null": return null
    case "RegExp": {
        const end = text.lastIndexOf("/")
        return {$regularExpression: {pattern: text.slice(1, end), options: text.slice(end + 1)}}
    }
    case "ArrayExpression": return children(node).map(item => value(item, read))
    case "ObjectExpression": return Object.fromEntries(children(node).map(property => {
        const [name, content] = [property.firstChild, property.lastChild]
        if (property.name !== "Property" || name === content) throw new Misread("Write name: value here.", property)
        return [name.name === "String" ? string(read(name)) : read(name), value(content, read)]
    }))
    case "UnaryExpression":
        if (node.lastChild.name === "Number" && text.startsWith("-")) return numeral(`-${read(node.lastChild)}`)
        break
    case "NewExpression": case "CallExpression": {
        const [name, parameters] = [node.getChild("VariableName"), children(node.getChild("ArgList"))]
        if (name && parameters.length < 2 && MOMENTS.includes(read(name))) return moment(parameters[0], node, read)
        if (name && parameters.length === 1 && WRAPPED[read(name)]) {
            return {[WRAPPED[read(name)]]: value(parameters[0], read)}
        }
    }
    }
    throw new Misread("Only values can stand here: text, numbers, objects, arrays, ObjectId(...), ISODate(...).", node)
}

/** As in MongoDB's shell: without a zone it is UTC, and without an argument it is now. */
function moment(argument, node, read) {
    const written = argument && value(argument, read)
    const text = typeof written === "string" && /T[\d:.]+$/.test(written) ? `${written}Z` : written
    const date = text === undefined ? new Date() : new Date(typeof text === "string" ? text : Number(text))
    if (Number.isNaN(date.getTime())) {
        throw new Misread("This is not a date. Write one as in ISODate(\"2020-12-31\").", node)
    }
    return {$date: date.toISOString()}
}

const ESCAPES = {n: "\n", t: "\t", r: "\r", b: "\b", f: "\f", v: "\v", 0: "\0", "\n": ""}

const string = text => text.slice(1, -1).replace(/\\(?:u\{([0-9a-f]+)\}|u([0-9a-f]{4})|x([0-9a-f]{2})|([^]))/gi,
    (_all, point, unit, byte, letter) => letter !== undefined ? ESCAPES[letter] ?? letter
        : String.fromCodePoint(parseInt(point ?? unit ?? byte, 16)))
