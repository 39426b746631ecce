"""The bookings in docs/examples/bookings: strict type checkers accept them, and they run unchanged in a program, in
pytest's copies, in a server with workers, and sharded."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually, spread
from tests.support.graphql import codes_of, data_of
from tests.support.paths import ROOT, environment

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
APP = "--app", "bookings:app"
BOOK = """mutation ($guests: Int!) { book(order: {slot: 1, guests: $guests}) { __typename
    ... on Booking { method slot { price } } ... on SlotTaken { slot { seats } } ... on TooManyGuests { seats } } }"""
CHANGE = "mutation ($changes: ChangesInput!) { changeBooking(slot: 1, changes: $changes) { method note } }"
# Each line that ends with a comment must be refused: what the example gets is not Any.
MISTAKES = """
import rows
from bookings import Changes, Order, book

import phantomdb


def mistakes(context: phantomdb.Context, changes: Changes) -> None:
    seats: str = context.one(rows.Slot, "").seats  # an int
    maybe: rows.Slot = context.one_or_none(rows.Slot, "")  # may be None
    notes: list[str] = [booking.note for booking in context.all(rows.Booking, "")]  # may be NULL
    note: str | None = changes.note  # may be UNSET
    booking: rows.Booking = book(context, Order(slot=1, guests=1))  # may be a failure
    order = Order(slot=1, guests=1, method="cheque")  # no label
    print(seats, maybe, notes, note, booking, order)
"""
REFUSED = [("mistakes.py", number) for number, line in enumerate(MISTAKES.splitlines(), 1) if "  # " in line]


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = shutil.copytree(ROOT / "docs" / "examples" / "bookings", tmp_path / "project")
    monkeypatch.chdir(folder)
    return folder


@pytest.fixture
def example(project: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    monkeypatch.syspath_prepend(project)
    yield import_module("bookings")
    del sys.modules["bookings"], sys.modules["rows"]


def python(*arguments: object, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", *map(str, arguments)]
    return subprocess.run(command, cwd=cwd, env=environment(), capture_output=True, text=True, check=False)


def test_mypy_accepts_it_and_finds_mistakes(project: Path) -> None:
    (project / "mistakes.py").write_text(MISTAKES)
    done = python("mypy", "--strict", *project.glob("*.py"), cwd=ROOT)  # where its cache of the package is
    found = re.findall(r"([\w.]+):(\d+): error", done.stdout)
    assert [(name, int(line)) for name, line in found] == REFUSED, done.stdout + done.stderr


@pytest.mark.needs("node")
def test_pyright_accepts_it_and_finds_mistakes(project: Path) -> None:
    (project / "mistakes.py").write_text(MISTAKES)
    (project / "pyrightconfig.json").write_text(json.dumps({"typeCheckingMode": "strict", "extraPaths": [str(ROOT)]}))
    done = python("pyright", "--outputjson", "--pythonpath", sys.executable)
    report = json.loads(done.stdout)
    found = [(Path(one["file"]).name, one["range"]["start"]["line"] + 1) for one in report["generalDiagnostics"]]
    assert report["summary"]["filesAnalyzed"] == 4 and found == REFUSED, done.stdout


def test_its_own_tests_pass_and_its_rows_are_up_to_date() -> None:
    done = python("pytest", "-q", "-p", "no:cacheprovider")
    assert "2 passed" in done.stdout, done.stdout + done.stderr
    assert python("phantomdb", "types", *APP, "--check").stdout == "rows.py is up to date.\n"


def use_the_bookings(db: Any) -> None:
    with db.session(role="member", claims={"sub": "ada"}) as ada, db.session(role="member", claims={"sub": "b"}) as bob:
        assert [data_of(user, BOOK, {"guests": guests})["book"] for user, guests in [(ada, 5), (ada, 2), (bob, 2)]] == [
            {"__typename": "TooManyGuests", "seats": 4},
            {"__typename": "Booking", "method": "card", "slot": {"price": "25"}},
            {"__typename": "SlotTaken", "slot": {"seats": 4}},
        ]
        for changes, method, note in [
            ({"note": "late"}, "card", "late"),
            ({"method": "cash"}, "cash", "late"),
            ({"note": None}, "cash", None),
        ]:
            assert data_of(ada, CHANGE, {"changes": changes}) == {"changeBooking": {"method": method, "note": note}}
        assert codes_of(bob, CHANGE, {"changes": {}}) == ["no_data_found"]
        mine = "{ myBookings { guests } }"
        assert [data_of(user, mine)["myBookings"] for user in (ada, bob)] == [[{"guests": 2}], []]


def test_it_runs_in_a_program(example: Any) -> None:
    with phantomdb.open(":memory:", app=example.app) as db:
        use_the_bookings(db)


def test_it_runs_in_a_server_with_workers(example: Any, tmp_path: Path) -> None:
    server = Server(tmp_path / "data", *APP, "--workers", "2")
    try:
        with phantomdb.connect(server.url) as db:
            use_the_bookings(db)
            with pytest.raises(TypeError, match="attach=True"):
                example.app.context(db)
            with db.copy() as copy, example.app.context(copy) as context:
                assert example.my_bookings(context) == db.sql("SELECT * FROM booking").into(example.rows.Booking)
    finally:
        server.kill()


def test_an_attached_program_makes_a_context(example: Any, tmp_path: Path) -> None:
    with phantomdb.connect(tmp_path / "data", attach=True) as db:
        with example.app.context(db, role="member", claims={"sub": "ada"}) as context:
            booking = example.book(context, example.Order(slot=1, guests=2))
        assert db.sql("SELECT * FROM booking").into(example.rows.Booking) == [booking]


def test_it_runs_sharded_on_three_nodes(tmp_path: Path) -> None:
    with ExitStack() as stack:
        first = Server(tmp_path / "1", *APP)
        stack.callback(first.kill)
        for name in "23":
            stack.callback((last := Server(tmp_path / name, *APP, "--join", first.address)).kill)
        eventually(lambda: are_equal(first, 3))
        spread(first)
        with phantomdb.connect(last.url) as db:
            use_the_bookings(db)
        assert python("phantomdb", "types", last.url, "--check").stdout == "rows.py is up to date.\n"
