"""PostgreSQL's own regression scripts and isolation specs differ only where suites/differences.toml says so."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.postgresql.suites import known, sources
from tests.postgresql.suites.comparison import SAME, WRONG, compare
from tests.postgresql.suites.known import OTHER, WORST, Known
from tests.postgresql.suites.link import Answer
from tests.postgresql.suites.runner import Runner
from tests.postgresql.suites.scripts import expanded, statements
from tests.support.needs import missing

KNOWN = known.load()
RUNS = 3  # in each of which a new difference must show


@pytest.fixture(scope="module")
def tests() -> Path:
    try:
        return sources.fetched()
    except sources.Unavailable as reason:
        missing(f"another machine: {reason}")


@pytest.fixture(scope="module")
def runner(tests: Path) -> Iterator[Runner]:
    with closing(Runner()) as made:
        yield made


@pytest.mark.slow
@pytest.mark.parametrize("name", KNOWN)
def test_nothing_differs_but_what_is_listed(tests: Path, runner: Runner, name: str) -> None:
    path, listed = sources.path_of(tests, name), KNOWN[name]
    if known.digest_of(path) != listed.digest:
        pytest.skip(f"PostgreSQL has changed it: python -m tests.postgresql.suites {name} --rewrite --may-grow")
    runs = []
    for _ in range(RUNS):
        verdicts = runner.run(path)
        assert len(verdicts) >= max(listed.differences, default=0)
        runs.append(known.differences_of(verdicts))
        if not (new := known.grown(listed.differences, runs)):
            return
    pytest.fail("\n".join("{} at {}".format(*verdicts[position - 1]) for position in new[:10]))


def test_the_list_is_read_as_it_was_written(tmp_path: Path) -> None:
    many = dict.fromkeys(range(10, 400, 2), OTHER)
    entries = {"a.sql": Known("1a", {1: WORST, 2: WORST, 3: OTHER, 5: WORST} | many), "b.spec": Known("2b", {})}
    known.save(entries, tmp_path / "list")
    assert known.load(tmp_path / "list") == entries


def test_the_list_changes_only_by_what_every_run_shows() -> None:
    listed = {1: OTHER, 2: OTHER, 3: WORST, 4: OTHER}
    runs = [{1: WORST, 3: OTHER, 5: OTHER, 6: OTHER}, {1: WORST, 2: OTHER, 5: OTHER}]
    assert known.grown(listed, runs) == [1, 5]
    assert known.shrunk(listed, runs) == {1: OTHER, 2: OTHER, 3: OTHER}


def test_a_script_is_split_as_psql_does() -> None:
    script = "-- a; b\nSELECT ';' /* ; /* ; */ */, :'x';\nCOPY t FROM stdin;\n1\n\\.\nSELECT $a$;$a$ \\gset\n"
    found = [(one.line, expanded(one.tokens, {"x": "it's"}), one.command, one.data) for one in statements(script)]
    assert found == [
        (2, "SELECT ';'  , 'it''s'", "", ""),
        (3, "COPY t FROM stdin", "", "1\n"),
        (6, "SELECT $a$;$a$", "\\gset", ""),
    ]


@pytest.mark.parametrize(
    ("sql", "values", "kind"),
    [
        ("SELECT n", ["2", "1"], SAME),
        ("SELECT n ORDER BY n", ["2", "1"], WRONG),
        ("SELECT n", ["1.0", "2"], "form"),
        ("SELECT n", ["1", "3"], WRONG),
    ],
)
def test_rows_are_compared_in_order_only_after_order_by(sql: str, values: list[str], kind: str) -> None:
    right, ours = (Answer(names=["n"], types=[1700], rows=[(n,) for n in column]) for column in (["1", "2"], values))
    assert compare(sql, right, ours) == kind
