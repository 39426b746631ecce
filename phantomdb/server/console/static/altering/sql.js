// What a user has typed, as a part of a statement. Names are quoted, and values become literals. Types and expressions
// are SQL, and must end where their field ends: else they would change the meaning of what follows them.

/** A field is empty that the statement needs. That is no mistake yet. */
export class Unfinished extends Error {}

export function needed(text, what) {
    if (!text.trim()) throw new Unfinished(`It needs ${what}.`)
    return text
}

const LETTER = String.raw`a-z_\u0080-\uffff`
const TOKEN = new RegExp([
    String.raw`e'(?:[^'\\]|\\.|'')*'(?!')`, "e'", "'[^']*'", '"[^"]*"', String.raw`[${LETTER}][${LETTER}\d$]*`,
    String.raw`--[^\n\r]*`, String.raw`/\*`, String.raw`\$(?:[${LETTER}][${LETTER}\d]*)?\$`, "."].join("|"), "isy")

/** The position after the comment whose text begins at `at`, or -1. Comments nest. */
function commentEnd(text, at) {
    let depth = 1
    for (const mark of text.slice(at).matchAll(/\/\*|\*\//g)) {
        depth += mark[0] === "/*" ? 1 : -1
        if (!depth) return at + mark.index + 2
    }
    return -1
}

/** The text of a field that holds one piece of SQL. `what` names it in errors. */
export function fragment(typed, what) {
    const text = typed.trim(), refusal = fault => new Error(`${what} has ${fault}.`)
    let depth = 0, token = ""
    for (let at = 0; at < text.length;) {
        TOKEN.lastIndex = at
        token = TOKEN.exec(text)[0]
        at += token.length
        if (token === "/*") at = commentEnd(text, at)
        else if (/^\$.*\$$/.test(token)) at = text.includes(token, at) ? text.indexOf(token, at) + token.length : -1
        else if (token === "(" || token === "[") depth++
        else if (token === ")" || token === "]") depth--
        if (at < 0 || /^(e?'|")$/i.test(token)) throw refusal("a quote or a comment that does not end")
        if (depth < 0) throw refusal("a bracket that closes nothing")
        if (token === ";" || token === "," && !depth) throw refusal(`a “${token}” outside of quotes`)
    }
    if (depth) throw refusal("a bracket that is not closed")
    return token.startsWith("--") ? `${text}\n` : text
}

/** An expression in parentheses. */
export const enclosed = (typed, what) => `(${fragment(typed, what)})`
