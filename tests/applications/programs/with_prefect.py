"""Prefect: each worker is a server with all its services, and runs the flows that the day has scheduled. Then the day
asks what the dashboard would."""

import asyncio
import os
import socket
import threading
from datetime import UTC, datetime, timedelta
from pathlib import Path

from common import NAMES, URL, WORD, serve, until

RUNS = 12
if WORD == "work":
    listener = socket.create_server(("127.0.0.1", 0))
    Path(f"api-{NAMES[0]}").write_text(f"http://127.0.0.1:{listener.getsockname()[1]}/api")
if WORD != "migrate":
    os.environ["PREFECT_API_URL"] = Path(f"api-{NAMES[0] if NAMES else 'a'}").read_text()
os.environ |= {
    "PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY": "false",
    "PREFECT_HOME": str(Path("-".join(["prefect", *NAMES])).absolute()),
    "PREFECT_LOGGING_HANDLERS_CONSOLE_LEVEL": "WARNING",
    "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
    "PREFECT_SERVER_DATABASE_CONNECTION_TIMEOUT": "600",
    "PREFECT_SERVER_DATABASE_CONNECTION_URL": URL.replace("postgresql:", "postgresql+asyncpg:"),
    "PREFECT_SERVER_DATABASE_MIGRATE_ON_START": "false",
    "PREFECT_SERVER_DATABASE_TIMEOUT": "600",
    "PREFECT_SERVER_UI_ENABLED": "false",
}

import httpx  # noqa: E402
import prefect  # noqa: E402


@prefect.task(retries=1)
def charge(number):
    if number == 3 and prefect.runtime.task_run.run_count == 1:
        raise RuntimeError("not yet")
    return number * 10


@prefect.flow
def order(number: int):
    prefect.get_run_logger().info(f"{NAMES[0]} has charged {charge(number)}")


def post(path, **body):
    answer = httpx.post(os.environ["PREFECT_API_URL"] + path, json=body, timeout=600, trust_env=False)
    assert answer.is_success, (path, answer.text)
    return answer.json()


def migrate():
    from prefect.server.database import provide_database_interface

    asyncio.run(provide_database_interface().create_db())


def work():
    import uvicorn
    from prefect.flow_engine import run_flow
    from prefect.server.api.server import create_app

    server = uvicorn.Server(uvicorn.Config(create_app(), log_level="warning"))
    threading.Thread(target=server.run, args=[[listener]], daemon=True).start()
    until(lambda: server.started)

    def step():
        if not Path("pool").exists():
            return
        due = {"scheduled_before": datetime.now(UTC).isoformat(), "work_queue_names": [NAMES[0]]}
        for found in post("/work_pools/shop/get_scheduled_flow_runs", **due):
            run_id = found["flow_run"]["id"]
            assert post(f"/flow_runs/{run_id}/set_state", state={"type": "PENDING"})["status"] == "ACCEPT"
            with prefect.get_client(sync_client=True) as client:
                run = client.read_flow_run(run_id)
            run_flow(order, flow_run=run, parameters=run.parameters)

    serve(step)
    os._exit(0)  # the client's threads would complain that their server has gone


def day():
    post("/work_pools/", name="shop", type="process")
    for name in "ab":
        post("/work_pools/shop/queues", name=name)
    flow = post("/flows/", name="order")
    schedules = [{"schedule": {"cron": "0 0 1 1 *"}, "active": False}]
    deployment = post("/deployments/", name="daily", flow_id=flow["id"], work_pool_name="shop", schedules=schedules)
    for number in range(RUNS):
        run = {"parameters": {"number": number}, "work_queue_name": "ab"[number % 2], "tags": [f"t{number % 3}"]}
        post(f"/deployments/{deployment['id']}/create_flow_run", **run)
    Path("pool").touch()

    own, is_done = {"name": {"any_": ["order"]}}, {"state": {"type": {"any_": ["COMPLETED"]}}}
    until(lambda: post("/flow_runs/count", flows=own, flow_runs=is_done) == RUNS)
    until(lambda: post("/task_runs/count", flows=own, task_runs=is_done) == RUNS)
    runs = post("/flow_runs/filter", flows=own, sort="START_TIME_DESC")
    logs = {"flow_run_id": {"any_": [run["id"] for run in runs]}}
    wanted = {f"{'ab'[number % 2]} has charged {number * 10}" for number in range(RUNS)}
    until(lambda: wanted <= {line["message"] for line in post("/logs/filter", logs=logs)})

    assert post("/flow_runs/count", flow_runs={"tags": {"all_": ["t1"]}}) == RUNS // 3
    assert len(post("/flow_runs/paginate", sort="START_TIME_DESC", limit=20, page=2)["results"]) == 20
    now, hour = datetime.now(UTC), timedelta(hours=1)
    period = {"history_start": (now - 4 * hour).isoformat(), "history_end": (now + hour).isoformat()}
    history = post("/flow_runs/history", flows=own, history_interval_seconds=3600, **period)
    assert sum(state["count_runs"] for bucket in history for state in bucket["states"]) == RUNS
    assert post("/ui/flow_runs/count-task-runs", flow_run_ids=[runs[0]["id"]]) == {runs[0]["id"]: 1}
    with httpx.Client(base_url=os.environ["PREFECT_API_URL"], timeout=600, trust_env=False) as api:
        assert len(api.get(f"/flow_runs/{runs[0]['id']}/graph-v2").json()["nodes"]) == 1
        assert api.delete(f"/flow_runs/{runs[0]['id']}").is_success
    completed = {"event": {"name": ["prefect.flow-run.Completed"]}}
    until(lambda: post("/events/filter", filter=completed)["total"] == RUNS)
    assert post("/events/count-by/event", filter=completed)[0]["count"] == RUNS


{"migrate": migrate, "work": work, "day": day}[WORD]()
