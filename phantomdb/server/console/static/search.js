// Search in a table, by what its indexes offer (`searches` in the catalog): for words, or for the rows near a row.

import {button, element} from "./dom.js"
import {lineOf} from "./values.js"

const BM25 = "<@>", TS_RANK = "ts_rank"

const isText = ({ranking}) => ranking === BM25 || ranking === TS_RANK
const nameOf = ({columns}) => columns.join(", ")

/** The search for values near one of this column, if it has an index. */
export const vectorSearch = (relation, name) => relation.searches.find(one => !isText(one) && nameOf(one) === name)

/** The box for words, and the button that ends a search for near rows. `go(search)` shows another search. */
export class SearchForm {
    constructor(relation, go) {
        const names = relation.searches.filter(isText).map(nameOf)
        const submit = event => {
            event.preventDefault()
            const words = this.words.value.trim()
            go(words ? {name: this.names.value, words} : null)
        }
        this.words = element("input", {type: "search", id: "words", placeholder: 'tea "green leaves" -milk'})
        this.names = element("select", {"aria-label": "Search in", hidden: names.length < 2, onchange: submit},
            names.map(name => element("option", {value: name}, name)))
        this.near = button("", () => go(null), {class: "near", title: "Show all rows again", hidden: true})
        const label = element("label", {for: "words"}, names.length > 1 ? "search" : `search ${names}`)
        this.element = element("form", {class: "search", role: "search", onsubmit: submit,
            hidden: !relation.searches.length}, names.length > 0 && [label, this.names, this.words], this.near)
    }

    show({search}) {
        this.words.value = search?.words ?? ""
        for (const option of this.names.options) if (option.value === search?.name) option.selected = true
        this.near.hidden = !search?.near
        this.near.textContent = search?.near ? `× ${search.name} near ${lineOf(search.near.join(", "))}` : ""
    }
}
