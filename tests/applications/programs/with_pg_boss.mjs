// pg-boss: the day sends jobs, which two workers note in a table.
import assert from "node:assert/strict"
import PgBoss from "pg-boss"
import { name, range, serve, until, url, word } from "./common.mjs"

const JOBS = 100
const boss = new PgBoss({ connectionString: url, maintenanceIntervalSeconds: 1, monitorStateIntervalSeconds: 1 })
boss.on("error", console.error)
await boss.start()
const sql = async (text, values) => (await boss.getDb().executeSql(text, values)).rows

async function migrate() {
    await sql("CREATE TABLE IF NOT EXISTS done (queue text, number integer, worker text)")
    await boss.createQueue("dead")
    await boss.createQueue("mail")
    await boss.createQueue("flaky", { retryLimit: 1, retryDelay: 0, deadLetter: "dead" })
    for (const policy of ["short", "singleton", "stately"]) await boss.createQueue(policy, { policy })
}

async function work() {
    const note = (job) => sql("INSERT INTO done VALUES ($1, $2, $3)", [job.name, job.data.number, name])
    const options = { batchSize: 5, pollingIntervalSeconds: 0.5 }
    await boss.work("mail", options, (jobs) => Promise.all(jobs.map(note)))
    await boss.work("dead", options, (jobs) => Promise.all(jobs.map(note)))
    await boss.work("flaky", options, async (jobs) => {
        await Promise.all(jobs.map(note))
        throw new Error("it never works")
    })
    await serve()
}

async function day() {
    const numbers = range(JOBS)
    await boss.insert(numbers.slice(1).map((number) => ({ name: "mail", data: { number }, priority: number % 3 })))
    await boss.subscribe("signup", "mail")
    await boss.publish("signup", { number: 0 })
    const flaky = await boss.send("flaky", { number: 7 })
    await until(async () => (await sql("SELECT FROM done")).length >= JOBS + 3)
    const done = await sql("SELECT * FROM done ORDER BY number")
    const of = (queue) => done.filter((row) => row.queue === queue).map((row) => row.number)
    assert.deepEqual([of("mail"), of("flaky"), of("dead")], [numbers, [7, 7], [7]])
    assert.deepEqual(new Set(done.map((row) => row.worker)), new Set(["a", "b"]))
    assert.equal((await boss.getJobById("flaky", flaky)).state, "failed")

    const first = await boss.send("short", {})
    assert.equal(await boss.send("short", {}), null)
    await boss.cancel("short", first)
    await boss.resume("short", first)
    assert.equal(await boss.getQueueSize("short"), 1)
    assert.deepEqual((await boss.fetch("short")).map((job) => job.id), [first])
    await boss.complete("short", first, { sent: true })
    assert.deepEqual((await boss.getJobById("short", first)).output, { sent: true })

    const slow = await boss.send("singleton", {}, { expireInSeconds: 1, retryLimit: 0 })
    assert.equal((await boss.fetch("singleton")).length, 1)
    await until(async () => (await boss.getJobById("singleton", slow)).state === "failed") // by a worker's maintenance

    const sent = []
    for (const _ of [1, 2, 3]) sent.push(await boss.sendThrottled("stately", {}, {}, 3600))
    assert.ok(sent[0] && sent.includes(null)) // an hour may end between two of them
    await boss.schedule("mail", "0 0 1 1 *", { number: -1 })
    assert.equal((await boss.getSchedules()).length, 1)
    await boss.unschedule("mail")

    await sql("UPDATE pgboss.job SET completed_on = completed_on - interval '1 day' WHERE name = 'short'")
    await until(async () => (await boss.getJobById("short", first)) === null)
    assert.equal((await boss.getJobById("short", first, { includeArchive: true })).state, "completed")
    await boss.purgeQueue("stately")
    await boss.deleteQueue("stately")
    assert.equal(await boss.getQueue("stately"), null)
}

await { migrate, work, day }[word]()
await boss.stop()
