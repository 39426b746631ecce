"""The keys that the vector executor joins from the weights of characters are exactly ICU's."""

from __future__ import annotations

import random

import icu
import pyarrow as pa
import pytest

from phantomdb.query.values.collators import TextKey, collation_key, joined_keys, tailored

KEYWORDS = "ks-level1 ks-level2 ks-level4 ks-identic kn kb kc kk ka-shifted kf-upper kf-lower kr-grek-digit".split()
LOCALES = [
    *"und de de-u-co-phonebk sv cs hu da es-u-co-trad fr-CA vi ru el ar zh ja th".split(),
    *[f"und-u-{keyword}" for keyword in [*KEYWORDS, "ks-level1-kc"]],
]
ALPHABETS = (
    "abcdeghlnsxyzACDHLSZ ",
    "aAäÄåæÆcčçdeéÉèêiİıłlL·oöœøsßšuüǆ -'.",
    "абвеёийЙяЯ αάΑσςΣω aZ",
    "0123456789½²a -_,$€",
    "אבג ابآأ 中文李王ー カか 한 กเ a",
    "aeE\u0301\u0308\u0323\u00ad\u200b\0\1\t\ufffe😀",
)


def texts_for(locale: str, count: int, characters: range) -> list[str]:
    """Texts of a few alphabets, of what the language orders in its own way, and of any characters."""
    chance = random.Random(locale)
    special = tailored(locale)
    contractions = [text for text in special if len(text) > 1]
    own = [*chance.sample(special, min(30, len(special))), *chance.sample(contractions, min(30, len(contractions)))]
    alphabets = [*ALPHABETS, [*own, *"ab A"], [*map(chr, characters)]]
    sizes = [0, 1, 2, 2, 3, 3, 5, 8, 20]
    texts = ["".join(chance.choices(chance.choice(alphabets), k=chance.choice(sizes))) for _ in range(count)]
    return [*texts, *["a" * size + tail for size in (32, 33, 34, 66, 97, 98, 195, 999, 1001) for tail in ("", "É")]]


def differences(locale: str, texts: list[str]) -> list[str]:
    joined, key = joined_keys(locale).joined, collation_key(locale)
    return [text for text in texts if joined(text) not in (None, key(text))]


@pytest.mark.slow
@pytest.mark.parametrize("locale", LOCALES)
def test_a_joined_key_is_that_of_icu(locale: str) -> None:
    assert differences(locale, texts_for(locale, 2000, range(0x500))) == []


@pytest.mark.long
def test_a_joined_key_is_that_of_icu_in_every_language() -> None:
    for locale in [*icu.Collator.getAvailableLocales(), *LOCALES]:
        assert differences(locale, texts_for(locale, 10_000, range(0x2C00))) == [], locale


@pytest.mark.parametrize("locale", ["und", "de", "sv", "ru", "und-u-ks-level1", "und-u-ks-level2"])
def test_usual_names_are_joined(locale: str) -> None:
    assert all(map(joined_keys(locale).joined, ["Zoé O'Neil-Müller", "Пётр Ильич", "Σοφία", "Room 101"]))


@pytest.mark.parametrize("is_padded", [False, True])
@pytest.mark.parametrize("is_deterministic", [False, True])
def test_a_column_has_the_keys_of_its_texts(is_deterministic: bool, is_padded: bool) -> None:
    key = TextKey("cs", is_deterministic, is_padded)
    texts = ["left out", None, "a  ", " ", *texts_for("cs", 300, range(0x500)), None]
    for part in (texts, ["", None], ["", ""]):
        keys = key.of_columns([pa.chunked_array([pa.array(part, pa.string())[1:]])])
        assert keys.to_pylist() == [None if text is None else key(text) for text in part[1:]]
