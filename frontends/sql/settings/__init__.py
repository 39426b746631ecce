"""SET, RESET and SHOW: the settings of a session, each declared once.

    name = Setting(default, check, effect)          check: the user's text -> the value as SHOW gives it

A value is text, as PostgreSQL shows it. SET of an undeclared name is an error, except with a dot (`app.user`): such
names belong to the program. Some settings accept only their own value: clients send such statements when they connect.
tuning.py has those that only tune PostgreSQL.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Container, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, cast

from phantomdb.core.storage.locks import LOCK_TIMEOUT_S
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.version import __version__
from phantomdb.frontends.sql.settings.checks import (
    Setting,
    anything,
    boolean,
    fixed,
    is_true,
    milliseconds,
    one_of,
    only,
    share,
    switch,
    time_shown,
    whole,
)
from phantomdb.frontends.sql.syntax.parse import Statement, location_of
from phantomdb.query import context
from phantomdb.query.context import POSTGRESQL_VERSION, Configuration
from phantomdb.query.errors import (
    ActiveTransaction,
    FeatureNotSupported,
    InvalidParameterValue,
    QueryError,
    SyntaxFailure,
    UndefinedObject,
)
from phantomdb.query.result import Result, result_of
from phantomdb.query.roles import Role
from phantomdb.query.state.settings import EXTRA_CHECKS, checks_in
from phantomdb.query.support.library_contents import service
from phantomdb.query.support.time_zones import canonical_name as canonical_zone
from phantomdb.query.support.time_zones import name_of_offset
from phantomdb.query.values import TEXT, Type

if TYPE_CHECKING:
    from random import Random

    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type

LEVELS: dict[str, Isolation] = {
    "serializable": "serializable",
    "repeatable read": "snapshot",
    "snapshot": "snapshot",
    "read committed": "read committed",
    "read uncommitted": "read committed",
}
SHOWN_LEVELS: dict[Isolation, str] = {
    "serializable": "serializable",
    "snapshot": "repeatable read",
    "read committed": "read committed",
}
_UNCOMMITTED = "read uncommitted"  # it is "read committed", and only shown as it was set

# -------------------------------------------------------------------- checks


def _zone(text: str) -> str:
    """Returns the name of a time zone. A number alone counts hours east of UTC; '+02:00' follows POSIX and counts to
    the west."""
    try:
        return name_of_offset(timedelta(hours=float(text)))
    except (ValueError, OverflowError):
        return canonical_zone(text)


def _level(text: str) -> str:
    word = " ".join(text.lower().split())
    if word not in LEVELS:
        raise InvalidParameterValue(f'invalid value for parameter "transaction_isolation": "{text}"')
    return word if word == _UNCOMMITTED else SHOWN_LEVELS[LEVELS[word]]


def _encoding(text: str) -> str:
    from phantomdb.frontends.sql.encodings import encoding_name

    return encoding_name(text)


def _date_style(text: str, before: str = "ISO, MDY") -> str:
    if text.upper() in ("ISO", "ISO, MDY") and before == "ISO, MDY":  # as drivers say when they connect
        return before
    from phantomdb.query.types.styles import read_date_style

    return read_date_style(text, before)


def _interval_style(text: str) -> str:
    if text.strip().lower() == "sql_standard":  # it changes how a text is read, on which an index may rest
        raise FeatureNotSupported("IntervalStyle sql_standard is not supported; iso_8601 is")
    return one_of("IntervalStyle", ("postgres", "postgres_verbose", "iso_8601"), text)


def _text_search_config(text: str) -> str:
    regconfig = cast("Type", service("a text search setting")).data_type
    try:
        name = regconfig.format(regconfig.parse(text))
        return name if "." in name else f"pg_catalog.{name}"
    except UndefinedObject:
        raise InvalidParameterValue(f'invalid value for parameter "default_text_search_config": "{text}"') from None


def _synchronous_commit(text: str) -> str:
    word = text.strip().lower()
    return word if word in ("local", "remote_write", "remote_apply") else boolean("synchronous_commit", text)


def _no_oids(text: str) -> str:
    if is_true(text, "default_with_oids"):
        raise FeatureNotSupported("tables declared WITH OIDS are not supported")
    return "off"


def _replication_role(text: str) -> str:
    return one_of("session_replication_role", ("origin", "local", "replica"), text)


def _conflict(name: str, text: str) -> str:
    return one_of(name, ("error", "use_variable", "use_column"), text)


def _extra_checks(name: str, text: str) -> str:
    if not checks_in(text) <= EXTRA_CHECKS:
        allowed = f"all, none, or a list of {', '.join(sorted(EXTRA_CHECKS))}"
        raise InvalidParameterValue(f'invalid value for parameter "{name}": "{text}"; allowed: {allowed}')
    return text


# -------------------------------------------------------------------- effects


def _search_path(session: Session, value: str) -> None:
    session.identity.apply_search_path(value)


def _role(session: Session, _value: str) -> None:
    session.identity.update()


def _authorization(session: Session, _value: str) -> None:
    session.settings.values.pop("role", None)
    session.identity.update()


def _scope(session: Session, _value: str) -> None:
    session.note_scope()


def _statement_timeout(session: Session, value: str) -> None:
    session.settings.statement_timeout_s = milliseconds(value) / 1000 or None


def _lock_timeout(session: Session, value: str) -> None:
    session.settings.lock_timeout_s = milliseconds(value) / 1000 or math.inf


def _executor(session: Session, value: str) -> None:
    session.settings.only_executor = None if value == "auto" else "row" if value == "row" else "vector"


def _default_isolation(session: Session, value: str) -> None:
    session.settings.default_isolation = LEVELS[value]


# -------------------------------------------------------------------- the table


def _threshold(name: str, default: str, operator: str) -> dict[str, Setting]:
    return {name: Setting(default, partial(share, name), f"least similarity at which {operator} is true")}


def _of_plpgsql(word: str, default: str, check: Callable[[str, str], str], meaning: str) -> dict[str, Setting]:
    return {f"plpgsql.{word}": Setting(default, partial(check, f"plpgsql.{word}"), meaning, _scope)}


def _server_version() -> str:
    return f"{POSTGRESQL_VERSION} (PhantomDB {__version__})"


SETTINGS: dict[str, Setting] = {
    "application_name": Setting("", anything, "name of the program"),
    "autovacuum_naptime": fixed("1min", "no effect: compaction frees the space of old rows"),
    "autovacuum_vacuum_scale_factor": fixed("0.2", "no effect, likewise"),
    "autovacuum_vacuum_threshold": fixed("50", "no effect, likewise"),
    "bytea_output": Setting("hex", partial(one_of, "bytea_output", ("hex", "escape")), "how bytea is shown", _scope),
    "check_function_bodies": switch("check_function_bodies", "on", "off: what a function names may come later"),
    "client_encoding": Setting("UTF8", _encoding, "encoding of text in PostgreSQL's protocol"),
    "client_min_messages": Setting(
        "notice",
        partial(
            one_of,
            "client_min_messages",
            ("debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"),
        ),
        "least level of notices that PostgreSQL's protocol sends",
    ),
    "data_directory": fixed("", "the folder of the database; only the admin sees it"),
    "datestyle": Setting("ISO, MDY", _date_style, "how dates are shown, and the order of day and month", _scope),
    "default_table_access_method": only("default_table_access_method", "heap", "no effect: there is one kind of table"),
    "default_tablespace": only("default_tablespace", "", "no effect: there are no tablespaces"),
    "default_text_search_config": Setting(
        "pg_catalog.english", _text_search_config, "configuration of text search where a call names none"
    ),
    "default_transaction_deferrable": switch("default_transaction_deferrable", "off", "no effect"),
    "default_transaction_isolation": Setting("serializable", _level, "isolation of transactions", _default_isolation),
    "default_transaction_read_only": switch("default_transaction_read_only", "off", "whether transactions only read"),
    "default_with_oids": Setting("off", _no_oids, "rows have no oids"),
    "extra_float_digits": Setting(
        "1", partial(whole, "extra_float_digits", -15, 3), "below 1, floats are shown rounded", _scope
    ),
    "hnsw.ef_search": Setting(
        "40", partial(whole, "hnsw.ef_search", 1, 1000), "above 40 it widens the search of an index of vectors"
    ),
    "ivfflat.probes": Setting(
        "1", partial(whole, "ivfflat.probes", 1, 32768), "the least number of lists that such a search scans"
    ),
    "idle_in_transaction_session_timeout": Setting(
        "0", time_shown, "time one of PostgreSQL's clients may be silent in a transaction, in ms; 0 is no limit"
    ),
    "idle_session_timeout": Setting("0", time_shown, "the same outside a transaction"),
    "in_hot_standby": fixed("off", "a node that takes a session takes its writes, too"),
    "integer_datetimes": fixed("on", "timestamps are whole microseconds"),
    "intervalstyle": Setting("postgres", _interval_style, "how intervals are shown", _scope),
    "is_superuser": fixed("on", "whether the user may do everything"),
    "jit": switch("jit", "off", "no effect"),
    "lc_collate": fixed("C", "order of texts that have no collation, as `CREATE DATABASE` has set it"),
    "lc_ctype": fixed("C", "as `pg_database` shows it; `upper()` and `lower()` know all of Unicode"),
    "lc_messages": only("lc_messages", "C", "language of messages"),
    "lock_timeout": Setting(
        f"{LOCK_TIMEOUT_S:g}s", time_shown, "time a statement waits for a lock, in ms; 0: no limit", _lock_timeout
    ),
    "max_connections": fixed("262143", "a server's `connections_max`; without one, the most that PostgreSQL allows"),
    "max_identifier_length": fixed("63", "bytes of a name"),
    "max_index_keys": fixed("32", "columns of an index"),
    "max_prepared_transactions": fixed("0", "there is no PREPARE TRANSACTION"),
    **_threshold("pg_trgm.similarity_threshold", "0.3", "%"),
    **_threshold("pg_trgm.strict_word_similarity_threshold", "0.5", "<<%"),
    **_threshold("pg_trgm.word_similarity_threshold", "0.6", "<%"),
    "phantomdb.app": fixed("", "the version of the App that the database runs, if any"),
    "phantomdb.executor": Setting(
        "auto",
        partial(one_of, "phantomdb.executor", ("auto", "row", "vector")),
        "which executor runs queries; row refuses those that it cannot run",
        _executor,
    ),
    "phantomdb.routing": switch(
        "phantomdb.routing", "on", "whether transactions go to the node of their rows, in a sharded cluster"
    ),
    "password_encryption": only("password_encryption", "scram-sha-256", "how the passwords of roles are stored"),
    **_of_plpgsql("check_asserts", "on", boolean, "whether ASSERT tests its condition"),
    **_of_plpgsql("extra_errors", "none", _extra_checks, "checks of PL/pgSQL that raise errors"),
    **_of_plpgsql("extra_warnings", "none", _extra_checks, "checks of PL/pgSQL that warn"),
    **_of_plpgsql("print_strict_params", "off", boolean, "whether an error of INTO STRICT shows the parameters"),
    **_of_plpgsql("variable_conflict", "error", _conflict, "what a name of both a variable and a column means"),
    "role": Setting("none", anything, "the role whose rights apply; none: that of the user", _role),
    "row_security": Setting(
        "on", partial(boolean, "row_security"), "off: a statement to which policies would apply is an error", _scope
    ),
    "search_path": Setting("public", anything, "schemas in which names are looked up", _search_path),
    "server_encoding": fixed("UTF8", "encoding of stored text"),
    "server_version": fixed(_server_version(), "version, as PostgreSQL's"),
    "server_version_num": fixed("150000", "the same as a number"),
    "session_authorization": Setting("phantomdb", anything, "the user", _authorization),
    "session_replication_role": Setting(
        "origin", _replication_role, "`replica` switches foreign keys and ordinary triggers off"
    ),
    "shared_buffers": fixed("128MB", "the database's `block_cache_bytes`"),
    "standard_conforming_strings": only("standard_conforming_strings", "on", "backslashes are ordinary characters"),
    "statement_timeout": Setting("0", time_shown, "time a query may take, in ms; 0 is no limit", _statement_timeout),
    "synchronize_seqscans": switch("synchronize_seqscans", "on", "no effect: each scan begins at the first row"),
    "synchronous_commit": Setting("on", _synchronous_commit, "no effect: durability is an option of the database"),
    "timezone": Setting("UTC", _zone, "zone of timestamps without one", _scope),
    "transaction_deferrable": switch("transaction_deferrable", "off", "no effect"),
    "transaction_isolation": Setting("serializable", _level, "isolation of the open transaction"),
    "transaction_read_only": switch("transaction_read_only", "off", "whether the open transaction only reads"),
    "transaction_timeout": only("transaction_timeout", "0", "no effect: a transaction has no time limit"),
    "work_mem": Setting("4MB", anything, "no effect: query_memory_bytes is an option of the database"),
    "xmloption": only("xmloption", "content", "there is no XML"),
}


_OF_THE_USER = ("session_authorization", "role")
_OF_THE_ADMIN = {  # values, and what others may not do
    ("session_replication_role", "replica"): "switch triggers and foreign keys off",
    ("plpgsql.variable_conflict", "use_column"): "set plpgsql.variable_conflict",
    ("plpgsql.variable_conflict", "use_variable"): "set plpgsql.variable_conflict",
}


def _tuning() -> dict[str, Setting]:
    from phantomdb.frontends.sql.settings.tuning import TUNING  # few sessions need it

    return TUNING


def _declared(name: str) -> Setting | None:
    is_programs = "." in name and not name.startswith(("hnsw.", "ivfflat."))
    return SETTINGS.get(name) or (None if is_programs else _tuning().get(name))


def value_of(session: Session, name: str) -> str:
    """Returns the value that SHOW gives. May raise UndefinedObject."""
    if name == "transaction_isolation":
        asked = session.settings.values.get(name) or session.settings.values.get(f"default_{name}")
        is_uncommitted = asked == _UNCOMMITTED and session.isolation == LEVELS[_UNCOMMITTED]
        return _UNCOMMITTED if is_uncommitted else SHOWN_LEVELS[session.isolation]
    if name == "transaction_deferrable":
        return session.settings.values.get(name) or value_of(session, f"default_{name}")
    if name == "transaction_read_only":
        return (
            value_of(session, f"default_{name}")
            if not session.in_transaction
            else ("on" if session.transaction_state.is_read_only else "off")
        )
    if name == "session_authorization":
        return session.identity.session_user
    if name in ("lc_collate", "lc_ctype") and (database := session.catalog.database(session.name)) is not None:
        return database.lc_collate if name == "lc_collate" else database.lc_ctype
    if name == "max_connections" and (most := session.backend.all.connections_max) is not None:
        return str(most)
    if name == "phantomdb.app" and session.engine.app is not None:
        return session.engine.app.version
    if name == "shared_buffers":
        return f"{session.engine.store.options.block_cache_bytes >> 10}kB"
    if name == "data_directory" and session.identity.role is Role.ADMIN:
        return str(session.engine.store.directory)
    if name == "is_superuser":
        return "on" if session.identity.role is Role.ADMIN else "off"
    if (
        name == "search_path"
        and name not in session.settings.values
        and session.search_path[-2:-1] == (session.identity.role,)
    ):
        return '"$user", public'
    if name in session.settings.values:
        return session.settings.values[name]
    if (setting := _declared(name)) is None:
        hint = (
            "; PostgreSQL's SQL has: SELECT table_name FROM information_schema.tables"
            if name in ("tables", "databases", "schemas")
            else ""
        )
        raise UndefinedObject(f'unrecognized configuration parameter "{name}"{hint}')
    return setting.default


def set_value(
    session: Session, name: str, value: str | None, *, is_local: bool = False, is_tried: bool = False
) -> None:
    """Changes a setting; to its default if `value` is None. May raise UndefinedObject, InvalidParameterValue or
    FeatureNotSupported. A lack of rights also fails the transaction, unless the change `is_tried` by a fast path."""
    setting = _declared(name)
    if setting is None:
        if "." not in name:
            raise UndefinedObject(f'unrecognized configuration parameter "{name}"')
        setting = Setting("", anything, "the program's own")
    if setting.is_fixed:
        raise InvalidParameterValue(f'parameter "{name}" cannot be changed')
    if name in ("transaction_isolation", "transaction_read_only", "transaction_deferrable"):
        _set_transaction(session, name, setting, value)
        return
    if not is_local:
        session.identity.require_unrestricted(f'set parameter "{name}"')
    configuration = session.configuration if isinstance(session.configuration, SessionConfiguration) else None
    is_reset = value is None
    if is_reset and configuration is not None:
        value = configuration.defaults.get(name)
    if name in _OF_THE_USER:
        with nullcontext() if is_tried else session.failing():
            session.identity.require_role(value, name)
    if name == "datestyle" and value is not None:  # it keeps the part that is not named
        value = _date_style(value, setting.default if is_reset else value_of(session, name))
    names_object = name == "default_text_search_config"
    with context.use(session.direct_context(session.catalog)) if names_object else nullcontext():
        shown = setting.default if value is None else setting.check(value)
    if (name, shown) in _OF_THE_ADMIN and not is_reset:  # the admin has set that default
        with nullcontext() if is_tried else session.failing():
            session.identity.require(Role.ADMIN, _OF_THE_ADMIN[name, shown])
    if (
        name == "temp_file_limit"
        and not is_reset
        and configuration
        and configuration.defaults.get(name, shown) != shown
    ):
        with nullcontext() if is_tried else session.failing():
            session.identity.require(Role.ADMIN, "change the temp_file_limit of its connection")
    if name == "client_encoding" and shown != "UTF8" and not (configuration and configuration.converts_text):
        raise FeatureNotSupported(f'client_encoding "{value}": outside PostgreSQL\'s protocol it is always UTF8')

    def change() -> None:
        if value is None:
            session.settings.values.pop(name, None)
        else:
            session.settings.values[name] = shown
        if setting.effect is not None:
            setting.effect(session, shown)

    session.configure(change, is_local=is_local)


def overridden(session: Session, settings: tuple[tuple[str, str], ...]) -> AbstractContextManager[None]:
    """Returns a context in which the SET clauses of a function hold, for the time of a call."""
    if not settings:
        return nullcontext()
    if (repeated := session.identity.repeated_call(settings)) is not None:
        return repeated
    before, path = session.settings.values.copy(), session.search_path

    def change() -> None:
        for name, value in settings:
            set_value(session, name, value, is_local=True)

    def undo() -> None:
        for name, _ in settings:
            set_value(session, name, before.get(name), is_local=True)
            if name == "search_path":  # a program may have set it without SET
                session.search_path = path

    return session.identity.changed_for_call(settings, change, undo)


def stored_setting(node: pg.VariableSetStmt, configuration: Configuration | None) -> tuple[str, str | None]:
    """Returns (name, value) of the SET clause of a function or a role. The value is None for RESET. Raises as
    set_value()."""
    name = node.get("name", "").lower()
    if node["kind"] not in ("VAR_SET_VALUE", "VAR_SET_CURRENT"):
        return name, None
    setting = _declared(name)
    if setting is None and "." not in name:
        raise UndefinedObject(f'unrecognized configuration parameter "{name}"')
    if setting is not None and (setting.is_fixed or name.startswith("transaction_")):
        raise InvalidParameterValue(f'parameter "{name}" cannot be changed')
    if node["kind"] == "VAR_SET_CURRENT":
        return name, None if configuration is None else configuration.show(name)
    value = written_value(name, node["args"])
    return name, value if setting is None else setting.check(value)


def _set_transaction(session: Session, name: str, setting: Setting, value: str | None) -> None:
    """Sets a mode of the open transaction; without one it has no effect."""
    if not session.in_transaction:
        return
    if name == "transaction_isolation":
        session.set_isolation(session.settings.default_isolation if value is None else LEVELS[setting.check(value)])
    if name != "transaction_read_only":
        _show_as(session, name, setting.check(value or value_of(session, f"default_{name}")))
        return
    only_reads = setting.check(value or "off") == "on"
    if session.transaction_state.is_read_only and not only_reads and not session.is_before_first_query():
        raise ActiveTransaction("transaction read-write mode must be set before any query, and outside of savepoints")
    session.transaction_state.is_read_only = only_reads
    session.note_use_of_keys()


def _show_as(session: Session, name: str, value: str) -> None:
    """Keeps a mode of the open transaction that has no effect, for SHOW."""
    if value_of(session, name) != value:
        session.configure(lambda: session.settings.values.__setitem__(name, value), is_local=True)


# Names that are not shown in lower case.
_SHOWN = {"timezone": "TimeZone", "datestyle": "DateStyle", "intervalstyle": "IntervalStyle"}


class PreparedStatement:
    """A statement of PREPARE, or of a protocol. `types`: as declared, maybe none."""

    def __init__(self, statement: Statement, types: tuple[Type, ...], domains: tuple[int | None, ...] = ()) -> None:
        self.statement, self.types, self.domains, self.created_s = statement, types, domains, time.time()


class SessionConfiguration:
    """The settings of a session, for current_setting() and set_config()."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self.chance: Random | None = None
        self.prepared: dict[str, PreparedStatement] = {}
        self.defaults: dict[str, str] = {}  # what a client has set when it connected
        self.converts_text = False  # whether its protocol heeds client_encoding
        self._warnings: list[str] = []  # of the last start_with()

    @property
    def text(self) -> str:
        return self._session.backend.query_text

    @text.setter
    def text(self, text: str) -> None:
        self._session.backend.query_text = text

    def show(self, name: str) -> str | None:
        try:
            return value_of(self._session, name)
        except UndefinedObject:
            return None

    def all(self) -> list[tuple[str, str, str]]:
        own, declared = sorted(self._session.settings.values.items()), SETTINGS | _tuning()
        return [
            (_SHOWN.get(name, name), value_of(self._session, name), setting.meaning)
            for name, setting in sorted(declared.items())
        ] + [(name, value, "") for name, value in own if name not in declared]

    def change(self, name: str, value: str | None, is_local: bool) -> str:
        set_value(self._session, name, value, is_local=is_local)
        return self.show(name) or value or ""

    def start_with(self, stored: Mapping[str, str]) -> None:
        """A setting that fails gives a warning, since nobody could log in to mend it."""
        before, self.defaults = self.defaults, {}
        for name in before:
            set_value(self._session, name, None)
        notices = self._session.notices
        notices[:] = [notice for notice in notices if notice not in self._warnings]
        self._warnings = []
        for name, value in stored.items():
            self.defaults[name] = value  # as a default, since whoever has stored it had the right to
            try:
                set_value(self._session, name, None)
            except QueryError as error:
                from phantomdb.query.state.notices import warning

                del self.defaults[name]
                self._warnings.append(warning(f'the stored setting "{name}" is left out: {error}'))
        notices += self._warnings

    def listed(self, table: str) -> list[dict[str, object]]:
        from phantomdb.frontends.sql.system.types import type_row

        if table == "pg_settings":
            from phantomdb.frontends.sql.settings import listing

            return list(listing.rows(self.all(), SETTINGS | _tuning(), self.defaults))
        if table == "pg_cursors":
            return [
                {"name": name, **cursor.listed()}
                for name, cursor in self._session.cursors.items()
                if hasattr(cursor, "listed")
            ]
        return [
            {
                "name": name,
                "statement": item.statement.text,
                "parameter_types": [type_row(type_).shown for type_ in item.types],
                "prepare_time": datetime.fromtimestamp(item.created_s, UTC),
                "from_sql": item.statement.text[:7].upper() == "PREPARE",
            }
            for name, item in self.prepared.items()
        ]


# -------------------------------------------------------------------- the statements


def text_of_constant(node: pg.Node) -> str:
    """Returns the text of a constant of SET or of an option. Raises FeatureNotSupported if it is something else."""
    constant = node.get("A_Const", {})
    if (integer := node.get("Integer", constant.get("ival"))) is not None:
        return str(integer.get("ival", 0))
    if (number := node.get("Float", constant.get("fval"))) is not None:
        return number["fval"]
    if (truth := node.get("Boolean", constant.get("boolval"))) is not None:
        return "True" if truth.get("boolval") else "off"
    if (text := node.get("String", constant.get("sval"))) is not None:
        return text.get("sval", "")
    if "bsval" in constant:
        return constant["bsval"]["bsval"]
    raise FeatureNotSupported("a list of names as the value of an option", position=location_of(node))


def options_of(nodes: list[pg.Node], known: Container[str], statement: str) -> dict[str, str]:
    """Returns the values of (NAME [value], ...) by name; without a value it is "on". Raises SyntaxFailure if a name is
    not `known`."""
    options = {}
    for node in nodes:
        option = node["DefElem"]
        name, position = option["defname"], option.get("location")
        if name not in known:
            raise SyntaxFailure(f'unrecognized {statement} option "{name}"', position=position)
        options[name] = text_of_constant(option["arg"]) if "arg" in option else "on"
    return options


def _outside_transaction(what: str) -> str:
    from phantomdb.query.state.notices import warning

    return warning(f"{what} can only be used in transaction blocks", "25P01")


def run_set(session: Session, node: pg.VariableSetStmt, notices: list[str]) -> Result:
    """Runs SET and RESET. Appends its warnings to `notices`."""
    kind, name = node["kind"], node.get("name", "")
    if kind == "VAR_RESET_ALL":
        reset_all(session)
    elif kind == "VAR_SET_MULTI":
        _set_modes(session, name, node["args"], notices)
    elif kind == "VAR_SET_CURRENT":
        raise FeatureNotSupported("SET ... FROM CURRENT outside of a function")
    else:
        is_local = node.get("is_local", False)
        if is_local and not session.in_transaction:
            notices.append(_outside_transaction("SET LOCAL"))
        set_value(
            session,
            name.lower(),
            written_value(name, node["args"]) if kind == "VAR_SET_VALUE" else None,
            is_local=is_local,
        )
    return Result(tag="RESET" if kind.startswith("VAR_RESET") else "SET")


def _set_modes(session: Session, what: str, modes: list[pg.Node], notices: list[str]) -> None:
    """Runs SET TRANSACTION and SET SESSION CHARACTERISTICS."""
    if what == "TRANSACTION SNAPSHOT":
        from phantomdb.query.sessions.snapshots import import_snapshot

        with session.failing():  # it must not go on with another snapshot
            import_snapshot(session, text_of_constant(modes[0]))
        return
    is_one = what == "TRANSACTION"
    if is_one and not session.in_transaction:
        notices.append(_outside_transaction("SET TRANSACTION"))
    set_modes(session, modes, "" if is_one else "default_")


def set_modes(session: Session, modes: list[pg.Node], prefix: str = "") -> None:
    """Sets modes of the open transaction; with the prefix `default_`, of those to come."""
    for name, value in options_of(modes, SETTINGS, "transaction").items():
        set_value(session, prefix + name, value)


def begin(session: Session, modes: list[pg.Node]) -> None:
    """Begins a transaction with the modes of BEGIN."""
    options = options_of(modes, SETTINGS, "transaction")
    level, read_only = options.get("transaction_isolation"), options.get("transaction_read_only")
    session.begin(
        None if level is None else LEVELS[level],
        read_only=None if read_only is None else is_true(read_only, "transaction_read_only"),
    )
    for name in options.keys() - {"transaction_read_only"}:
        _show_as(session, name, SETTINGS[name].check(options[name]))


def written_value(name: str, nodes: list[pg.Node]) -> str:
    if "TypeCast" in nodes[0]:  # TIME ZONE INTERVAL '-02:30' HOUR TO MINUTE
        from phantomdb.query.functions.datetimes.zones import zone_of_interval
        from phantomdb.query.values.intervals import read_interval

        ahead = zone_of_interval(read_interval(text_of_constant(nodes[0]["TypeCast"]["arg"]))).utcoffset(None)
        return name_of_offset(ahead or timedelta())
    return joined_value(name, map(text_of_constant, nodes))


def joined_value(name: str, texts: Iterable[str]) -> str:
    """Returns the value that SET makes of a list of constants."""
    from phantomdb.query.functions.text.quoting import quote_ident

    return ", ".join(map(quote_ident, texts) if name.lower() == "search_path" else texts)


def reset_all(session: Session, *, keeps_user: bool = True) -> None:
    for name in list(session.settings.values):
        if not keeps_user or name not in _OF_THE_USER:
            set_value(session, name, None)


def run_show(session: Session, node: pg.VariableShowStmt) -> Result:
    name = node["name"].lower()
    if name == "all":
        return result_of(["name", "setting", "description"], [TEXT] * 3, SessionConfiguration(session).all(), "SHOW")
    shown = _SHOWN.get(name, name)
    return result_of([shown], [TEXT], [(value_of(session, name),)], "SHOW")
