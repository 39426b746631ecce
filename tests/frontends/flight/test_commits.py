"""An error of Flight tells truly whether its call may have committed."""

import pytest
from adbc_driver_flightsql import dbapi

from tests.support.server.flight import adbc

pytestmark = pytest.mark.slow
STOPPED = "SET statement_timeout = 20; SELECT pg_sleep(60)"


@pytest.mark.parametrize("run", ["execute", "executescript"])
@pytest.mark.parametrize(("end", "code", "count"), [("COMMIT;", "commit_unknown", 1), ("", "statement_timeout", 0)])
def test_a_call_that_is_stopped_says_commit_unknown_if_it_has_committed(server, run, end, code, count):
    server.db.sql("CREATE TABLE paid (n int)")
    with adbc(server.flight, server.keys["admin"]) as (_, cursor), pytest.raises(dbapi.Error, match=code):
        getattr(cursor, run)(f"INSERT INTO paid VALUES (1); {end} {STOPPED}")
    assert server.db.sql("SELECT count(*) FROM paid").scalar() == count
