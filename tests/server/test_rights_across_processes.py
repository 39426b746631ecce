"""A REVOKE, and the users of a database, count at all workers and nodes."""

from contextlib import ExitStack

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.sql.system import activity
from phantomdb.server.cluster.member import Member
from tests.support.cluster.servers import Nearby, are_equal, eventually, spread
from tests.support.server.workers import with_workers
from tests.support.tables.notes import state_of

pytestmark = pytest.mark.slow


@pytest.fixture(params=["workers", "nodes"])
def addresses(request, tmp_path, monkeypatch):
    """That of the admin, and that of the users."""
    if request.param == "workers":
        with with_workers(tmp_path, 2) as served:
            yield [f"127.0.0.1:{served.port}"] * 2
        return
    monkeypatch.setattr(Member, "keeps", lambda *_: True)
    monkeypatch.setattr(activity, "LEAVING_S", 0)
    with ExitStack() as stack:
        nodes = []
        for number in (1, 2, 3):
            nodes.append(Nearby(tmp_path / str(number), nodes[0].address if nodes else None))
            stack.callback(nodes[-1].close)
        eventually(lambda: are_equal(nodes[0], 3))
        spread(nodes[0])
        yield nodes[0].address, nodes[2].address


@pytest.mark.heavy
def test_the_admins_limits_hold_elsewhere(addresses):
    here, there = addresses
    with psycopg.connect(f"postgresql://admin@{here}/main", autocommit=True) as admin:
        admin.execute("""CREATE USER bob PASSWORD 'pw'; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
            CREATE DATABASE shop; ALTER ROLE bob SET temp_file_limit = '1MB'""")
        with (
            psycopg.connect(f"postgresql://bob:pw@{there}/main", autocommit=True) as bob,
            phantomdb.connect(f"phantomdb://{there}") as db,
            db.session(role="bob") as session,
        ):
            for level in ("REPEATABLE READ", "SERIALIZABLE") * 3:
                admin.execute("GRANT SELECT ON t TO bob")
                bob.execute(f"BEGIN ISOLATION LEVEL {level}")
                session.sql(f"BEGIN ISOLATION LEVEL {level}")
                for _ in range(6):
                    assert bob.execute("SELECT id FROM t WHERE id = %s", [1], prepare=True).fetchall() == [(1,)]
                    assert session.sql("SELECT id FROM t WHERE id = $1", [1]).scalar() == 1
                admin.execute("REVOKE SELECT ON t FROM bob")
                if level == "SERIALIZABLE":  # whichever is first must catch up by itself
                    assert state_of(session, "SELECT id FROM t WHERE id = $1", 1) == "42501"
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    bob.execute("SELECT id FROM t WHERE id = %s", [1], prepare=True)
                bob.execute("ROLLBACK")
                session.sql("ROLLBACK")
            for text in ("SET temp_file_limit = -1", "ALTER ROLE bob RESET temp_file_limit"):
                with pytest.raises(psycopg.errors.InsufficientPrivilege):
                    bob.execute(text)
        with psycopg.connect(f"postgresql://bob:pw@{there}/shop", autocommit=True) as user:
            with pytest.raises(psycopg.errors.ObjectInUse):
                admin.execute("DROP DATABASE shop")
            user.execute("BEGIN; SELECT 1")
            admin.execute("DROP DATABASE shop WITH (FORCE)")
            with pytest.raises(psycopg.Error):
                user.execute("SELECT 2")
