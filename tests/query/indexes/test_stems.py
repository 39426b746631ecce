"""Stems are PostgreSQL 15's. Those of another stemmer are computed again, or not searched; the sample is of 0.4.0."""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import NotInThatState
from phantomdb.query.library.text_search import configurations, stemmers, vectors
from phantomdb.query.library.text_search.restemming import restemmed
from tests.support.paths import TESTS

pytestmark = pytest.mark.slow
FOUND = "SELECT count(*) FROM {} WHERE {} @@ to_tsquery('english', 'university')"


def unpacked(name: str, folder: Path) -> Path:
    with tarfile.open(TESTS / "samples" / name) as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return folder / "db"


@pytest.fixture
def older(tmp_path: Path) -> Path:
    return unpacked("stems-of-0.4.0.tar.xz", tmp_path)


@pytest.mark.parametrize("package", ["pystemmer", "snowballstemmer", None])
def test_only_a_package_with_postgresqls_version_stems(package: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    if package is not None and not stemmers._has_snowball(package):
        pytest.skip(f"{package} is not installed in that version")
    monkeypatch.setattr(stemmers, "_has_snowball", lambda name: name == package)
    if package is None:
        with pytest.raises(NotInThatState, match="pip install snowballstemmer"):
            stemmers.stemmer("english")
        return
    words = ["university", "organization", "international", "emergency", "added"]
    assert list(map(stemmers.stemmer("english"), words)) == ["univers", "organ", "intern", "emerg", "ad"]
    assert (stemmers.stemmer("german")("aktuelle"), stemmers.stemmer("dutch")("lopen")) == ("aktuell", "lop")


def test_generated_columns_and_indexes_get_todays_stems(older: Path) -> None:
    with phantomdb.open(older) as db:
        assert db.sql(FOUND.format("article", "made")).scalar() == 1
        assert db.sql(FOUND.format("article", "to_tsvector('english', title)")).scalar() == 1
        assert db.sql("SELECT body <@> 'organization' FROM article ORDER BY 1 LIMIT 1").scalar() < 0
        assert db.collection("note").count_documents({"$text": {"$search": "emergency"}}) == 1
        with pytest.raises(phantomdb.errors.UniqueViolation):
            db.sql("INSERT INTO article (title) VALUES ('universe')")
        db.verify()


def test_a_written_column_gets_todays_stems_from_the_texts_of_its_row(older: Path) -> None:
    with phantomdb.open(older) as db:
        assert db.sql(FOUND.format("article", "kept")).scalar() == 1
        assert db.sql("SELECT kept::text FROM article ORDER BY title").fetchall() == [
            ("'even':3 'garden':1A 'organ':2",),
            (None,),
            ("'intern':3 'organ':4 'univers':1A,7",),
        ]
        assert db.sql("SELECT words::text, plain::text FROM page").fetchall() == [
            ("'aktuell':3 'lehrerinn':6 'schul':2 'them':4", "'die':1 'schulen':2")
        ]
        assert db.sql(FOUND.format("unused", "kept")).scalar() == 0
        db.verify()


@pytest.mark.parametrize(
    ("vector", "text"),
    [("toast:1", "tea"), ("univers:1 garden:3", "university gardens"), ("garden", "garden"), ("2023:1", "2024")],
)
def test_a_vector_of_other_texts_is_not_aligned(vector: str, text: str) -> None:
    assert restemmed(vectors.parse(vector), [text], configurations.configuration("english")) is None


def test_a_column_without_its_texts_is_not_searched_until_reindex(
    older: Path, caplog: pytest.LogCaptureFixture
) -> None:
    searches = [
        FOUND.format("apart", "words"),
        FOUND.format("(SELECT strip(words) AS bare FROM apart) AS a", "bare"),
        "DELETE FROM apart WHERE NOT words @@ 'univers'",
    ]
    for _ in range(2):
        caplog.clear()
        with phantomdb.open(older) as db:
            for search in searches:
                with pytest.raises(NotInThatState, match='"apart"."words" may have .* REINDEX TABLE'):
                    db.sql(search)
            assert "REINDEX TABLE" in str(db.graphql('{ apart(search: {words: "university"}) { id } }').errors)
            assert db.sql("SELECT words::text FROM apart WHERE note @@ 'table'").scalar() == "'universiti':1"
            assert caplog.messages == [db.stats()["upkeep_error"]]
            db.sql("REINDEX DATABASE main")  # which may be routine, and so confirms nothing
    with phantomdb.open(older) as db:
        db.sql("UPDATE apart SET words = to_tsvector('english', 'university'); REINDEX TABLE apart")
        assert db.sql(searches[0]).scalar() == 1 and db.stats()["upkeep_error"] is None


def test_a_process_that_cannot_rebuild_searches_only_the_texts(older: Path, caplog: pytest.LogCaptureFixture) -> None:
    with phantomdb.open(older, read_only=True) as db:
        assert db.sql(FOUND.format("article", "to_tsvector('english', title)")).scalar() == 1
        with pytest.raises(NotInThatState, match="open the database for writing"):
            db.sql(FOUND.format("article", "made"))
        assert 'table "article" has stems of another version' in caplog.text


def test_what_had_postgresqls_stems_already_stays_as_it_is(tmp_path: Path) -> None:
    with phantomdb.open(unpacked("languages-format-6.tar.xz", tmp_path), read_only=True) as db:
        assert [db.sql(FOUND.format("article", column)).scalar() for column in ("kept", "made")] == [1, 1]


def test_stats_name_a_table_that_was_made_with_another_stemmer_after_opening(monkeypatch: pytest.MonkeyPatch) -> None:
    with phantomdb.open(":memory:") as db:
        with monkeypatch.context() as leader:
            leader.setattr(configurations, "version", lambda: "1, stems 9.9")
            db.sql("CREATE TABLE page (words tsvector)")
            assert db.stats()["upkeep_error"] is None
        assert "all nodes" in db.stats()["upkeep_error"]
