"""The commands that take --app MODULE:NAME."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app as command_line
from phantomdb.errors import InvalidArgument
from phantomdb.server.apps import load_app

SHOP = """
import phantomdb
app, other = phantomdb.App(limits=phantomdb.Limits(introspection=False)), phantomdb.App

@app.query
def greeting() -> str: ...
"""


@pytest.fixture(autouse=True)
def in_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [entry for entry in sys.path if entry])
    (tmp_path / "my_shop.py").write_text(SHOP, "utf-8")
    (tmp_path / "my_broken.py").write_text("import a_missing_library", "utf-8")
    yield
    sys.modules.pop("my_shop", None)


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("my_shop", "takes MODULE:NAME"),
        ("./my_shop.py:app", "takes MODULE:NAME"),
        ("my_absent.shop:app", "no module my_absent.shop"),
        ("my_shop:absent", "has no phantomdb.App"),
        ("my_shop:other", "has no phantomdb.App"),
    ],
)
def test_a_name_that_is_no_app_is_refused(name: str, advice: str) -> None:
    with pytest.raises(InvalidArgument, match=advice):
        load_app(name)


def test_an_error_in_the_module_stays_as_it_is() -> None:
    with pytest.raises(ModuleNotFoundError, match="a_missing_library"):
        load_app("my_broken:app")


@pytest.mark.slow
def test_the_schema_of_a_folder_has_the_fields_of_the_app() -> None:
    phantomdb.open("data").close()
    printed = CliRunner().invoke(command_line, ["graphql", "schema", "data", "--app", "my_shop:app"])
    assert "greeting: String!" in printed.output


@pytest.mark.slow
def test_migrate_applies_checks_and_marks(tmp_path: Path) -> None:
    def migrate(*options: str) -> tuple[int, str]:
        sys.modules.pop("my_shop", None)
        result = CliRunner().invoke(command_line, ["migrate", "data", "--app", "my_shop:app", *options])
        return result.exit_code, result.stdout or str(result.exception)

    assert "has no migrations" in migrate()[1]
    (tmp_path / "my_shop.py").write_text("import phantomdb\napp = phantomdb.App(migrations='steps')")
    (tmp_path / "steps").mkdir()
    (tmp_path / "steps/1.sql").write_text("CREATE TABLE item (id int)")
    assert migrate("--check")[0] == 1 and not Path("data").exists()
    assert migrate() == (0, "applied 1.sql\nNothing is pending.\n")
    (tmp_path / "steps/2.sql").write_text("INSERT INTO item VALUES (2)")
    (tmp_path / "steps/3.sql").write_text("INSERT INTO item VALUES (3)")
    assert migrate("--check") == (1, "pending 2.sql\npending 3.sql\n")
    (tmp_path / "steps/1.sql").write_text("CREATE TABLE item (id integer)")
    assert "1.sql has changed" in migrate("--check")[1]
    assert migrate("--mark-applied", "4") == (1, "no migration has the number 4")
    assert migrate("--mark-applied", "2") == (0, "marked 1.sql\nmarked 2.sql\npending 3.sql\n")
    assert migrate()[0] == 0 and migrate("--check") == (0, "Nothing is pending.\n")
    (tmp_path / "steps/1.sql").unlink()
    assert migrate("--check")[0] == 1 and migrate("--mark-applied", "3")[0] == 0 == migrate("--check")[0]
    with phantomdb.open("data") as db:
        assert db.sql("TABLE item").fetchall() == [(3,)]
