"""dbt: two workers build a project, each into its own schema. Then the sources change, and they build it again."""

import json
import os
import textwrap
from pathlib import Path
from urllib.parse import urlsplit

os.environ["DBT_SEND_ANONYMOUS_USAGE_STATS"] = "false"

from common import NAMES, SOURCES, URL, WORD, request, serve_requests, sql
from dbt.cli.main import dbtRunner

PROJECT = {
    "dbt_project.yml": "{name: shop, profile: shop, models: {+persist_docs: {relation: true, columns: true}}}",
    "seeds/region.csv": "name,manager\n" + "".join(f"region {number},m{number % 2}\n" for number in range(7)),
    "models/sales.sql": """
        SELECT s.*, c.region
        FROM {{ source('raw', 'sale') }} s JOIN {{ source('raw', 'customer') }} c ON c.id = s.customer_id""",
    "models/by_customer.sql": """
        {{ config(materialized='table', indexes=[{'columns': ['customer_id'], 'unique': true}]) }}
        SELECT customer_id, sum(amount) AS total, rank() OVER (ORDER BY sum(amount) DESC)::integer AS place
        FROM {{ ref('sales') }} GROUP BY 1""",
    "models/by_manager.sql": """
        {{ config(materialized='materialized_view', indexes=[{'columns': ['manager']}]) }}
        SELECT manager, sum(amount) AS total
        FROM {{ ref('sales') }} JOIN {{ ref('region') }} ON name = region GROUP BY 1""",
    "models/by_day.sql": """
        {{ config(materialized='incremental', unique_key='day', on_schema_change='append_new_columns') }}
        SELECT sold_at::date AS day, sum(amount) AS total FROM {{ ref('sales') }}
        {% if is_incremental() %} WHERE sold_at >= (SELECT max(day) FROM {{ this }}) {% endif %} GROUP BY 1""",
    "models/facts.sql": """
        {{ config(materialized='incremental', unique_key='id', incremental_strategy='merge') }}
        SELECT * FROM {{ ref('sales') }}
        {% if is_incremental() %} WHERE sold_at >= (SELECT max(sold_at) FROM {{ this }}) {% endif %}""",
    "models/schema.yml": """
        sources: [{name: raw, tables: [{name: sale}, {name: customer}]}]
        snapshots:
          - name: customers
            relation: source('raw', 'customer')
            config: {unique_key: id, strategy: timestamp, updated_at: updated_at}
        models:
          - name: by_customer
            description: What each has bought
            config: {contract: {enforced: true}}
            columns:
              - {name: customer_id, data_type: integer, constraints: [{type: not_null}], data_tests: [unique]}
              - {name: total, data_type: "numeric(12, 2)", description: in euros}
              - {name: place, data_type: integer}
          - name: facts
            columns:
              - {name: id, data_tests: [unique, not_null]}
              - name: region
                data_tests: [{relationships: {arguments: {to: "ref('region')", field: name}}}]""",
}


def dbt(target, *words):
    paths = ["--target-path", f"target-{target}", "--log-level-file", "none"]
    done = dbtRunner().invoke([*words, "--target", target, "--log-level", "none", *paths])
    assert done.success, done.exception or [result.message for result in done.result if result.status != "success"]


def migrate():
    url = urlsplit(URL)
    server = {"host": url.hostname, "port": url.port, "user": url.username, "dbname": url.path[1:]}
    server["password"] = url.password or ""
    outputs = {name: {"type": "postgres", "schema": name, "threads": 2, **server} for name in "ab"}
    for name, text in (PROJECT | {"profiles.yml": json.dumps({"shop": {"target": "a", "outputs": outputs}})}).items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(textwrap.dedent(text))
    sql(SOURCES)
    dbt("a", "seed")


def day():
    for _ in range(2):
        sql("INSERT INTO raw.sale SELECT max(id) + 1, 1, 5, max(sold_at) + interval '1 hour' FROM raw.sale")
        sql("UPDATE raw.customer SET region = 'region 0', updated_at = updated_at + interval '1 day' WHERE id <= 10")
        request()
        total = sql("SELECT sum(amount) FROM raw.sale")
        for schema in "ab":
            assert sql(f"SELECT sum(amount) FROM {schema}.facts") == total
            for model in ("by_customer", "by_manager", "by_day"):
                assert sql(f"SELECT sum(total) FROM {schema}.{model}") == total
    assert sql("SELECT count(dbt_valid_to) FROM b.customers") == [(10,)]
    dbt("a", "docs", "generate")
    model = json.loads(Path("target-a/catalog.json").read_text())["nodes"]["model.shop.by_customer"]
    assert model["metadata"]["comment"] == "What each has bought"
    assert model["columns"]["total"] == {"type": "numeric(12,2)", "index": 2, "name": "total", "comment": "in euros"}


{"migrate": migrate, "work": lambda: serve_requests(lambda: dbt(NAMES[0], "build")), "day": day}[WORD]()
