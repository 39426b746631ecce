"""What a release has offered to programs is still there: tests/samples/interfaces/ has the record of each release."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from copy import deepcopy
from enum import EnumType
from inspect import Parameter
from typing import Any
from unittest.mock import Mock

import pytest

import phantomdb
from phantomdb.protocol.errors import described, error_of
from phantomdb.server.cluster.database_host import DatabaseHost
from tests.support.interface import LISTS, RECORDS, has_member, held_objects, module_named, read, signature_of

# Internals of 0.1.0 that lacked an underscore, and constructors of objects that only the database makes. No manual
# has had them, and `f251e1f` was released without them. Nothing that a later release has offered may be added here.
NEVER_OFFERED = {
    "phantomdb": "Database.thread_session Transaction(store,prefix,isolation=,age=,database=)",
    "phantomdb.dbapi": "Connection(database,path,autocommit,isolation,name)",
    "phantomdb.core.catalog.constraints": "columns_named(table,given,what,*,may_repeat=)",
    "phantomdb.core.query.session": "Session.has_work_at_commit Session.inside",
    "open()": "thread_session",
    "open().documents": "core_session shared",
    "open().live()": "fail hub on_ready take timeout_s wake",
    "open().changes()": "fail hub on_ready outdated put take timeout_s token wake wanted",
    "open().collection()": "few open reading rows writing",
}
RELEASED: dict[str, list[str]] = {}
for record in sorted(RECORDS.glob("*.txt")):
    for section, recorded in read(record).items():
        exempt = set(NEVER_OFFERED.get(section, "").split())
        RELEASED.setdefault(section, []).extend(
            line for line in recorded if exempt.isdisjoint((line.partition("(")[0], line.replace(" ", "")))
        )
MODULES = [title for title in RELEASED if title.startswith("phantomdb")]
OBJECTS = [title for title in RELEASED if title not in MODULES and title not in LISTS]


def present_signature(function: Any) -> inspect.Signature:
    """A compiled class has the signature of its constructor in the first line of its docstring."""
    try:
        return inspect.signature(function)
    except ValueError:
        line = function.__init__.__objclass__.__doc__.partition("\n")[0]
        return inspect.signature(eval(f"lambda {line.partition('(')[2][:-1]}: None"))  # noqa: S307 - our own text


def refusal_of_old_calls(function: object, old_signature: str) -> str | None:
    """Return why a call that fitted `old_signature`, as `signature_of` writes it, does not fit `function`."""
    new = present_signature(function)
    words = [word for word in old_signature.strip("()").split(", ") if word]
    star = next((index for index, word in enumerate(words) if word.startswith("*")), len(words))
    positional = [word for word in words[:star] if word != "/"]
    keywords = [word for word in words[star:] if not word.startswith("*")]
    unnamed_count = words.index("/") if "/" in words else 0

    def required(some: list[str]) -> list[str]:
        return [word for word in some if not word.endswith("=")]

    def named(some: list[str]) -> dict[str, None]:
        return dict.fromkeys(word.rstrip("=") for word in some)

    try:
        new.bind(*required(positional), **named(required(keywords)))
        new.bind(*positional, *["one more"] * words.count("*more"), **named(required(keywords)))
        new.bind(*positional[:unnamed_count], **named(positional[unnamed_count:] + keywords))
    except TypeError as error:
        return str(error)
    old_places = {name: place for place, name in enumerate(named(positional)) if place >= unnamed_count}
    for place, (name, parameter) in enumerate(new.parameters.items()):
        if name in old_places and parameter.kind is Parameter.POSITIONAL_OR_KEYWORD and place != old_places[name]:
            return f"{name} has changed its place"
    return None


def losses(owner: object, lines: list[str]) -> list[str]:
    found = []
    for line in lines:
        path, bracket, parameters = line.partition("(")
        class_name, _, name = path.rpartition(".")
        holder = getattr(owner, class_name, None) if class_name else owner
        if not has_member(holder, name):
            found.append(f"{line}: it is gone")
        elif bracket and isinstance(getattr(holder, name), EnumType):
            continue  # its signature is Python's, and differs from version to version
        elif bracket and (refusal := refusal_of_old_calls(getattr(holder, name), bracket + parameters)):
            found.append(f"{line}: {refusal} in {signature_of(getattr(holder, name))}")
    return found


@pytest.fixture(scope="module")
def held() -> Iterator[dict[str, object]]:
    with held_objects() as objects:
        yield objects


@pytest.mark.parametrize("module", MODULES)
@pytest.mark.slow
def test_released_names_take_their_released_calls(module: str) -> None:
    assert losses(module_named(module), RELEASED[module]) == []


def test_errors_lists_its_released_names() -> None:
    """The module makes its own list, for `import *` and dir()."""
    assert {line.partition("(")[0] for line in RELEASED["phantomdb.errors"]} <= set(phantomdb.errors.__all__)


def test_an_application_takes_its_host_by_the_released_name(db: phantomdb.Database) -> None:
    host = Mock(DatabaseHost, member=None)
    assert phantomdb.server.application(db, home=host).state.service.host is host


def test_a_session_has_the_members_that_have_moved_to_its_parts(db: phantomdb.Database) -> None:
    session = db.session()
    moved = """all_rows as_definer channels default_isolation depth end_for_good has_ended is_enclosed is_failed
        is_read_only limits lock_timeout_s log_in_as login may_write note_lock only_executor policy_values read_inside
        refuse require_open require_role require_writing rights role session_user statement_timeout_s trigger_depth
        user"""
    assert [name for name in moved.split() if not hasattr(session, name)] == []
    sql = session.frontend("sql")
    sql.execute("CREATE ROLE ann; SET ROLE ann; SET timezone = 'Asia/Tokyo'")
    assert session.user == session.role == "ann" and session.limits(session.catalog) is session.rights
    assert "timezone" in session.settings and session.settings["timezone"] == "Asia/Tokyo"
    assert session.settings.get("unset") is None
    session.statement_timeout_s = 90.0
    assert session.settings.statement_timeout_s == 90.0


def test_a_sessions_scope_is_read_as_a_tuple_and_its_settings_as_a_dict(db: phantomdb.Database) -> None:
    session = db.session()
    assert session.settings == {} and not session.settings
    session.sql("SET timezone = 'Asia/Tokyo'")
    path, zone, _, _ = session.scope
    assert session.scope[:1] == (path,) == (("public",),) and zone == "Asia/Tokyo"
    copy = session.settings.copy()
    del session.settings["timezone"]
    assert copy == {"timezone": zone} and len(session.settings) == 0 and session.settings in {session.settings}
    session.settings = copy
    session.sql("BEGIN; SET timezone = 'UTC'; ROLLBACK")
    assert list(session.settings.values()) == [zone] and session.settings.values == copy
    assert session.sql("SHOW timezone").scalar() == zone


@pytest.mark.parametrize(
    ("text", "present", "earlier"),
    [
        ("SELECT lastval()", "NotInThatState", "UndefinedObject"),
        ("CREATE SEQUENCE s; SELECT currval('s')", "NotInThatState", "UndefinedObject"),
        ("CREATE TYPE e AS ENUM ('')", "InvalidNameSyntax", "InvalidParameterValue"),
        ("ALTER TABLE t ALTER a ADD GENERATED ALWAYS AS IDENTITY", "NotInThatState", "InvalidDefinition"),
        ("ALTER TABLE t ALTER id TYPE text", "InvalidParameterValue", "InvalidDefinition"),
        ("CREATE TABLE u (a, b) AS SELECT 1", "SyntaxFailure", "InvalidColumnReference"),
        (r"SELECT unistr('\D800')", "SyntaxFailure", "CharacterNotInRepertoire"),
        ("SELECT abs(1) OVER ()", "WrongObjectType", "WindowingError"),
        ("SELECT abs(DISTINCT 1)", "WrongObjectType", "SyntaxFailure"),
        ("GRANT USAGE ON TYPE int4 TO PUBLIC", "FeatureNotSupported", "UndefinedObject"),
    ],
)
def test_an_error_is_caught_by_its_earlier_class(db: phantomdb.Database, text: str, present: str, earlier: str) -> None:
    db.sql("CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY, a int)")
    kind = getattr(phantomdb.errors, present)
    with pytest.raises(getattr(phantomdb.errors, earlier)) as caught:
        db.sql(text)
    for error in (error_of(described(caught.value)), deepcopy(caught.value)):
        assert type(error) is caught.type and isinstance(error, kind)
        assert (error.code, error.sqlstate, str(error)) == (kind.code, kind.sqlstate, str(caught.value))


@pytest.mark.parametrize(
    ("text", "sqlstate"),
    [("SELECT * FROM gone.t", "42P01"), ("DELETE FROM gone.t", "42P01"), ("SELECT nextval('gone.s')", "3F000")],
)
def test_both_released_classes_catch_a_missing_schema(db: phantomdb.Database, text: str, sqlstate: str) -> None:
    with pytest.raises(phantomdb.errors.UndefinedSchema) as caught:
        db.sql(text)
    at_client = error_of(described(caught.value))
    assert type(at_client) is caught.type and isinstance(at_client, phantomdb.errors.UndefinedTable)
    assert (at_client.code, at_client.sqlstate) == ("undefined_table", sqlstate)
    with pytest.raises(phantomdb.errors.UndefinedTable) as caught:
        db.sql(text.replace("gone", "public"))
    assert type(error_of(described(caught.value))) is phantomdb.errors.UndefinedTable


def test_the_classes_of_plug_ins_have_the_members_that_were_renamed(db: phantomdb.Database) -> None:
    session = db.session()
    assert session.engine.figures is session.engine.statistics
    assert session.rights.hides_figures_of == session.rights.hides_statistics_of
    assert session.rights.require_figures == session.rights.require_statistics
    assert session.run(lambda rows: (rows.transaction.core.settle(), rows.transaction.core.written_tree())) == (0, -1)


def test_run_of_a_session_gives_rows_to_a_function_that_takes_them(db: phantomdb.Database) -> None:
    session = db.session()
    assert session.run(lambda rows: rows.catalog, writes=False).version == session.catalog.version
    with session.transaction() as block:
        block.sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; CREATE TABLE t (a int)")
        assert session.run(lambda rows: rows.catalog.find_table("main", "public", "t")) and block.in_transaction
    assert block.isolation == "snapshot" and db.list_collection_names() == ["t"]


def test_the_objects_that_programs_hold_have_their_released_members(held: dict[str, object]) -> None:
    assert [f"{title}.{loss}" for title in OBJECTS for loss in losses(held[title], RELEASED[title])] == []


@pytest.mark.parametrize("title", LISTS)
def test_released_codes_commands_routes_and_metrics_are_still_there(title: str) -> None:
    assert sorted(set(RELEASED[title]) - set(LISTS[title]())) == []


@pytest.mark.parametrize(
    ("new", "fits"),
    [
        (lambda path, mode=0, *, sync=0: 0, True),
        (lambda path, mode=0, size=0, sync=0: 0, True),
        (lambda path, kind=0, *, mode=0, sync=0: 0, True),
        (lambda path, kind=0, *, sync=0: 0, False),
        (lambda path, mode, *, sync=0: 0, False),
        (lambda path, *, mode=0, sync=0: 0, False),
        (lambda path, size=0, mode=0, *, sync=0: 0, False),
        (lambda mode, path=0, *, sync=0: 0, False),
        (lambda path, /, mode=0, *, sync=0: 0, False),
        (lambda path, mode=0: 0, False),
        (lambda path, mode=0, *, size, sync=0: 0, False),
    ],
)
def test_a_change_of_a_signature_is_judged_by_the_calls_that_it_breaks(new: object, fits: bool) -> None:
    assert (refusal_of_old_calls(new, "(path, mode=, *, sync=)") is None) == fits
