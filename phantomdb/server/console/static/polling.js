// Keeps a page current by polling. When the server fails or is late, what the page shows is marked as old.

import {element} from "./dom.js"

const LATE_MS = 5_000

export class Polling {
    /** `fill` puts each result of `read()` into `content`, every `everyMs` if that is given. `age` is called when the
     * content has become old. `problem` is the element that says so. */
    constructor({content, everyMs, read, fill, age}) {
        Object.assign(this, {content, everyMs, read, fill, age})
        this.problem = element("p", {class: "problem", role: "alert"})
    }

    /** Reads now, in place of any read that is under way. */
    async look() {
        if (this.isEnded) return
        clearTimeout(this.timer)
        const timer = this.timer = setTimeout(() => this.#say("The server is slow to answer."), LATE_MS)
        const [{value, reason: error}] = await Promise.allSettled([this.read()])
        if (this.timer !== timer || this.isEnded) return
        clearTimeout(timer)
        if (this.everyMs && error?.status !== 401) {           // or it would ask for the key again and again
            this.timer = setTimeout(() => this.look(), this.everyMs)
        }
        if (error) return this.#say(error.message)
        this.readAt = new Date()
        this.problem.textContent = ""
        this.content.classList.remove("old")
        this.fill(value)
    }

    end() {
        this.isEnded = true
        clearTimeout(this.timer)
    }

    /** Writes only a change, because screen readers announce each write. */
    #say(reason) {
        const text = this.readAt ? `${reason}\nBelow is what was known at ${this.readAt.toLocaleTimeString()}.` : reason
        if (this.problem.textContent !== text) this.problem.textContent = text
        this.content.classList.add("old")
        this.age?.()
    }
}
