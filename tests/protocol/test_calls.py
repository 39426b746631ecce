"""The server runs exactly the declared calls, and answers each malformed one with a stable error."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument
from phantomdb.files.importing import Import
from phantomdb.protocol import calls
from phantomdb.protocol.link import Link
from phantomdb.query.loading.formats import FileFormat
from phantomdb.server.node.calls import Calls
from tests.support.server.served import shared_database

pytestmark = pytest.mark.slow
Ask = Callable[..., list[Any]]
VALUES = [None, True, 0, 1, -1, 1 << 63, 0.0, "", "x", b"x", [], [1], [[1, 2]], {}, {"x": 1}]
# Arguments that the frontends check, with the errors of open().
OF_FRONTENDS = {"parameters", "variables", "options", "arguments", "named", "rows", "limit", "as of"}


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with shared_database("CREATE TABLE item (id int PRIMARY KEY)") as url:
        yield url


def asking(link: Link) -> Ask:
    def ask(*call: object) -> list[Any]:
        link.send([1, *call])
        return link.answer(1)[1:]

    return ask


@pytest.fixture
def stranger(url: str) -> Iterator[Ask]:
    with closing(Link(("127.0.0.1", urlsplit(url).port))) as link:
        yield asking(link)


@pytest.fixture
def ask(stranger: Ask) -> Ask:
    stranger("hello", {"version": 3})
    return stranger


OF_0_3 = {"version": 3, "session": bytes(16), "arrow": True, "json_text": True, "resumes": False, "borrowed": False}


@pytest.mark.parametrize("greeting", [{"version": 1}, {"version": 2}, OF_0_3], ids=["0.1.0", "0.2.0", "0.3.0"])
def test_a_client_of_an_old_release_is_told_to_upgrade(stranger: Ask, greeting: dict[str, Any]) -> None:
    kind, error = stranger("hello", greeting)
    assert (kind, error["code"]) == ("error", "invalid_argument") and "upgrade the client" in error["message"]
    assert stranger("hello", OF_0_3 | {"resends_sql": False})[0] == "done"


def test_the_client_refuses_a_server_of_an_old_release(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.server.node.calls.__version__", "0.3.0")
    with pytest.raises(phantomdb.errors.FeatureNotSupported, match=r"0\.3\.0 is too old .* upgrade the server"):
        phantomdb.connect(url)


def test_the_server_has_a_method_for_each_declared_call_and_no_other() -> None:
    methods = {name.removeprefix("call_"): getattr(Calls, name) for name in dir(Calls) if name.startswith("call_")}
    assert methods.keys() | {"cancel"} == {call.name for call in calls.CALLS}
    for call in calls.CALLS:
        for names in ([*call.arguments], [*call.arguments, *call.optional]) if call.name in methods else ():
            inspect.signature(methods[call.name]).bind(None, *names)
    assert calls.Job.__annotations__.keys() <= set(Import.__struct_fields__)
    assert calls.Format.__annotations__.keys() <= set(FileFormat.__struct_fields__)


def fitting(call: calls.Call) -> list[object]:
    """Arguments of the declared types."""
    arguments: list[object] = []
    for name, kind in {**call.arguments, **call.optional}.items():
        one = calls.Call("", {name: kind}, "")
        choices = [name, 0, b"x", [], {}, "find_one", {"name": ["", "item"], "form": {}}]
        for value in [[], *choices] if name == "parameters" else [None] if name in ("variables", "as of") else choices:
            try:
                one.check([value])
            except InvalidArgument:
                continue
            arguments.append(value)
            break
    return arguments


@pytest.mark.parametrize(
    "call", [call for call in calls.CALLS if call.name not in ("hello", "cancel")], ids=lambda call: call.title
)
def test_no_value_in_any_place_gives_an_error_of_python(ask: Ask, call: calls.Call) -> None:
    good = fitting(call)
    calls.checked(call.name, good)
    assert ask(call.name, *good, *[1] * 9)[1]["code"] == "invalid_argument"
    if call.arguments:
        assert ask(call.name, *good[: len(call.arguments) - 1])[1]["code"] == "invalid_argument"
    wrong = []
    for at, name in enumerate([*call.arguments, *call.optional]):
        for value in VALUES if name not in OF_FRONTENDS and call.title != "database checkpoint" else ():
            kind, *fields = ask(call.name, *good[:at], value, *good[at + 1 :])
            if kind == "error" and fields[0]["code"].startswith(("python.", "internal")):
                wrong.append((name, value, fields[0]["message"]))
    assert not wrong
    assert ask("sql", "SELECT 1")[3] == [(1,)]


@pytest.mark.parametrize("field", list(calls.Greeting.__annotations__))
def test_no_value_in_a_greeting_gives_an_error_of_python(url: str, field: str) -> None:
    for value in VALUES:
        with closing(Link(("127.0.0.1", urlsplit(url).port))) as link:
            kind, answer = asking(link)("hello", {"version": 3, "session": bytes(16), field: value})
        assert kind == "done" or not answer["code"].startswith(("python.", "internal")), (value, answer)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (["kv", "put", [b"key", b"value"]], "kv put takes key, value, each as an element of the message"),
        (["kv", "put", "key", b"value"], "kv put: key is wrong: Expected `bytes`, got `str`"),
        (["kv", "pop"], "kv has these forms: kv get, "),
        (["documents", "item", "find_one", {}, {}], "documents: arguments is wrong"),
        (["documents", None, "find_one", [], {}], "find_one is a method of a collection"),
        (["import", 1, {"name": ["", "item"]}], "missing required field `form`"),
        (["export", "item", {"sort": "csv"}], "format has an unknown field"),
        (["item", 5, 0], "no subscription 5"),
    ],
)
def test_an_error_says_what_is_wrong(ask: Ask, call: list[object], message: str) -> None:
    _, error = ask(*call)
    assert error["code"] == "invalid_argument" and message in error["message"]


def test_a_malformed_call_leaves_the_transaction_as_it_was(ask: Ask) -> None:
    ask("begin")
    ask("kv", "put", b"a", b"1")
    assert ask("kv", "write", [[b"a", b"2"], [b"b", 2]])[0] == "error"
    ask("commit")
    assert ask("kv", "multi_get", [b"a", b"b"]) == ["done", [b"1", None]]
