"""Each of our frontends is a plug-in: the others work without it, and another package may take its place."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import pytest

import phantomdb
from phantomdb.errors import FeatureNotSupported
from phantomdb.query import BUNDLED
from phantomdb.query.plugins import GROUP, frontend
from tests.support.frontends import installed
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

START = """
import sys, phantomdb
from phantomdb.errors import FeatureNotSupported
from phantomdb.query.plugins import frontend, installed
from pytest import raises
db = phantomdb.open("data")
"""


def remove(folder: Path, name: str) -> None:
    """Puts a package without the frontend `name` into `folder`, where a program finds it first."""
    for package, missing in (("phantomdb", "frontends"), ("phantomdb/frontends", name)):
        (folder / package).mkdir()
        for path in (ROOT / package).iterdir():
            if path.name not in (missing, "__pycache__"):
                (folder / package / path.name).symlink_to(path)


def run(folder: Path, program: str) -> None:
    environment = os.environ | {"PYTHONPATH": os.pathsep.join((str(folder), str(ROOT)))}
    command = [sys.executable, "-c", START + dedent(program)]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_documents_and_graphql_read_and_write_rows_without_sql(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "data") as db:
        db.sql("""
            CREATE TABLE item (id serial PRIMARY KEY, name text NOT NULL CHECK (name <> ''));
            CREATE VIEW tables AS SELECT relname FROM pg_class;
            INSERT INTO item (name) VALUES ('cup')""")
    remove(tmp_path, "sql")
    run(
        tmp_path,
        """
        db["item"].insert_one({"name": "pen"})
        db["note"].insert_one({"text": "new"})
        db.graphql('mutation { insertItem(rows: {name: "cap"}) { id } }').raise_for_errors()
        assert db.graphql("{ item { name } }").data == {"item": [{"name": "cup"}, {"name": "pen"}, {"name": "cap"}]}
        assert [one["name"] for one in db["item"].find()] == ["cup", "pen", "cap"]
        assert db["note"].find_one()["text"] == "new"
        assert 'provides "virtual tables"' in str(db.graphql("{ tables { relname } }").errors)
        assert "sql" not in installed()
        with raises(FeatureNotSupported, match='no frontend "sql" is installed'):
            db.sql("SELECT 1")
        """,
    )


def test_another_package_provides_a_frontend_that_is_missing(tmp_path: Path) -> None:
    remove(tmp_path, "graphql")
    with installed(tmp_path, {"apart": "class Frontend: name = 'apart'"}, {"graphql": "apart:Frontend"}):
        run(tmp_path, "assert frontend('graphql').name == 'apart' and installed().count('graphql') == 1")


def test_metadata_that_outlives_a_frontend_is_ignored(tmp_path: Path) -> None:
    remove(tmp_path, "graphql")
    with installed(tmp_path, {}, {"graphql": "phantomdb.frontends.graphql.frontend:GraphqlFrontend"}):
        run(tmp_path, "assert 'graphql' not in installed() and db.sql('SELECT 1').scalar() == 1")


@pytest.mark.parametrize(
    "program",
    [
        """assert db.graphql("{ sizes { relname size } }").data == {"sizes": [{"relname": "note", "size": "20 kB"}]}""",
        """db["note"].insert_one({"id": 2}); assert db["note"].find_one({"id": 2})["kind"] == 'integer'""",
        """assert [one["id"] for one in db.session(role="member")["note"].find()] == [1]""",
    ],
    ids=["view", "default", "policy"],
)
def test_stored_definitions_read_the_catalog_in_a_process_that_runs_no_sql(tmp_path: Path, program: str) -> None:
    with phantomdb.open(tmp_path / "data") as db:
        db.sql("""
            CREATE TABLE note (id integer PRIMARY KEY, kind text DEFAULT format_type(23, NULL), role text);
            INSERT INTO note (id, role) VALUES (1, 'member'), (3, 'other');
            CREATE VIEW sizes AS SELECT relname, pg_size_pretty(20480::bigint) AS size
                FROM pg_class WHERE relname = 'note';
            CREATE ROLE member; CREATE ROLE other; GRANT SELECT ON note TO member;
            ALTER TABLE note ENABLE ROW LEVEL SECURITY;
            CREATE POLICY own ON note USING (pg_has_role(role, 'MEMBER'))""")
    run(tmp_path, program)


def test_a_bundled_frontend_that_lacks_a_module_is_reported_as_broken(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setitem(BUNDLED[GROUP], "needy", "needy:Frontend")
    with installed(tmp_path, {"needy": "import no_such_module"}, {}):
        with pytest.raises(FeatureNotSupported, match=r'"needy" .* cannot be loaded .*no_such_module'):
            frontend("needy")
