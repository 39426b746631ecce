// Who the requests are from: the key in use, and "Run as", the role and the claims with which an admin's queries run.
// Both stay in the tab, for the console and for GraphiQL.

import {key, request} from "./api.js"
import {button, dialog, element} from "./dom.js"

const RUN_AS = "phantomdb.runAs"

/** A button with the name of the key, which leads to signing out. Without a key it is hidden. */
export function keyButton() {
    let sender
    const signOut = () => {
        sessionStorage.clear()
        location.reload()
    }
    const tell = () => dialog("Key", element("form", {method: "dialog", class: "stacked", onsubmit: signOut},
        element("p", {}, sender ? `This tab uses the key ${sender.name}, with the role ${sender.role}.`
            : "This tab has a key that the server has not confirmed."),
        element("button", {class: "main"}, "Sign out")))
    const opener = button("", tell, {id: "signed-in", class: "quiet", title: "The key in use"})
    async function show() {
        sender = undefined
        opener.hidden = !key()
        opener.textContent = "Key"
        if (key()) sender = await request("GET", "/caller").catch(() => undefined)
        if (sender) opener.textContent = `Key: ${sender.name}`
    }
    addEventListener("keychange", show)
    show()
    return opener
}

export class Identity {
    /** `changed` is called after the user has chosen another one. */
    constructor(changed) {
        this.element = button("", () => this.#ask(changed))
        this.#become(JSON.parse(sessionStorage.getItem(RUN_AS)) ?? {role: "", claims: ""})
    }

    get headers() {
        const ascii = text => text.replace(/[^ -~]/g, one => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`)
        return !this.role ? {} : {"PhantomDB-Role": encodeURIComponent(this.role),
            ...this.claims && {"PhantomDB-Claims": ascii(this.claims.replace(/[\t\r\n]/g, " "))}}
    }

    #become({role, claims}) {
        Object.assign(this, {role, claims})
        sessionStorage.setItem(RUN_AS, JSON.stringify({role, claims}))
        this.element.textContent = role ? `As ${role}` : "Run as…"
        this.element.classList.toggle("other", Boolean(role))
    }

    #ask(changed) {
        const role = element("input", {id: "as-role", value: this.role, placeholder: "empty: your own"})
        const claims = element("textarea", {id: "as-claims", rows: 4, placeholder: '{"sub": "ada"}',
            oninput: () => claims.setCustomValidity(isObject(claims.value) ? "" : "Claims are a JSON object")},
        this.claims)
        dialog("Run as", element("form", {method: "dialog", class: "stacked", onsubmit: () => {
            this.#become({role: role.value.trim(), claims: claims.value.trim()})
            changed()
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
