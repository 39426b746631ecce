"""Texts become PostgreSQL's tokens, and lexemes with positions."""

from __future__ import annotations

import struct
from itertools import product

import pytest

from phantomdb.query.catalog.search_configurations import LANGUAGES
from phantomdb.query.errors import ProgramLimitExceeded, UndefinedObject
from phantomdb.query.library._ext.text_search import (
    Analyzer,
    entries,
    from_entries,
    lexeme_count,
    position_count,
    tokens,
)
from phantomdb.query.library.text_search.configurations import configuration

BLANK = 12


def positions(vector: bytes) -> dict[str, list[int]]:
    return {lexeme.decode(): [at for (at,) in struct.iter_unpack("<H", packed)] for lexeme, packed in entries(vector)}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("tea thé mp3 e\u0301a", "1:tea 2:thé 3:mp3 2:e\u0301a"),
        ("12 -7 -1.5 2e10 1.2.3 -1.2.3 1e5.org", "22:12 21:-7 20:-1.5 7:2e10 8:1.2.3 8:1.2.3 7:1e5 1:org"),
        ("tea-cup-2 é-a1", "16:tea-cup 11:tea 11:cup 22:2 15:é-a1 10:é 9:a1"),
        ("ann.b@example.org, a_b.org:80", "4:ann.b@example.org 6:a_b.org:80"),
        ("https://example.org/a?b=1 x", "14:https:// 5:example.org/a?b=1 6:example.org 18:/a?b=1 1:x"),
        ("../a/b.c and/or notes.v2 /", "19:../a/b.c 19:and/or 19:notes.v2"),
        ("<p a='>'>x&amp;<!-- y --><br/> 1 < 2", "13:<p a='>'> 1:x 23:&amp; 13:<!-- y --> 13:<br/> 22:1 22:2"),
        ("<script>hidden</script>shown", "13:<script> 13:</script> 1:shown"),
        ("don’t—a\0b", "1:don 1:t 1:a 1:b"),
    ],
)
def test_a_text_has_the_tokens_of_postgresql(text: str, expected: str) -> None:
    assert " ".join(f"{kind}:{token}" for kind, token in tokens(text) if kind != BLANK) == expected


@pytest.mark.slow
@pytest.mark.parametrize("piece", ["a_", "./", "<!--", "1-", "<a '", "a@"])
def test_a_long_run_of_failing_beginnings_is_split_whole(piece: str) -> None:
    """Searching anew from each beginning would take minutes."""
    text = piece * 100_000
    assert "".join(token for _, token in tokens(text)) == text


def test_stop_words_have_positions_and_markup_has_none() -> None:
    found = configuration("english").lexemes("The <b>tea-cups</b> are BREAKING 1.5")
    assert found == [(b"tea-cup", 2), (b"tea", 3), (b"cup", 4), (b"break", 6), (b"1.5", 7)]


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("simple", "The Cats İ ΟΔΟΣ", {"the": [1], "cats": [2], "i": [3], "οδοσ": [4]}),
        ("pg_catalog.German", "Die Häuser", {"haus": [2]}),
        ("dutch", "de lichamelijke", {"licham": [2]}),
        ("russian", "и кошки the cats", {"кошк": [2], "cat": [4]}),
    ],
)
def test_a_configuration_stems_in_its_language(name: str, text: str, expected: dict[str, list[int]]) -> None:
    assert positions(configuration(name).tsvector(text)) == expected


def test_every_language_has_a_stemmer_and_no_other_name_is_taken() -> None:
    assert all(lexeme_count(configuration(name).tsvector("xyzzy")) == 1 for name in LANGUAGES)
    with pytest.raises(UndefinedObject):
        configuration("klingon")


def test_a_position_stays_free_between_texts() -> None:
    assert positions(configuration("english").tsvector_of_all(["tea", "", "cup"])) == {"tea": [1], "cup": [3]}


def test_a_tsvector_has_the_limits_of_postgresql() -> None:
    simple = configuration("simple")
    found = positions(simple.tsvector("a " * 17_000 + "b b " + "c" * 2047 + " " + "d" * 2046))
    assert found == {"a": list(range(1, 256)), "b": [16383], "d" * 2046: [16383]}
    with pytest.raises(ProgramLimitExceeded, match="too long for tsvector"):
        simple.tsvector(" ".join(f"{number:01000}" for number in range(1100)))


def test_entries_go_both_ways_and_damage_reads_nothing_outside() -> None:
    vector = from_entries([(b"a", b""), (b"bc", b"\1\0\2\xc0")])
    assert (entries(vector), position_count(vector)) == ([(b"a", b""), (b"bc", b"\1\0\2\xc0")], 3)
    assert entries(vector[:-1]) == [(b"a", b""), (b"", b"")]
    with pytest.raises(ValueError, match="damaged"):
        entries(vector[:7])


@pytest.mark.slow
def test_cached_words_keep_their_lexemes_while_the_cache_grows_and_begins_anew() -> None:
    stemmed: list[str] = []
    analyzer = Analyzer(lambda word: stemmed.append(word) or word[::-1])
    words = ["".join(letters) * 14 for letters in product("abcDEFghijklmné", repeat=4)] + ["x" * 70]
    expected = [word.lower()[::-1].encode() for word in words]
    for count in (3000, 3000, len(words), len(words)):
        assert [lexeme for lexeme, _ in analyzer.lexemes(" ".join(words[:count]))] == expected[:count]
    assert stemmed.count(words[0]) == 2
