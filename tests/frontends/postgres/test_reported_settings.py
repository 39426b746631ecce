"""A client is told when a setting changes."""

import psycopg
import pytest


def test_a_failure_undoes_the_settings_since_the_last_savepoint(connect):
    connection = connect(application_name="first")
    for failing in ("SELECT 1 / 0", "TABLE missing"):
        for start, kept in (("BEGIN", "first"), ("BEGIN; SET LOCAL application_name = second; SAVEPOINT s", "second")):
            connection.execute(f"{start}; SET application_name = third")
            with pytest.raises(psycopg.DatabaseError):
                connection.execute(failing)
            assert connection.info.parameter_status("application_name") == kept
            connection.execute("ROLLBACK")
