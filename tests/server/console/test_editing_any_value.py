"""Whatever a cell holds, an edit in the console stores what was typed, and leaves all else as it was."""

import datetime
import json
import random
import uuid

import bson
import pytest
from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Regex, Timestamp

from tests.support import type_samples
from tests.support.server.console import SETUP
from tests.support.server.grid import ALL_TYPES, confirm, edit, open_cell, open_row, save, visit, write_document
from tests.support.server.served import served

pytestmark = [pytest.mark.slow, pytest.mark.variants("firefox")]
NAMES = "a", "2024", "7", "constructor", "__proto__", "a.b", "é", " ", "toString"
SCALARS = (
    *(None, True, 0, -(2**31), 2**53 + 1, Int64(5), Int64(-(2**63)), 1.0, -0.0, 1e300, 5e-324, float("nan")),
    *(float("-inf"), Decimal128("1.50"), Decimal128("NaN"), "", "null", "5", 'a\r\n"b", {c: [\\', "🦊"),
    *(datetime.datetime(2024, 2, 29, 1, 2, 3, 4000), datetime.datetime(1, 1, 1), b"\0\xff", Binary(b"x", 128)),
    *(uuid.UUID(int=7), ObjectId("0" * 23 + "7"), Regex("^a", "im"), Timestamp(1, 2), Code("f()"), MinKey(), MaxKey()),
)
MARK = "to be changed"


@pytest.fixture(scope="module")
def client():
    with served(SETUP + ALL_TYPES) as found:
        yield found


def change_every_type(browser, client, chance, table):
    """tests/property/test_types.py sees to it that the samples have every registered type."""
    samples = {
        type_: [text for one in texts for text in ([one] if isinstance(one, str) else one)]
        for type_, texts in type_samples.SAMPLES.items()
    }
    columns = {f"c{number}": type_ for number, type_ in enumerate(samples)}
    definition = ", ".join(f"{name} {type_}" for name, type_ in columns.items())

    def literal(text):
        return "NULL" if text is None else "'" + text.replace("'", "''") + "'"

    rows = [{name: chance.choice([*samples[type_], None]) for name, type_ in columns.items()} for _ in range(2)]

    def values():
        return ", ".join(f"({at}, {', '.join(map(literal, row.values()))})" for at, row in enumerate(rows))

    client.sql(f"CREATE TABLE {table} (id integer PRIMARY KEY, {definition}); INSERT INTO {table} VALUES {values()}")
    visit(browser, table)
    for name, type_ in columns.items():
        at = chance.randrange(len(rows))
        rows[at][name] = chance.choice([text for text in samples[type_] if text])
        assert not edit(browser, at, name, rows[at][name]), type_
    client.sql(f"CREATE TABLE {table}_wanted (LIKE {table}); INSERT INTO {table}_wanted VALUES {values()}")
    texts = ", ".join(f"{name}::text" for name in columns)
    stored, wanted = (client.rows(f"SELECT {texts} FROM {name} ORDER BY id") for name in (table, f"{table}_wanted"))
    assert stored == wanted


def random_value(chance, depth):
    kind = chance.randrange(4) if depth else None
    if kind == 0:
        return [random_value(chance, depth - 1) for _ in range(chance.randrange(4))]
    return random_fields(chance, depth - 1) if kind == 1 else chance.choice(SCALARS)


def random_fields(chance, depth):
    return {name: random_value(chance, depth) for name in chance.sample(NAMES, chance.randrange(len(NAMES)))}


def change_documents(browser, client, chance, name):
    def as_bson(documents):
        options = bson.CodecOptions(uuid_representation=bson.binary.UuidRepresentation.STANDARD)
        return [bson.encode(one, codec_options=options) for one in documents]

    def document(number, value):
        inner = random_fields(random.Random(seeds[number]), 2)
        return {"_id": ids[number], **random_fields(random.Random(-seeds[number]), 3), "in": {"mark": value, **inner}}

    ids = [Int64(1), 2.5, "3", {"b": 1, "7": 2}, ObjectId("0" * 24), datetime.datetime(1960, 1, 1)]  # in their order
    seeds = [chance.random() for _ in ids]
    collection = client.service.database.collection(name)
    collection.insert_many([document(number, MARK) for number in range(len(ids))])
    visit(browser, name)
    typed = [chance.choice(["1.0", "9007199254740993", '{"b": [], "2024": null}', '"a\\r\\nb"']) for _ in ids]
    for number, text in enumerate(typed[:-1]):
        assert not save(browser, open_cell(browser, number, "in").replace(f'"{MARK}"', text))
    open_row(browser, len(ids) - 1)
    write_document(browser, f'"{MARK}"', typed[-1])
    assert not confirm(browser, "Replace")
    wanted = [document(number, json.loads(text)) for number, text in enumerate(typed)]
    assert as_bson(collection.find(sort=[("_id", 1)])) == as_bson(wanted)


@pytest.mark.heavy
@pytest.mark.seeds(2)
def test_an_edit_of_any_cell_leaves_all_else_unchanged(browser, client, seed):
    chance = random.Random(seed)
    change_every_type(browser, client, chance, f"typed_{seed}")
    change_documents(browser, client, chance, f"documents_{seed}")
