"""The first runs of a statement cost the same in a schema of any size: they go through no list of all objects."""

from __future__ import annotations

import pytest

from phantomdb.frontends.sql.effects import may_write
from phantomdb.frontends.sql.syntax.lifting import DIFFERENT_TEXTS
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.maps import PersistentMap
from tests.support.sql.database import sql_database

SETUP = """
CREATE DOMAIN positive AS numeric CHECK (VALUE > 0);
CREATE TABLE item (id integer PRIMARY KEY, price positive, tags text[], doc jsonb);
CREATE VIEW cheap AS SELECT * FROM item WHERE price < 5;
INSERT INTO item VALUES (0, 1.5); DELETE FROM item
"""


@pytest.mark.parametrize(
    "pattern",
    [
        "SELECT a.*, b.tags FROM item a LEFT JOIN cheap b USING (id) WHERE a.id = §",
        """SELECT id FROM public.item WHERE doc @> '{"a": §}'""",
        "INSERT INTO item VALUES (§, §.5)",
        "UPDATE item SET price = §.5 WHERE id = §",
        "DELETE FROM item WHERE price = §.5",
    ],
)
def test_a_new_statement_looks_only_at_what_it_names(pattern: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with sql_database(SETUP) as sql, monkeypatch.context() as patch:
        patch.setattr(PersistentMap, "values", None)
        patch.setattr(Catalog, "relations", None)
        for number in range(1, 2 * DIFFERENT_TEXTS):
            text = pattern.replace("§", str(number))
            sql.execute(text)
            assert may_write(sql, text, ()) is not text.startswith("SELECT")
