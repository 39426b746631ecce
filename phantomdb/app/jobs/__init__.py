"""Work outside of requests: the jobs of `@app.job`, and the retries of `@app.on_change` (docs/guides/jobs.md).

definition.py  what job() was given, and a job's arguments as JSON
lifecycle.py   what an App calls: to prepare, run and wait for its jobs and handlers
queue.py       the table job.queue, and what a failure does to a row of it
worker.py      the one thread in a cluster that works for a name, chosen by an advisory lock
dispatch.py    the worker of a job; that of a handler is in ../delivery.py
awaited.py     the event loop and the session of async jobs
sessions.py    the sessions that jobs get
schedule.py    the ticks of cron
"""
