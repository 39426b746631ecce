// The text editor: CodeMirror with the three languages, and names from the catalog.
//
// It lives in a shadow root: there CodeMirror adopts its styles as objects, which a strict Content-Security-Policy
// allows, while it would write <style> elements into a page.

import {
    Compartment, EditorState, EditorView, HighlightStyle, PostgreSQL, Prec, acceptCompletion, basicSetup,
    keymap, placeholder, setDiagnostics, sql, syntaxHighlighting, syntaxTree, tags,
} from "./vendor/codemirror.js"
import {prefixOf, request} from "./api.js"
import {quoted} from "./catalog.js"

const LOOK = EditorView.theme({
    "&": {height: "100%", backgroundColor: "var(--paper)", color: "var(--ink)", fontSize: "13.5px"},
    "&.cm-focused": {outline: "none"},
    ".cm-scroller": {fontFamily: "var(--mono)", lineHeight: "1.55"},
    ".cm-content": {caretColor: "var(--accent)", padding: "10px 0"},
    ".cm-cursor": {borderLeftColor: "var(--accent)", borderLeftWidth: "2px"},
    ".cm-gutters": {backgroundColor: "var(--paper)", color: "var(--quiet)", border: "none"},
    ".cm-activeLine, .cm-activeLineGutter": {backgroundColor: "var(--line-at)"},
    "&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground":
        {background: "var(--chosen)"},
    ".cm-selectionMatch": {backgroundColor: "var(--chosen)"},
    "&.cm-focused .cm-matchingBracket": {backgroundColor: "var(--chosen)", outline: "1px solid var(--edge)"},
    ".cm-placeholder": {color: "var(--quiet)"},
    ".cm-tooltip": {backgroundColor: "var(--raised)", color: "var(--ink)", border: "1px solid var(--edge)",
        borderRadius: "6px", boxShadow: "var(--shadow)", overflow: "hidden"},
    ".cm-tooltip.cm-tooltip-autocomplete > ul": {fontFamily: "var(--mono)", fontSize: "13px", maxHeight: "16em"},
    ".cm-tooltip.cm-tooltip-autocomplete > ul > li": {padding: "3px 10px"},
    ".cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]":
        {backgroundColor: "var(--accent)", color: "var(--on-accent)"},
    ".cm-completionIcon": {display: "none"},
    ".cm-completionDetail": {float: "right", marginLeft: "2em", fontStyle: "normal", opacity: 0.75},
    ".cm-panels": {backgroundColor: "var(--raised)", color: "var(--ink)"},
    ".cm-diagnostic-error": {borderLeftColor: "var(--bad)"},
    ".cm-lintRange-error": {backgroundImage: "none", textDecoration: "underline wavy var(--bad)",
        textUnderlineOffset: "3px"},
})

const COLOURS = syntaxHighlighting(HighlightStyle.define([
    {tag: [tags.keyword, tags.operatorKeyword], color: "var(--code-word)"},
    {tag: [tags.string, tags.special(tags.string), tags.regexp], color: "var(--code-text)"},
    {tag: [tags.number, tags.bool, tags.null, tags.atom], color: "var(--code-number)"},
    {tag: [tags.comment], color: "var(--quiet)", fontStyle: "italic"},
    {tag: [tags.typeName, tags.standard(tags.name), tags.function(tags.variableName)], color: "var(--code-name)"},
    {tag: [tags.propertyName, tags.attributeName], color: "var(--code-name)"},
]))

export class Editor {
    /** `keys`: CodeMirror's key bindings, which go before all others. */
    constructor({label, text = "", keys = [], onChange} = {}) {
        this.element = document.createElement("div")
        this.element.className = "editor"
        const root = this.element.attachShadow({mode: "open"})
        this.language = new Compartment()
        this.words = new Compartment()
        this.view = new EditorView({root, parent: root, state: EditorState.create({doc: text, extensions: [
            Prec.highest(keymap.of([...keys, {key: "Tab", run: acceptCompletion}])),
            basicSetup, LOOK, COLOURS, EditorView.lineWrapping,
            this.language.of([]), this.words.of(worded(label, "")),
            EditorView.updateListener.of(update => update.docChanged && onChange?.(this.text)),
        ]})})
    }

    get text() { return this.view.state.doc.toString() }

    set text(text) {
        this.view.dispatch({changes: {from: 0, to: this.view.state.doc.length, insert: text},
            selection: {anchor: text.length}})
    }

    focus() { this.view.focus() }

    /** Switches the language. `hint` is shown while the editor is empty. */
    async speak(language, catalog, label, hint = "") {
        const loading = this.loading = LANGUAGES[language](catalog), support = await loading
        if (this.loading !== loading) return                   // changed again while it was loading
        this.view.dispatch({effects: [this.language.reconfigure(support), this.words.reconfigure(worded(label, hint))]})
    }

    /** What is selected, {text, from}; or else all text, with the `cursor` in it. */
    source() {
        const {state} = this.view, {from, to} = state.selection.main
        return from === to ? {text: this.text, from: 0, cursor: from} : {text: state.sliceDoc(from, to), from}
    }

    /** Marks the word at `position` in the text; null removes the mark. */
    mark(position, message) {
        const {state} = this.view, marks = []
        if (position !== null) {
            const at = Math.min(Math.max(position, 0), state.doc.length)
            const word = state.wordAt(at)
            const from = word && word.from === at ? at : Math.min(at, Math.max(state.doc.length - 1, 0))
            marks.push({from, to: word?.from === at ? word.to : Math.min(from + 1, state.doc.length), message,
                severity: "error"})
        }
        this.view.dispatch(setDiagnostics(state, marks))
        if (marks.length) this.view.dispatch({effects: EditorView.scrollIntoView(marks[0].from)})
    }
}

const worded = (label, hint) => [EditorView.contentAttributes.of({"aria-label": label}), placeholder(hint)]

// ---------------------------------------------------------------- languages

const LANGUAGES = {
    sql(catalog) {
        const schema = {}
        for (const {schema: within, name, columns} of catalog.relations) {
            const named = columns.map(column => ({label: column.name, detail: column.type, type: "property"}))
            ;(schema[within] ??= {})[name] = {self: {label: name, type: "class", detail: "table"}, children: named}
        }
        return [sql({dialect: PostgreSQL, schema, defaultSchema: "public", upperCaseKeywords: true}),
            PostgreSQL.language.data.of({autocomplete: columnNames(catalog)})]
    },

    async documents(catalog) {
        const {javascriptLanguage} = await import("./vendor/codemirror-javascript.js")
        const {METHODS} = await import("./documents.js")
        return [javascriptLanguage, javascriptLanguage.data.of({autocomplete: documentNames(catalog, METHODS)})]
    },

    async graphql({database}) {
        const {graphql, buildClientSchema} = await import("./vendor/codemirror-graphql.js")
        try {
            const {data} = await request("POST", `${prefixOf(database)}/graphql`, {query: INTROSPECTION})
            return graphql(buildClientSchema(data))
        } catch {
            return graphql()                                   // without completion; running says what is wrong
        }
    },
}

const BEFORE_NO_COLUMN = /((^|;)\s*|\.|\b(from|join|into|update|table)\s+)$/i

/** Completes the columns of the tables that the text names, or else of all. CodeMirror offers them only after a dot. */
const columnNames = ({relations}) => context => {
    const {state, pos, explicit} = context, word = context.matchBefore(/[\p{L}\d_]*$/u)
    if (word.from === word.to && !explicit || /^\d/.test(word.text)
        || /String|Comment|Quoted/.test(syntaxTree(state).resolveInner(pos, -1).name)
        || BEFORE_NO_COLUMN.test(state.sliceDoc(Math.max(word.from - 200, 0), word.from))) return null
    const text = state.doc.toString().toLowerCase()
    const named = relations.filter(({name}) => text.includes(name.toLowerCase()))
    const options = (named.length ? named : relations).flatMap(({columns}) => columns.map(({name, type}) =>
        ({label: name, apply: quoted(name), detail: type, type: "property", boost: 99})))
    return {from: word.from, options, validFor: /^[\p{L}\d_]*$/u}
}

const OPERATORS = `$eq $ne $gt $gte $lt $lte $in $nin $exists $regex $elemMatch $and $or $not $set $unset $inc $push
$match $group $sort $limit $project $unwind $lookup $sum $avg $min $max $first`.split(/\s+/)

/** Completes collections, then methods after a dot, then fields and operators. */
const documentNames = (catalog, methods) => context => {
    const word = context.matchBefore(/[$\w]*$/)
    if (!word || word.from === word.to && !context.explicit && context.matchBefore(/\.$/) === null) return null
    const before = context.state.sliceDoc(0, word.from)
    const relations = catalog.relations.filter(({kind, schema}) => kind !== "view" && schema === "public")
    const names = relations.map(relation => relation.name)
    const name = before.match(/(?:^|db\.)\s*([\w]+)\s*\./)?.[1]
    const option = type => label => ({label, type})
    let options
    if (!before.includes("(")) {
        const isMethod = /\w\.$/.test(before) && !/(^|\s)db\.$/.test(before)
        options = isMethod ? methods.map(option("function")) : names.map(option("class"))
    } else {
        const fields = relations.find(relation => relation.name === name)?.columns ?? []
        options = [...fields.map(({name, type}) => ({label: name, type: "property", detail: type})),
            ...OPERATORS.map(option("keyword"))]
    }
    return {from: word.from, options, validFor: /^[$\w]*$/}
}

const INTROSPECTION = `query Schema { __schema {
  queryType { name } mutationType { name } subscriptionType { name }
  directives { name description locations args { ...Input } }
  types { kind name description inputFields { ...Input } interfaces { ...Type } possibleTypes { ...Type }
    enumValues(includeDeprecated: true) { name description isDeprecated deprecationReason }
    fields(includeDeprecated: true) { name description isDeprecated deprecationReason args { ...Input }
      type { ...Type } } } } }
fragment Input on __InputValue { name description type { ...Type } defaultValue }
fragment Type on __Type { kind name ofType { kind name ofType { kind name ofType { kind name ofType { kind name
  ofType { kind name } } } } } }`
