"""What another stemmer has made is computed again, or named. The sample has the stems of PyStemmer 2.2."""

from __future__ import annotations

import tarfile
from pathlib import Path

import psycopg
import pytest
import Stemmer

import phantomdb
from phantomdb.cli.transfer import import_file
from phantomdb.core.files.detection.source import Dialect
from phantomdb.core.files.importing import Import
from phantomdb.core.files.names import Name
from phantomdb.core.text_search import configurations

FOUND = "SELECT count(*) FROM article WHERE {} @@ to_tsquery('english', 'university')"


@pytest.fixture
def older(tmp_path: Path) -> Path:
    if configurations.version().endswith("2.2.0"):
        pytest.skip("the sample has the stems of the installed version")
    with tarfile.open(Path(__file__).parents[2] / "samples" / "languages-format-6.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return tmp_path / "db"


def test_generated_columns_and_indexes_get_todays_stems(older: Path) -> None:
    with phantomdb.open(older) as db:
        assert db.sql(FOUND.format("made")).scalar() == 1
        assert db.sql(FOUND.format("to_tsvector('english', title)")).scalar() == 1
        with pytest.raises(phantomdb.errors.UniqueViolation):
            db.sql("INSERT INTO article (title) VALUES ('universities')")
        db.sql("INSERT INTO article (title) VALUES ('universe')")
        db.verify()


def test_a_process_that_cannot_rebuild_warns_the_statement(older: Path) -> None:
    with phantomdb.open(older, read_only=True) as db, db.session() as session:
        session.sql(FOUND.format("made"))
        assert ["PyStemmer" in notice for notice in session.notices] == [True]


def test_stats_name_a_table_that_was_made_with_another_stemmer_after_opening(monkeypatch: pytest.MonkeyPatch) -> None:
    with phantomdb.open(":memory:") as db:
        with monkeypatch.context() as leader:
            leader.setattr(configurations, "version", lambda: "1, stems 9.9")
            db.sql("CREATE TABLE page (words tsvector)")
            assert db.stats()["upkeep_error"] is None
        assert "all nodes" in db.stats()["upkeep_error"]


def test_a_written_column_is_named_until_reindex(older: Path, caplog: pytest.LogCaptureFixture) -> None:
    for _ in range(2):
        caplog.clear()
        with phantomdb.open(older) as db:
            assert db.sql(FOUND.format("kept")).scalar() == 0
            assert caplog.messages == [db.stats()["upkeep_error"]] and '"article"."kept"' in caplog.text
            db.sql("REINDEX DATABASE main")  # which may be routine, and so confirms nothing
    with phantomdb.open(older) as db:
        db.sql("UPDATE article SET kept = to_tsvector('english', title); REINDEX TABLE article")
        assert db.stats()["upkeep_error"] is None
    caplog.clear()
    with phantomdb.open(older) as db:
        assert db.sql(FOUND.format("kept")).scalar() == 1 and not caplog.messages


def test_opening_to_read_names_the_table(older: Path, caplog: pytest.LogCaptureFixture) -> None:
    with phantomdb.open(older, read_only=True) as db:
        db.sql("SELECT 1")
        assert 'table "article" has stems of another version' in caplog.text


def test_versions_that_report_one_number_are_told_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Stemmer, "version", lambda: "2.0.1")
    versions = set()
    for algorithms in (["dutch"], ["dutch", "dutch_porter"]):
        monkeypatch.setattr(Stemmer, "algorithms", algorithms.copy)
        versions.add(configurations.version.__wrapped__())
    assert len(versions) == 2


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("page.csv", "title,words\nuniversity,'univers':1\n"),
        ("copy.sql", "COPY public.page (title, words) FROM stdin;\nuniversity\t'univers':1\n\\.\n"),
        ("inserts.sql", "-- data\nINSERT INTO public.page VALUES ('university', '''univers'':1', DEFAULT);\n" * 2),
    ],
)
def test_an_import_names_the_column(file: str, text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("""CREATE TABLE page (
            title text, words tsvector, made tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED)""")
    (tmp_path / file).write_text(text)
    job = Import(
        str(tmp_path / file), Dialect(), Name("", "page"), "append" if file.endswith("csv") else "", file_name=file
    )
    import_file(str(tmp_path / "db"), job, is_named=False)
    said = capsys.readouterr().err
    assert said.count('"page"."words"') == 1 and '"made"' not in said


@pytest.mark.slow
def test_a_dump_with_inserts_or_stemmed_constants_warns() -> None:
    with phantomdb.open(":memory:") as db, psycopg.connect(phantomdb.url(db), autocommit=True) as client:
        notices: list[str] = []
        client.add_notice_handler(lambda notice: notices.append(str(notice.message_primary)))
        client.execute("CREATE TABLE page (words tsvector); INSERT INTO page VALUES ('own')")
        client.execute("SELECT pg_catalog.set_config('search_path', '', false)")
        client.execute("INSERT INTO public.page VALUES ('''univers'':1')")
        client.execute("CREATE VIEW public.v AS SELECT words @@ 'univers'::tsquery FROM public.page")
        assert ["another stemmer" in notice for notice in notices] == [True, True]
