"""Makes tables as earlier releases made them, for the tests that need other data than tests/samples has."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from msgspec.structs import replace

import phantomdb
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from phantomdb.query.catalog.dependencies import with_parts_replaced
from phantomdb.query.catalog.work import Change
from phantomdb.query.indexes import formats, quoted_texts
from phantomdb.query.plans import plan
from phantomdb.query.tables import sharding_rules
from phantomdb.query.values import JSON_AS_JSONB, Type


@contextmanager
def keys_of_format(version: int) -> Iterator[None]:
    """New tables and indexes get the keys, texts and sharding rules of format 3 (0.2.0) or 5 (0.3.0)."""
    rules_of = sharding_rules.rules_of
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(quoted_texts, "with_todays_texts", lambda table, _old: table)
        patch.setattr(sharding_rules, "rules_of", lambda layout, _allowed: rules_of(layout, version))
        if version < FORMAT_OF_TYPES:
            patch.setattr(formats, "current", formats._as_ordered)
            patch.setattr(formats, "_key_formats", lambda _table: ())
            patch.setattr(formats, "with_shard_prefix", lambda _catalog, table: table)
        yield


@contextmanager
def json_as_jsonb(db: phantomdb.Database) -> Iterator[None]:
    """Stores what is defined with jsonb meanwhile as 0.2.0 stored json: documents under that name, and calls of the
    functions of json. Open the database again before such a call runs."""

    def replacement(part):
        if isinstance(part, Type):
            return JSON_AS_JSONB if part.name == "jsonb" else None
        if isinstance(part, plan.Call | plan.AggregateCall) and part.name.startswith("jsonb_"):
            return with_parts_replaced(replace(part, name=part.name.replace("jsonb", "json")), replacement)
        return None

    with db.session() as session:
        before = session.catalog
        yield
        catalog = session.catalog
        for number in catalog.objects.differences(before.objects):
            catalog = catalog.with_object(with_parts_replaced(catalog.objects[number], replacement))
        session.run_statement(lambda rows: session.define(rows, lambda _: Change(catalog)))
