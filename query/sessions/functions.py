"""Functions by which a statement asks about its session: user, schema, version, settings, locks, sequences."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from random import Random
from typing import Any

from phantomdb.core.support.clock import started
from phantomdb.core.support.stopping import step_aside
from phantomdb.core.version import __version__
from phantomdb.query import context
from phantomdb.query._ext.values import random_uuid
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidParameterValue,
    NotInThatState,
    RaisedException,
    UndefinedObject,
)
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    DOUBLE,
    INT,
    NAME,
    TEXT,
    TIMESTAMPTZ,
    UUID_TYPE,
    VOID,
    Type,
    array,
)

_BUILT_IN = ("pg_catalog", "information_schema")  # schemas that the catalog does not store


def _session(
    name: str, result: Type, python: Callable[..., object], summary: str, arguments: tuple[Type, ...] = (), **more: Any
) -> None:
    scalar(name, arguments, result, python, None, summary, volatility=more.pop("volatility", Volatility.STABLE), **more)


def _refuse_outside_recovery() -> bool:
    raise NotInThatState("recovery is not in progress")


def _version() -> str:
    return f"PostgreSQL {context.POSTGRESQL_VERSION} (PhantomDB {__version__}, Python {sys.version.split()[0]})"


def _schemas(with_implicit: bool) -> list[str]:
    """The schemas of the search path that exist, and that the role may use."""
    from phantomdb.query.catalog.rights import usable_schemas

    now = context.current()
    catalog: Any = now.catalog
    path = list(dict.fromkeys(now.search_path))
    if catalog is not None and (database := catalog.database(now.database)) is not None:
        usable = usable_schemas(catalog, now.role, now.database, path)
        path = [name for name in usable if name in _BUILT_IN or catalog.schema(database.id, name)]
    if not with_implicit:
        return [schema for schema in path if schema != TEMPORARY_SCHEMA]
    return ["pg_catalog", *path] if "pg_catalog" not in path else path


def _first_schema() -> str | None:
    """The first of _schemas(); pg_temp only if there is no other."""
    return next(iter(_schemas(False)), TEMPORARY_SCHEMA if context.current().names_temporary_schema else None)


for _name in ("current_user", "user", "current_role"):
    _session(_name, TEXT, lambda: context.current().user, "the user whose rights apply", depends_on=Source.USER)
_session(
    "session_user",
    TEXT,
    lambda: context.current().session_user or context.current().user,
    "the user who logged in",
    depends_on=Source.USER,
)
for _name in ("current_database", "current_catalog"):
    _session(_name, NAME, lambda: context.current().database, "the database")
_session("current_schema", NAME, _first_schema, "the schema in which new objects are created")
_session("current_schemas", array(NAME), _schemas, "the schemas searched", (BOOL,))
_session("version", TEXT, _version, "the version, in PostgreSQL's form")
_session(
    "pg_postmaster_start_time", TIMESTAMPTZ, started, "the time at which the server or program began to run statements"
)
_session("pg_backend_pid", INT, lambda: context.current().process_id or os.getpid(), "the number of the session")
for _name, _type in (
    ("inet_client_addr", TEXT),
    ("inet_client_port", INT),
    ("inet_server_addr", TEXT),
    ("inet_server_port", INT),
):
    _session(_name, _type, lambda: None, "NULL: connections have no address, as PostgreSQL's by Unix socket")
_session(
    "pg_is_other_temp_schema",
    BOOL,
    lambda _schema: False,
    "false: temporary schemas of other sessions are invisible",
    (BIGINT,),
)
for _name in ("txid_current", "pg_current_xact_id"):
    _session(
        _name,
        BIGINT,
        lambda: int(context.current().now.timestamp() * 1_000_000),
        "a number for the transaction, larger than all earlier ones",
    )


def _raise(text: str | None) -> str:
    raise RaisedException(text or "an exception")


scalar(
    "raise exception",
    (TEXT,),
    TEXT,
    _raise,
    None,
    "RAISE in a function",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_strict=False,
    is_internal=True,
    shown_as="RAISE {0}",
)


# -------------------------------------------------------------------- settings


def _configuration() -> context.Configuration:
    configuration = context.current().configuration
    if configuration is None:
        raise FeatureNotSupported("there are no settings outside of a session")
    return configuration


def _setting(name: str, is_missing_ok: bool = False) -> str | None:
    value = _configuration().show(name.lower())
    if value is None and not is_missing_ok:
        raise UndefinedObject(f'unrecognized configuration parameter "{name}"')
    return value


def _set_setting(name: str | None, value: str | None, is_local: bool | None) -> str | None:
    """NULL as the value resets the setting. Otherwise a request without a tenant would keep that of the one before."""
    return None if name is None else _configuration().change(name.lower(), value, bool(is_local))


_session(
    "current_setting", TEXT, _setting, "the value of a setting", (TEXT, BOOL), optional=1, operation=Operation.SETTING
)
_session(
    "set_config",
    TEXT,
    _set_setting,
    "changes a setting for the transaction or the session",
    (TEXT, TEXT, BOOL),
    operation=Operation.CHANGE_SETTING,
    volatility=Volatility.VOLATILE,
    is_strict=False,
)


# -------------------------------------------------------------------- advisory locks


def _locks() -> context.Locks:
    locks = context.current().locks
    if locks is None:
        raise FeatureNotSupported("there are no advisory locks outside of a session")
    return locks


def _lock_functions(mode: str) -> None:
    """Registers the lock functions of one mode: "" for exclusive, or "_shared"."""
    is_shared = bool(mode)
    for arguments in ((BIGINT,), (INT, INT)):
        for scope in ("", "xact_"):
            until = "until the transaction ends" if scope else "until it is released or the session ends"

            def wait(*numbers: int, is_local: bool = bool(scope)) -> str:
                _locks().take(numbers, is_shared=is_shared, is_local=is_local, waits=True)
                return ""

            def attempt(*numbers: int, is_local: bool = bool(scope)) -> bool:
                return _locks().take(numbers, is_shared=is_shared, is_local=is_local, waits=False)

            _session(
                f"pg_advisory_{scope}lock{mode}",
                VOID,
                wait,
                f"waits for a lock on a number and holds it {until}",
                arguments,
                volatility=Volatility.VOLATILE,
            )
            _session(
                f"pg_try_advisory_{scope}lock{mode}",
                BOOL,
                attempt,
                f"takes a lock on a number if it is free, {until}; false: it is not free",
                arguments,
                volatility=Volatility.VOLATILE,
            )
        _session(
            f"pg_advisory_unlock{mode}",
            BOOL,
            lambda *numbers: _locks().give_back(numbers, is_shared=is_shared),
            "releases a lock; false: the session does not hold it",
            arguments,
            volatility=Volatility.VOLATILE,
        )


def _unlock_all() -> str:
    _locks().give_back_all()
    return ""


_lock_functions("")
_lock_functions("_shared")
_session(
    "pg_advisory_unlock_all", VOID, _unlock_all, "releases all locks of the session", volatility=Volatility.VOLATILE
)


# -------------------------------------------------------------------- sequences, identifiers


def _next_value(name: str) -> int:
    return context.current().sequences.next_value(name)


def _current_value(name: str) -> int:
    return context.current().sequences.current_value(name)


def _last_value() -> int:
    return context.current().sequences.last_value()


def _set_sequence(name: str, value: int, is_called: bool = True) -> int:
    return context.current().sequences.set_value(name, value, is_called)


_session(
    "nextval",
    BIGINT,
    _next_value,
    "the next number of a sequence",
    (TEXT,),
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_undoable=True,
    operation=Operation.NEXT_VALUE,
    names_relation=True,
)
_session(
    "currval",
    BIGINT,
    _current_value,
    "the last number that this session got from a sequence",
    (TEXT,),
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_undoable=True,
    names_relation=True,
)
_session(
    "lastval",
    BIGINT,
    _last_value,
    "the last number that this session got from any sequence",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_undoable=True,
)
_session(
    "setval",
    BIGINT,
    _set_sequence,
    "sets the current number of a sequence",
    (TEXT, BIGINT, BOOL),
    optional=1,
    volatility=Volatility.VOLATILE,
    names_relation=True,
)
for _name, _extension in (("gen_random_uuid", ""), ("uuid_generate_v4", "uuid-ossp")):
    scalar(
        _name,
        (),
        UUID_TYPE,
        random_uuid,
        "uuid()",
        "a random UUID, version 4",
        volatility=Volatility.VOLATILE,
        extension=_extension,
        is_traceless=True,
        is_linear=True,
    )


def _query() -> str:
    configuration = context.current().configuration
    return "" if configuration is None else configuration.text


def _seed(value: float) -> str:
    if not -1 <= value <= 1:
        raise InvalidParameterValue(f"setseed parameter {value} is out of allowed range [-1,1]")
    configuration = context.current().configuration
    if configuration is not None:
        configuration.chance = Random(value)
    return ""


def _sleep(seconds: float) -> str:
    end, now = time.monotonic() + max(0.0, seconds), context.current()
    step_aside()
    while (left := end - time.monotonic()) > 0:
        now.check()
        time.sleep(min(left, 0.05))
    return ""


_session("current_query", TEXT, _query, "the text of the current request")
_session(
    "setseed",
    VOID,
    _seed,
    "restarts the series of random(), for queries of the row executor",
    (DOUBLE,),
    volatility=Volatility.VOLATILE,
)
_session("pg_is_in_recovery", BOOL, lambda: False, "false: sessions can write, or name the node that can")
_session("pg_is_wal_replay_paused", BOOL, _refuse_outside_recovery, "an error, since there is no recovery")
_session("getdatabaseencoding", TEXT, lambda: "UTF8", "UTF8")
_session("pg_sleep", VOID, _sleep, "waits for n seconds", (DOUBLE,), volatility=Volatility.VOLATILE, is_harmless=True)
