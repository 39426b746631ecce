// Graphile Worker: the day adds jobs, which two workers note in a table.
import assert from "node:assert/strict"
import { Logger, makeWorkerUtils, run } from "graphile-worker"
import { name, range, serve, until, url, word } from "./common.mjs"

const JOBS = 200
const isComplaint = (level, message) => ["error", "warning"].includes(level) && !message.includes("not yet")
const logger = new Logger(() => (level, message) => isComplaint(level, message) && console.error(message))
const options = { connectionString: url, logger }
const utils = await makeWorkerUtils(options)
const sql = async (text, values) => (await utils.withPgClient((client) => client.query(text, values))).rows

async function migrate() {
    await utils.migrate()
    await sql("CREATE TABLE IF NOT EXISTS done (id serial, task text, number integer, worker text)")
}

async function work() {
    const note = ({ number }, { job, query }) =>
        query("INSERT INTO done VALUES (DEFAULT, $1, $2, $3)", [job.task_identifier, number, name])
    const flaky = (payload, helpers) =>
        helpers.job.attempts === 1 ? Promise.reject(new Error("not yet")) : note(payload, helpers)
    const taskList = { mail: note, serial: note, flaky, tick: note }
    const runner = await run({ ...options, concurrency: 2, pollInterval: 500, taskList, crontab: "0 0 1 1 * tick" })
    await serve()
    await runner.stop()
}

async function day() {
    const flaky = await utils.addJob("flaky", { number: 7 })
    for (const number of range(JOBS)) await utils.addJob("mail", { number }, { priority: number % 3 })
    await sql(`SELECT graphile_worker.add_job('serial', json_build_object('number', n), 'one', priority := n)
               FROM generate_series(0, 19) n`)
    await until(async () => (await sql("SELECT FROM done")).length >= JOBS + 21)
    const done = await sql("SELECT * FROM done ORDER BY id")
    const of = (task) => done.filter((row) => row.task === task).map((row) => row.number)
    assert.deepEqual([of("mail").sort((a, b) => a - b), of("serial"), of("flaky")], [range(JOBS), range(20), [7]])
    assert.deepEqual(new Set(done.map((row) => row.worker)), new Set(["a", "b"]))
    await until(async () => !(await sql("SELECT FROM graphile_worker.jobs WHERE id = $1", [flaky.id])).length)

    const later = { runAt: new Date("2100-01-01"), jobKey: "once" }
    const first = await utils.addJob("mail", [1], later)
    const second = await utils.addJob("mail", [2], { ...later, jobKeyMode: "preserve_run_at" })
    assert.deepEqual([second.id, second.payload, second.revision], [first.id, [1, 2], 1]) // lists are joined
    assert.equal((await utils.rescheduleJobs([first.id], { priority: 5, runAt: later.runAt }))[0].priority, 5)
    assert.equal((await utils.permanentlyFailJobs([first.id], "no use"))[0].last_error, "no use")
    await utils.forceUnlockWorkers(["gone"])
    await utils.cleanup({ tasks: ["DELETE_PERMAFAILED_JOBS", "GC_JOB_QUEUES"] })
    assert.deepEqual(await utils.completeJobs([first.id]), [])
}

await { migrate, work, day }[word]()
await utils.release()
