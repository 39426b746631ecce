// "Run as": the role and the claims with which the query page's statements run. The server allows it to admins.

import {runAs} from "./api.js"
import {button, dialog, element} from "./dom.js"

export class Identity {
    constructor() {
        this.role = this.claims = ""
        this.element = button("Run as…", () => this.#ask())
    }

    /** It applies to requests only while the query page is shown. */
    apply(isShown) {
        const ascii = text => text.replace(/[^ -~]/g, one => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`)
        runAs(!isShown || !this.role ? {} : {"PhantomDB-Role": encodeURIComponent(this.role),
            ...this.claims && {"PhantomDB-Claims": ascii(this.claims.replace(/[\t\r\n]/g, " "))}})
    }

    #ask() {
        const role = element("input", {id: "as-role", value: this.role, placeholder: "empty: your own"})
        const claims = element("textarea", {id: "as-claims", rows: 4, placeholder: '{"sub": "ada"}',
            oninput: () => claims.setCustomValidity(isObject(claims.value) ? "" : "Claims are a JSON object")},
        this.claims)
        dialog("Run as", element("form", {method: "dialog", class: "identity", onsubmit: () => {
            Object.assign(this, {role: role.value.trim(), claims: claims.value.trim()})
            this.element.textContent = this.role ? `As ${this.role}` : "Run as…"
            this.element.classList.toggle("other", Boolean(this.role))
            this.apply(true)
        }}, element("label", {for: "as-role"}, "Role"), role,
        element("label", {for: "as-claims"}, "Claims, as a token would have them"), claims,
        element("button", {class: "main"}, "Go on")))
        role.focus()
    }
}

function isObject(text) {
    try {
        return !text.trim() || text.trim().startsWith("{") && Boolean(JSON.parse(text))
    } catch {
        return false
    }
}
