"""SQLMesh, with its state in the database too: the day fills production, two workers each try a change in their own
environment, and the day promotes one of them."""

import os
from pathlib import Path
from urllib.parse import urlsplit

os.environ["SQLMESH__DISABLE_ANONYMIZED_ANALYTICS"] = "true"
os.environ["MAX_FORK_WORKERS"] = "1"  # a forked process would wait for the thread that reads a worker's input

from common import NAMES, SOURCES, URL, WORD, request, serve_requests, sql
from sqlmesh import Context
from sqlmesh.core.config import Config

MODELS = {
    "facts": """
        MODEL (name shop.facts, kind INCREMENTAL_BY_TIME_RANGE (time_column sold_at), grain id,
               audits (unique_values(columns := id), not_null(columns := amount)));
        SELECT id::int, customer_id::int, amount::numeric(8, 2), sold_at::timestamp FROM raw.sale
        WHERE sold_at BETWEEN @start_dt AND @end_dt""",
    "customers": """
        MODEL (name shop.customers, kind SCD_TYPE_2_BY_TIME (unique_key id), description 'With their history');
        SELECT id::int, region::text, updated_at::timestamp FROM raw.customer""",
    "by_customer": """
        MODEL (name shop.by_customer, kind INCREMENTAL_BY_UNIQUE_KEY (unique_key customer_id));
        SELECT customer_id, sum(amount)::numeric(12, 2) AS total FROM shop.facts GROUP BY customer_id""",
    "by_region": """
        MODEL (name shop.by_region, kind FULL);
        SELECT region, sum(total)::numeric(12, 2) AS total, 'VERSION' AS version
        FROM shop.by_customer JOIN shop.customers ON id = customer_id WHERE valid_to IS NULL GROUP BY region""",
}


def project(version):
    Path(version, "models").mkdir(parents=True, exist_ok=True)
    for name, text in MODELS.items():
        Path(version, "models", f"{name}.sql").write_text(text.replace("VERSION", version))
    url = urlsplit(URL)
    server = {"host": url.hostname, "port": url.port, "user": url.username, "database": url.path[1:]}
    server["password"] = url.password or ""
    gateways = {"shop": {"connection": {"type": "postgres", **server}}}
    defaults = {"dialect": "postgres", "start": "2020-01-01"}
    return Context(paths=version, config=Config(gateways=gateways, model_defaults=defaults, project="shop"))


def apply(version, environment="prod", **options):
    project(version).plan(environment, auto_apply=True, no_prompts=True, execution_time="2020-05-01", **options)


def migrate():
    sql(SOURCES)
    project("first").migrate()


def day():
    apply("first")
    request()
    total = sql("SELECT sum(amount) FROM raw.sale")[0][0]
    for schema, version in {"shop": "first", "shop__a": "a", "shop__b": "b"}.items():
        assert sql(f"SELECT version, sum(total) FROM {schema}.by_region GROUP BY 1") == [(version, total)]
    apply("a")
    sql("INSERT INTO raw.sale VALUES (0, 1, 5, '2020-05-01 12:00')")
    sql("UPDATE raw.customer SET region = 'region 0', updated_at = '2020-05-01 12:00' WHERE id <= 10")
    context = project("a")
    assert context.run(execution_time="2020-05-02", skip_janitor=True).is_success
    assert sql("SELECT version, sum(total) FROM shop.by_region GROUP BY 1") == [("a", total + 5)]
    assert sql("SELECT count(valid_to) FROM shop.customers") == [(10,)]
    context.invalidate_environment("b", sync=True)
    assert context.run_janitor(ignore_ttl=True)
    assert sql("SELECT to_regclass('shop__b.by_region')") == [(None,)]


{"migrate": migrate, "work": lambda: serve_requests(lambda: apply(NAMES[0], NAMES[0])), "day": day}[WORD]()
