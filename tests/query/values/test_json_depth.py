"""How deeply a JSON text may be nested does not depend on the version of Python."""

from __future__ import annotations

import json

import pytest

import phantomdb
from phantomdb.query.errors import StatementTooComplex


@pytest.mark.parametrize("kind", ["json", "jsonb"])
@pytest.mark.parametrize("text", ["[" * 1001 + "]" * 1001, '{"a":' * 1001 + "1" + "}" * 1001, "[" * 1001], ids=len)
def test_a_text_of_more_than_a_thousand_levels_is_refused(db: phantomdb.Database, kind: str, text: str) -> None:
    with pytest.raises(StatementTooComplex, match="more than 1000 deep"):
        db.sql(f"SELECT '{text}'::{kind}")


@pytest.mark.parametrize("item", [[1e30], '\\"[{', "\\"])
def test_siblings_and_brackets_in_strings_are_no_levels(db: phantomdb.Database, item: object) -> None:
    text = json.dumps([1e30, *[item, "["] * 1001])  # an exponent takes it off the quick path
    assert db.sql("SELECT json_array_length(?::text::json)", [text]).scalar() == 2003
