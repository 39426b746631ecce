// What the scripts for Node share: their arguments, and how they wait.
import { setTimeout } from "node:timers/promises"

export const [url, word, name] = process.argv.slice(2)
export const range = (count) => [...Array(count).keys()]

// The shop of history/shop.sql: each product's stock, and how many purchases a day brings.
export const STOCK = 1_000_000
export const PURCHASES = 200

export async function until(condition) {
    while (!(await condition())) await setTimeout(100)
}

// A worker's life: it takes steps until its input ends, and rests after one that found nothing to do.
export async function serve(step = () => false) {
    let isOver = false
    process.stdin.on("end", () => (isOver = true)).resume()
    console.log("ready")
    while (!isOver) if (!(await step())) await setTimeout(100)
}
