"""The values of rows survive a copy, as caches and process pools need."""

import copy


def test_a_copy_of_a_row_equals_it_and_can_be_written_back(db):
    row = db.sql("SELECT 'null'::jsonb, 1.50::numeric, int4range(1, 2), interval '1 month'").fetchone()
    copied = copy.deepcopy(row)
    assert copied == row
    assert db.sql("SELECT jsonb_typeof(?::jsonb)", [copied[0]]).scalar() == "null"
