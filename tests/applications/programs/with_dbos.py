"""DBOS: the day is a client that enqueues workflows, which two workers run."""

import psycopg
from common import NAMES, URL, WORD, serve
from dbos import DBOS, DBOSClient

ORDERS = 30


@DBOS.step(retries_allowed=True, interval_seconds=0.01)
def charge(number):
    with psycopg.connect(URL) as connection:
        connection.execute("INSERT INTO charge VALUES (%s, %s)", [number, NAMES[0]])
    return number * 10


@DBOS.workflow()
def receipt(amount):
    return f"paid {amount}"


@DBOS.workflow()
def order(number):
    amount = charge(number)
    DBOS.set_event("amount", amount)
    DBOS.sleep(0.01)
    return DBOS.start_workflow(receipt, amount).get_result()


@DBOS.workflow()
def approval():
    DBOS.set_event("state", "waiting")
    answer = DBOS.recv("answer", timeout_seconds=600)
    for part in answer:
        DBOS.write_stream("parts", part)
    DBOS.close_stream("parts")
    return answer


def work():
    DBOS(
        config={
            "name": "shop",
            "system_database_url": URL,
            "executor_id": NAMES[0],
            "application_version": "1",
            "log_level": "ERROR",
        }
    )
    DBOS.launch()
    DBOS.register_queue("orders", worker_concurrency=2, polling_interval_sec=0.1)
    DBOS.register_queue("limited", global_concurrency=2, limiter={"limit": 50, "period": 1}, polling_interval_sec=0.1)
    DBOS.register_queue("tenants", partition_concurrency=1, polling_interval_sec=0.1)
    serve()
    DBOS.destroy()


def day():
    client = DBOSClient(system_database_url=URL)

    def enqueue(number, queue, **options):
        options = {"workflow_name": "order", "queue_name": queue, "workflow_id": f"order-{number}", **options}
        return client.enqueue(options, number)

    handles = [enqueue(number, "orders", priority=1 + number % 3) for number in range(ORDERS - 10)]
    handles += [enqueue(number, "limited", deduplication_id=str(number)) for number in range(ORDERS - 10, ORDERS - 5)]
    handles += [enqueue(number, "tenants", queue_partition_key=str(number % 2)) for number in range(ORDERS - 5, ORDERS)]
    assert [handle.get_result() for handle in handles] == [f"paid {number * 10}" for number in range(ORDERS)]
    assert enqueue(3, "orders").get_result() == "paid 30"  # known by its id, so it does not run again
    assert client.get_event("order-7", "amount") == 70
    with psycopg.connect(URL) as connection:
        charges = connection.execute("SELECT number, worker FROM charge ORDER BY number").fetchall()
    assert [number for number, _ in charges] == list(range(ORDERS))
    assert {worker for _, worker in charges} == {"a", "b"}

    waiting = client.enqueue({"workflow_name": "approval", "queue_name": "orders", "workflow_id": "approval"})
    assert client.get_event("approval", "state", timeout_seconds=600) == "waiting"
    client.send("approval", ["yes", "now"], "answer")
    assert waiting.get_result() == list(client.read_stream("approval", "parts")) == ["yes", "now"]

    assert len(client.list_workflows(name="order", status="SUCCESS")) == ORDERS
    assert client.list_workflow_steps("order-1")[0]["function_name"] == "charge"
    assert client.fork_workflow("order-1", 2).get_result() == "paid 10"
    parked = enqueue(ORDERS, "nobody listens")
    assert [status.workflow_id for status in client.list_queued_workflows(queue_name="nobody listens")] == ["order-30"]
    client.cancel_workflow("order-30")
    assert parked.get_status().status == "CANCELLED"
    assert client.resume_workflow("order-30", queue_name="orders").get_result() == "paid 300"
    client.delete_workflow("order-2", delete_children=True)
    assert not client.list_workflows(workflow_ids=["order-2"])
    client.destroy()


def migrate():
    DBOS.migrate(URL)
    with psycopg.connect(URL) as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS charge (number integer, worker text)")


{"migrate": migrate, "work": work, "day": day}[WORD]()
