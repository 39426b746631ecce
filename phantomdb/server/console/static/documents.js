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
const ALIASES = {count: "count_documents", get_indexes: "list_indexes"}
const FOLLOWING = ["sort", "skip", "limit", "hint", "projection", "collation"]
const WITHOUT_EFFECT = ["pretty", "to_array", "batch_size", "allow_disk_use", "comment"]
// What a count behind find() keeps of it. As in MongoDB's shell, count() ignores skip and limit.
const COUNTED = ["filter", "hint", "collation"]
const COUNTS = {count: COUNTED, size: [...COUNTED, "skip", "limit"], itcount: [...COUNTED, "skip", "limit"]}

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
    while (node.name === "CallExpression" && !isGetCollection(node, read)) {
        const member = node.firstChild
        if (member.name !== "MemberExpression") throw new Misread("A collection and a dot belong before this.", node)
        calls.unshift({name: snake(read(member.lastChild)), at: member.lastChild,
            values: children(node.getChild("ArgList")).map(argument => value(argument, read))})
        node = member.firstChild
    }
    const collection = nameOf(node, read)
    const [first, ...following] = calls
    if (!first) throw new Misread(`Say what to do with it, as in: ${collection}.find({})`, node)
    let method = ALIASES[first.name] ?? first.name
    const names = ARGUMENTS[method]
    if (!names) throw new Misread(`There is no ${first.name}. There are: ${METHODS.join(", ")}.`, first.at)

    const body = {}
    first.values.forEach((argument, at) => {
        if (at < names.length) body[names[at]] = argument
        else for (const [option, chosen] of Object.entries(argument)) body[snake(option)] = chosen
    })
    for (const call of following) {
        if (method === "find" && Object.hasOwn(COUNTS, call.name)) {
            for (const name of Object.keys(body)) if (!COUNTS[call.name].includes(name)) delete body[name]
            method = "count_documents"
        } else if (FOLLOWING.includes(call.name)) body[call.name] = call.values[0]
        else if (!WITHOUT_EFFECT.includes(call.name)) throw new Misread(`${call.name} cannot follow here.`, call.at)
    }
    if (method === "count_documents") body.filter ??= {}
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

const isGetCollection = (call, read) => /^db\s*\.\s*get(C|_c)ollection$/.test(read(call.firstChild))

/** cities, db.cities, db["my cities"], db.getCollection("my cities"), db.fs.files */
function nameOf(node, read) {
    if (node.name === "VariableName") return read(node)
    const last = children(node.name === "CallExpression" ? node.getChild("ArgList") : node).at(-1)
    if (node.name === "CallExpression" && last?.name === "String") return string(read(last))
    if (node.name === "MemberExpression") {
        const name = last.name === "String" ? string(read(last)) : read(last)
        return read(node.firstChild) === "db" ? name : `${nameOf(node.firstChild, read)}.${name}`
    }
    throw new Misread("A query begins with the name of a collection.", node)
}

const MOMENTS = ["ISODate", "Date"]
const WRAPPED = {ObjectId: "$oid", UUID: "$uuid", Decimal128: "$numberDecimal", NumberDecimal: "$numberDecimal",
    NumberLong: "$numberLong", Long: "$numberLong", NumberInt: "$numberInt", Int32: "$numberInt",
    Double: "$numberDouble"}
const MADE = {
    MinKey: () => ({$minKey: 1}), MaxKey: () => ({$maxKey: 1}),
    Timestamp: (t = 0, i = 0) => ({$timestamp: typeof t === "object" ? t : {t, i}}),
    BinData: (kind, base64) => ({$binary: {base64, subType: Number(kind).toString(16).padStart(2, "0")}}),
    RegExp: (pattern, options = "") => ({$regularExpression: {pattern, options}}),
}
const NAMED = {Infinity: {$numberDouble: "Infinity"}, "-Infinity": {$numberDouble: "-Infinity"},
    NaN: {$numberDouble: "NaN"}, MinKey: MADE.MinKey(), MaxKey: MADE.MaxKey()}

function value(node, read) {
    const text = read(node)
    if (Object.hasOwn(NAMED, text)) return NAMED[text]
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
        const values = parameters.map(parameter => value(parameter, read))
        if (name && values.length === 1 && Object.hasOwn(WRAPPED, read(name))) {
            return {[WRAPPED[read(name)]]: typeof values[0] === "string" ? values[0] : read(parameters[0])}
        }
        if (name && Object.hasOwn(MADE, read(name))) return MADE[read(name)](...values)
    }
    }
    throw new Misread("Only values can stand here: text, numbers, objects, arrays, ObjectId(...), ISODate(...).", node)
}

/** As in MongoDB's shell: without a zone it is UTC, and without an argument it is now. */
function moment(argument, node, read) {
    const written = argument && value(argument, read)
    const text = typeof written === "string" && /^[\d-]{10}[T ][\d:.]+$/.test(written)
        ? `${written.replace(" ", "T")}Z` : written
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
