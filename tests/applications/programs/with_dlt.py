"""dlt: two workers load nested records into the same tables, twice. The second load changes rows and adds a column."""

import os
from datetime import date
from decimal import Decimal

os.environ["RUNTIME__DLTHUB_TELEMETRY"] = "false"
os.environ["DLT_DATA_DIR"] = os.getcwd()  # for root it would not be in the home

import dlt
from common import NAMES, URL, WORD, request, serve_requests, sql

SALES = 1000  # of each worker in a load


def pipeline(name):
    destination = dlt.destinations.postgres(URL.replace("@", ":none@"), staging_dataset_name_layout=f"%s_{name}")
    return dlt.pipeline(name, destination=destination, dataset_name="shop")


def sale(number, updated):
    lines = [{"product": f"it's {line}\n"} for line in range(1 + updated)]
    return {"id": number, "amount": Decimal("0.25") * updated, "updated": updated, "lines": lines}


def sales(rows):
    return dlt.resource(rows, name="sale", write_disposition="merge", primary_key="id")


def migrate():
    pipeline("first").run(sales([sale(0, 0)]))


def load():
    """Worker a writes statements and merges its prices by MERGE; b uses COPY, and keeps their history."""
    name, is_a = NAMES[0], NAMES[0] == "a"
    loader = pipeline(name)
    updated = 1 + loader.state.get("sources", {}).get("shop", {}).get("loads", 0)
    numbers = range(1 + (not is_a), 1 + 2 * SALES, 2)

    @dlt.source(name="shop")
    def shop():
        @dlt.resource(name=f"day_{name}", write_disposition="replace")
        def days():
            dlt.current.source_state()["loads"] = updated
            yield {"day": date(2030, 1, updated)} | ({"note": "new"} if updated > 1 else {})

        prices = [{"id": number, "price": updated * (number % 2)} for number in range(100)]
        merge = {"disposition": "merge", "strategy": "upsert" if is_a else "scd2"}
        yield dlt.resource(prices, name=f"price_{name}", write_disposition=merge, primary_key="id" if is_a else None)
        yield sales([sale(number, updated) for number in numbers])
        yield days

    loader.run(shop(), loader_file_format="insert_values" if is_a else "csv")


def day():
    for updated in (1, 2):
        request()
        assert sql("SELECT count(*), sum(amount) FROM shop.sale WHERE id > 0") == [(2 * SALES, SALES * updated / 2)]
        lines = sql("SELECT product, count(*) FROM shop.sale__lines WHERE product <> 'past' GROUP BY 1 ORDER BY 1")
        assert lines == [(f"it's {line}\n", 2 * SALES + (line == 0)) for line in range(1 + updated)]
    assert sql("SELECT count(*), sum(price) FROM shop.price_a") == [(100, 100)]
    assert sql("SELECT count(*), count(_dlt_valid_to) FROM shop.price_b") == [(150, 50)]
    restored = dlt.pipeline("b", pipelines_dir="elsewhere", destination=pipeline("c").destination, dataset_name="shop")
    restored.sync_destination()
    assert restored.state["sources"]["shop"]["loads"] == 2
    assert sql("SELECT day, note FROM shop.day_b") == [(date(2030, 1, 2), "new")]


{"migrate": migrate, "work": lambda: serve_requests(load), "day": day}[WORD]()
