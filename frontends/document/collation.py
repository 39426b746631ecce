"""Collations: comparing text by the rules of a language, with or without regard to case and accents.

    {"locale": "en", "strength": 2}    <->    "en@colStrength=secondary"    finds Ada and ADA

A collation is kept as the name of an ICU locale, as one of SQL is; "" is none. While a call with a collation compiles
or runs, `collated` makes it the current one. values.order_key() then orders texts by their sort keys, which covers
sorts, groups, expressions and updates, and filters/compiler.py makes filters that compare them so.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextvars import ContextVar, Token
from typing import Any, NamedTuple, TypeVar

from phantomdb.frontends.document.errors import BadValue

T = TypeVar("T")
SIMPLE = "simple"  # MongoDB's name for none
_SWITCH = {False: "no", True: "yes"}
# Each option of MongoDB: ICU's keyword, its word for each value, and the default.
_OPTIONS: dict[str, tuple[str, Mapping[Any, str], object]] = {
    "caseLevel": ("colCaseLevel", _SWITCH, False),
    "caseFirst": ("colCaseFirst", {"off": "no", "upper": "upper", "lower": "lower"}, "off"),
    "strength": ("colStrength", dict(enumerate("primary secondary tertiary quaternary identical".split(), 1)), 3),
    "numericOrdering": ("colNumeric", _SWITCH, False),
    "alternate": ("colAlternate", {"non-ignorable": "non-ignorable", "shifted": "shifted"}, "non-ignorable"),
    "maxVariable": ("kv", {"punct": "punct", "space": "space"}, "punct"),
    "normalization": ("colNormalization", _SWITCH, False),
    "backwards": ("colBackwards", _SWITCH, False),
}
# The languages in which an option has another default.
_OWN_DEFAULTS: dict[str, dict[str, object]] = {
    "da": {"caseFirst": "upper"},
    "mt": {"caseFirst": "upper"},
    "fr_CA": {"backwards": True},
    "th": {"alternate": "shifted"},
}


class Collator(NamedTuple):
    """A collation in use. `key` gives the sort key of a text, and `with_keys` puts them into a value of a document."""

    locale: str
    key: Callable[[str], bytes]
    with_keys: Callable[[Any], Any]


_current: ContextVar[Collator | None] = ContextVar("collation", default=None)
current = _current.get


def locale_of(argument: object) -> str | None:
    """The locale for the argument `collation` of a call: "" for "simple", None if there is no argument. Raises BadValue
    or TypeError if it is no collation."""
    document = getattr(argument, "document", argument)
    if not document:
        return None
    if not isinstance(document, Mapping):
        raise TypeError("collation must be a dict, bson.son.SON, or pymongo.collation.Collation")
    options = {name: value for name, value in document.items() if name != "version"}
    locale = options.pop("locale", None)
    if locale == SIMPLE and not options:
        return ""
    from phantomdb.query.values.collators import is_known_locale  # ICU takes long to load

    language, _, variant = str(locale).partition("@collation=")
    if not isinstance(locale, str) or not is_known_locale(language, variant):
        raise BadValue(f"Field 'locale' is invalid in: {dict(document)!r}; one is 'en' or 'de@collation=phonebook'")
    if unknown := options.keys() - _OPTIONS.keys():
        raise BadValue(f"collation has no option {min(unknown)!r}")
    keywords = [f"collation={variant}"] if variant else []
    for name, default in _defaults(language).items():
        keyword, words, _ = _OPTIONS[name]
        value = options.get(name, default)
        if not isinstance(value, int | float | str) or value not in words:
            raise BadValue(f"collation: {name} is one of {', '.join(map(repr, words))}, not {value!r}")
        if value != default:
            keywords.append(f"{keyword}={words[value]}")
    return f"{language}@{';'.join(keywords)}" if keywords else language


def _defaults(language: str) -> dict[str, object]:
    own = _OWN_DEFAULTS.get(language) or _OWN_DEFAULTS.get(language.partition("_")[0], {})
    return {name: own.get(name, default) for name, (_, _, default) in _OPTIONS.items()}


def document_of(locale: str) -> dict[str, Any]:
    """The inverse of locale_of(), with every option."""
    if not locale:
        return {"locale": SIMPLE}
    language, _, rest = locale.partition("@")
    keywords = dict(keyword.partition("=")[::2] for keyword in rest.split(";"))
    document: dict[str, Any] = {"locale": language, **_defaults(language)}
    if "collation" in keywords:
        document["locale"] += f"@collation={keywords['collation']}"
    for name, (keyword, words, _) in _OPTIONS.items():
        document[name] = next((value for value, word in words.items() if word == keywords.get(keyword)), document[name])
    return document


def _collator(locale: str) -> Collator:
    from phantomdb.query.values.collators import collation_key, with_sort_keys

    key = collation_key(locale)
    return Collator(locale, key, lambda value: with_sort_keys(value, key))


class collated:  # noqa: N801 - named as in contextlib; a class costs a third of a generator
    """Makes a collation the current one inside a `with` block, which may be entered many times, but not twice at once.
    "" and None make none current."""

    __slots__ = ("_collator", "_token")

    def __init__(self, locale: str | None) -> None:
        self._collator = _collator(locale) if locale else None
        self._token: Token[Collator | None]

    def __enter__(self) -> None:
        self._token = _current.set(self._collator)

    def __exit__(self, *_: object) -> None:
        _current.reset(self._token)


def each_collated(locale: str, produce: Callable[[], Iterable[T]]) -> Iterator[T]:
    """The items of `produce()`. The collation is current while they are computed, and not while the caller has one."""
    under = collated(locale)
    with under:
        items = iter(produce())
    while True:
        with under:
            try:
                item = next(items)
            except StopIteration:
                return
        yield item
