"""Roles that log in by a password, and the tutorial that begins with one."""

from __future__ import annotations

import os
import pwd
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.support.postgresql.wire import served, user_of
from tests.support.sql.owned import EVERYTHING
from tests.support.waiting import until

Connect = Callable[..., psycopg.Connection[Any]]
OWN_NAME = pwd.getpwuid(os.geteuid()).pw_name
TUTORIAL = """
    CREATE USER app WITH PASSWORD 'secret' CREATEDB; CREATE DATABASE shop OWNER app;
    ALTER ROLE app SET client_encoding TO 'utf8'; ALTER ROLE app SET default_transaction_isolation TO 'read committed';
    ALTER ROLE app SET timezone TO 'UTC'; GRANT ALL PRIVILEGES ON DATABASE shop TO app
"""
DJANGO = """
import sys, django
from django.conf import settings
from django.core.management import call_command
from django.db import connection
settings.configure(
    INSTALLED_APPS=["django.contrib." + name for name in ("auth", "contenttypes", "sessions")],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "app",
                           "PASSWORD": "secret", "HOST": "127.0.0.1", "PORT": sys.argv[1]}})
django.setup()
call_command("migrate", verbosity=0)
from django.contrib.auth.models import User
User.objects.create(username="ada")
call_command("flush", interactive=False, verbosity=0)
call_command("migrate", "auth", "zero", verbosity=0)
connection.creation.create_test_db(verbosity=0)
connection.creation.destroy_test_db("shop", verbosity=0)
"""


@pytest.mark.slow
@pytest.mark.heavy
def test_django_migrates_as_its_user(db: phantomdb.Database, port: int) -> None:
    db.sql(TUTORIAL)
    subprocess.run([sys.executable, "-c", DJANGO, str(port)], check=True)
    owners = db.session("shop").sql("SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname = 'public'")
    assert owners.fetchall() == [("app",)]


@pytest.mark.slow
@pytest.mark.parametrize("has_keys", [False, True])
def test_who_gets_in(db: phantomdb.Database, tmp_path: Path, has_keys: bool) -> None:
    db.sql("""
        CREATE USER app PASSWORD 'secret'; CREATE ROLE team PASSWORD 'secret'; CREATE USER odd PASSWORD 'Ⅸ\u00a0ä';
        CREATE USER late PASSWORD 'secret' VALID UNTIL '2001-01-01'; ALTER USER app VALID UNTIL 'infinity';
        CREATE DATABASE closed; REVOKE CONNECT ON DATABASE closed FROM PUBLIC""")
    key = keys.add(tmp_path, "ada", Role.ADMIN) if has_keys else "none"
    with served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME)) as port:
        assert user_of(port, user="app", password="secret") == "app"
        assert user_of(port, user="odd", password="Ⅸ\u00a0ä") == "odd"
        assert user_of(port, password=key) == ("ada" if has_keys else "local")
        for user, password in (("app", "wrong"), ("app", key), ("late", "secret")):
            assert f'password authentication failed for user "{user}"' in user_of(port, user=user, password=password)
        assert "not permitted to log in" in user_of(port, user="team", password="secret")
        assert "permission denied for database" in user_of(port, user="app", password="secret", dbname="closed")
    assert "secret" not in repr(db.session().catalog.role("app"))


def test_a_role_changes_its_password(db: phantomdb.Database, port: int, connect: Connect) -> None:
    db.sql("CREATE USER app PASSWORD 'old'")
    client = connect(user="app", password="old")
    verifier = client.pgconn.encrypt_password(b"new", b"app", b"scram-sha-256").decode()  # as \password does
    client.execute(f"ALTER USER CURRENT_USER PASSWORD '{verifier}'".encode())
    assert user_of(port, user="app", password="new") == "app"
    assert "failed" in user_of(port, user="app", password="old")
    with pytest.raises(psycopg.errors.FeatureNotSupported):
        client.execute(f"ALTER USER app PASSWORD 'md5{'0' * 32}'".encode())
    db.sql("DROP USER app; CREATE USER app PASSWORD 'other'")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="has been dropped"):
        client.execute("ALTER USER app PASSWORD 'mine'")


def test_the_settings_of_a_role(db: phantomdb.Database, connect: Connect) -> None:
    db.sql("""
        CREATE USER app PASSWORD 'x'; ALTER ROLE app SET role = nobody; ALTER ROLE app SET my.a = 'all';
        ALTER ROLE app SET session_replication_role = replica; ALTER ROLE app IN DATABASE main SET my.b = 'main';
        ALTER ROLE app SET my.b = 'all'; ALTER ROLE app SET my.c = 'all'; ALTER ROLE app SET search_path = a, public""")
    client = connect(user="app", password="x", options="-c my.c=client")
    client.execute("SET my.a = 'changed'; RESET ALL")
    names = ("my.a", "my.b", "my.c", "search_path", "session_replication_role", "role")
    shown = [client.execute("SELECT current_setting(%s)", [name]).fetchall()[0][0] for name in names]
    assert shown == ["all", "main", "client", "a, public", "replica", "none"]
    client.execute("ALTER ROLE app RESET ALL")
    assert client.execute("SELECT setconfig FROM pg_db_role_setting").fetchall() == [(["my.b=main"],)]


def test_the_settings_of_a_database(db: phantomdb.Database, connect: Connect) -> None:
    def shown(*names: str, **login: str) -> list[str]:
        client = connect(**login)
        return [client.execute("SELECT current_setting(%s, true)", [name]).fetchall()[0][0] for name in names]

    db.sql("""
        CREATE USER app PASSWORD 'x'; ALTER ROLE app SET my.a = 'role'; ALTER DATABASE main SET my.a = 'database';
        ALTER DATABASE main SET my.b = 'first'; ALTER DATABASE main SET my.b TO 'second';
        ALTER DATABASE main SET timezone = 'Asia/Tokyo'""")
    assert shown("my.a", "my.b", "timezone") == ["database", "second", "Asia/Tokyo"]
    assert shown("my.a", "my.b", user="app", password="x") == ["role", "second"]
    client = connect(user="app", password="x")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        client.execute("ALTER DATABASE main RESET ALL")
    db.sql("ALTER DATABASE main OWNER TO app")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        client.execute("ALTER DATABASE main SET session_replication_role = replica")
    with pytest.raises(psycopg.errors.InvalidParameterValue):
        client.execute("ALTER DATABASE main SET timezone = 'nowhere'")
    client.execute("ALTER DATABASE main RESET timezone")
    stored = client.execute("SELECT setconfig FROM pg_db_role_setting WHERE setrole = 0").fetchall()
    assert stored == [(["my.a=database", "my.b=second"],)]
    client.execute("ALTER DATABASE main RESET ALL")
    assert shown("my.b", "timezone") == [None, "UTC"]


@pytest.mark.slow
@pytest.mark.heavy
def test_a_dump_keeps_its_owners(db: phantomdb.Database, port: int, programs: Path, tmp_path: Path) -> None:
    db.sql(TUTORIAL)
    db.session("shop", role="app").sql(EVERYTHING)
    script, folder = tmp_path / "shop.sql", tmp_path / "imported"
    subprocess.run([programs / "pg_dump", f"postgresql://app:secret@127.0.0.1:{port}/shop", "-f", script], check=True)
    subprocess.run([sys.executable, "-m", "phantomdb", "import", folder, script], check=True, capture_output=True)
    with phantomdb.open(folder) as imported:
        app = imported.session(role="app")
        owners = "SELECT DISTINCT pg_get_userbyid(relowner) FROM pg_class WHERE relnamespace = 'own'::regnamespace"
        assert app.sql(owners).fetchall() == [("app",)]
        app.sql("INSERT INTO own.t (d) VALUES (1); REFRESH MATERIALIZED VIEW own.m; DROP SCHEMA own CASCADE")


@pytest.mark.parametrize("nothing", ["NULL", "''"])
def test_a_removed_password_does_not_make_its_clients_the_admin(
    db: phantomdb.Database, port: int, connect: Connect, nothing: str
) -> None:
    db.sql("CREATE USER app PASSWORD 'old'")
    connect(user="app", password="old").execute(f"ALTER USER app PASSWORD {nothing}".encode())
    db.sql("ALTER USER app CREATEDB")
    assert "needs a password" in user_of(port, user="app", password="old")
    db.sql("ALTER USER app PASSWORD 'new'")
    assert user_of(port, user="app", password="new") == "app"


def test_any_name_is_the_admins_until_there_is_a_user(db: phantomdb.Database, port: int) -> None:
    db.sql("CREATE ROLE team")
    assert user_of(port, user="App", password="secret") == "local"
    db.sql("CREATE USER app PASSWORD 'secret'")
    assert 'role "App" does not exist; the admin logs in as "phantomdb"' in user_of(port, user="App", password="secret")
    for name in ("phantomdb", "admin", "postgres", "local", OWN_NAME):
        assert user_of(port, user=name) == "local"


@pytest.mark.parametrize("name", ["team", "app", "reader", "writer"])
def test_a_role_without_a_password_cannot_log_in(db: phantomdb.Database, port: int, name: str) -> None:
    db.sql("CREATE ROLE team; CREATE USER app")
    assert f'role "{name}" needs a password' in user_of(port, user=name, password="secret")


@pytest.mark.parametrize("name", ["app", "postgres", OWN_NAME])
@pytest.mark.parametrize("ending", ["DROP USER {}", "ALTER USER {} RENAME TO other; DROP USER other"])
def test_a_dropped_user_does_not_become_the_admin(db: phantomdb.Database, name: str, ending: str) -> None:
    db.sql(f"""CREATE USER "{name}" PASSWORD 'secret'""")
    db.sql(ending.format(f'"{name}"'))
    with db.copy() as copy, served(copy) as port:
        for user in (name, "mistyped"):
            assert f'role "{user}" does not exist' in user_of(port, user=user, password="secret")
        copy.sql(f"""CREATE USER "{name}" PASSWORD 'secret'""")
        assert user_of(port, user=name, password="secret") == name


def test_the_password_of_url_does_not_make_a_role_the_admin(db: phantomdb.Database) -> None:
    db.sql("CREATE USER app PASSWORD 'secret'")
    psycopg.connect(url := phantomdb.url(db)).close()
    for name in ("app", "App"):
        with pytest.raises(psycopg.OperationalError, match="the admin logs in as"):
            psycopg.connect(url, user=name)


def test_the_settings_of_a_database_are_its_own(db: phantomdb.Database, connect: Connect) -> None:
    def shown(**login: str) -> list[str | None]:
        client = connect(**login)
        client.execute("SET timezone = 'UTC'; RESET ALL")
        query = "SELECT current_setting(%s, true)"
        return [client.execute(query, [name]).fetchall()[0][0] for name in ("timezone", "my.a", "my.b")]

    db.sql("CREATE USER app PASSWORD 'x'; CREATE DATABASE shop OWNER app; ALTER ROLE app SET my.a = 'role'")
    owner = connect(user="app", password="x", dbname="shop")
    owner.execute("""
        ALTER DATABASE shop SET timezone TO 'Asia/Tokyo'; ALTER DATABASE shop SET my.a = 'shop';
        ALTER ROLE ALL IN DATABASE shop SET my.b = 'all'""")
    assert shown(user="app", password="x", dbname="shop") == ["Asia/Tokyo", "role", "all"]
    assert shown(dbname="shop") == ["Asia/Tokyo", "shop", "all"]
    db.sql("CREATE DATABASE copy TEMPLATE shop; ALTER DATABASE postgres SET my.b = 'main'")
    assert shown(dbname="copy") == ["UTC", None, None]
    assert shown() == ["UTC", None, "main"]
    for text in ("main SET my.a = 'x'", "main RESET ALL", "shop SET session_replication_role = 'REPLICA'"):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            owner.execute(f"ALTER DATABASE {text}".encode())
    owner.execute("ALTER DATABASE shop RESET my.a; ALTER DATABASE shop SET timezone TO DEFAULT")
    assert shown(dbname="shop") == ["UTC", None, "all"]
    owner.execute("ALTER DATABASE shop RESET ALL")
    stored = owner.execute("SELECT setconfig FROM pg_db_role_setting WHERE setrole = 0")
    assert stored.fetchall() == [(["my.b=main"],)]


def test_predefined_roles_watch_and_end_sessions(db: phantomdb.Database, connect: Connect) -> None:
    db.sql("CREATE USER app PASSWORD 'x'; CREATE USER ops PASSWORD 'x'")
    app, ops, admin = connect(user="app", password="x"), connect(user="ops", password="x"), connect()
    app.execute("SELECT 'mine'")
    query, end = "SELECT query FROM pg_stat_activity WHERE usename = 'app'", "SELECT pg_terminate_backend(%s)"
    assert ops.execute(query).fetchall() == [("<insufficient privilege>",)]
    db.sql("CREATE TABLE t (a integer); GRANT pg_monitor TO ops")
    assert ops.execute(query).fetchall() == [("SELECT 'mine'",)]
    ops.execute("SELECT pg_database_size('main')")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        ops.execute(end, [app.info.backend_pid])
    db.sql("GRANT pg_signal_backend TO ops")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        ops.execute(end, [admin.info.backend_pid])
    assert ops.execute(end, [app.info.backend_pid]).fetchall() == [(True,)]


@pytest.mark.slow
def test_a_user_creates_users_but_none_with_the_name_of_a_key(db: phantomdb.Database, tmp_path: Path) -> None:
    db.sql("CREATE USER boss PASSWORD 'secret' CREATEROLE")
    keys.add(tmp_path, "ada", Role.ADMIN)
    with (
        served(db, keys=keys.KeyRing(tmp_path / keys.FILE_NAME)) as port,
        psycopg.connect(f"postgresql://boss:secret@127.0.0.1:{port}/main", autocommit=True) as boss,
    ):
        boss.execute("CREATE USER app PASSWORD 'other'", prepare=True)
        boss.execute("ALTER USER app SET role = phantomdb")
        assert user_of(port, user="app", password="other") == "app"
        for text in (b"CREATE USER ada", b"ALTER USER app RENAME TO ada", b"CREATE USER postgres"):
            with pytest.raises(psycopg.errors.ReservedName):
                boss.execute(text)


@pytest.mark.parametrize("password", ["secret\U0001f21a", "1\u02e2\u1d57 secret", "\u2168\u00ad"])
def test_a_password_is_prepared_as_libpq_does_it(db: phantomdb.Database, port: int, password: str) -> None:
    db.sql(f"CREATE USER app PASSWORD '{password}'")
    assert user_of(port, user="app", password=password) == "app"


@pytest.mark.slow
def test_connection_limits_hold_for_all_but_the_admin(db: phantomdb.Database, port: int, connect: Connect) -> None:
    db.sql("CREATE USER app PASSWORD 'a' CONNECTION LIMIT 1; CREATE USER other PASSWORD 'a'")
    db.sql("CREATE DATABASE shop CONNECTION LIMIT 1; CREATE DATABASE copy TEMPLATE shop")
    assert db.sql("SELECT datconnlimit FROM pg_database WHERE datname <> 'main' ORDER BY datname").fetchall() == [
        (-1,),
        (1,),
    ]
    first = connect(user="app", password="a", dbname="shop")
    assert 'too many connections for role "app"' in user_of(port, user="app", password="a")
    assert 'too many connections for database "shop"' in user_of(port, user="other", password="a", dbname="shop")
    assert user_of(port, dbname="shop") == "local"
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        first.execute("ALTER ROLE app CONNECTION LIMIT -1")
    first.close()
    until(lambda: user_of(port, user="app", password="a", dbname="shop") == "app")
