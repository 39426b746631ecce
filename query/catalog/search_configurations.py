"""The configurations of text search: the names and oids of what is built in, and how a user's own is stored.

The library has the parser and the dictionaries. Functions that ask it raise FeatureNotSupported if it is absent.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Protocol, cast

from phantomdb.query.support.library_contents import service

SIMPLE, UNACCENT = "simple", "unaccent"  # the second is the dictionary of that extension
Mappings = tuple[tuple[int, tuple[str, ...]], ...]  # kinds of tokens, each with the names of its dictionaries
BEFORE_MAPPINGS = "\x1f"
LANGUAGES = tuple(
    """arabic armenian basque catalan danish dutch english finnish french german greek hindi hungarian indonesian irish
    italian lithuanian nepali norwegian portuguese romanian russian serbian spanish swedish tamil turkish
    yiddish""".split()
)
NAMES = (SIMPLE, *LANGUAGES)

# PostgreSQL fixes the oids of `simple` and of the parser, and numbers the others when it makes a database. Here they
# are below 10000, so that no program takes them for a user's.
PARSER, PARSER_OID = "default", 3722
TEMPLATE_OIDS = {SIMPLE: 3727, "snowball": 8800}
CONFIGURATION_OIDS = {SIMPLE: 3748, **{language: 8802 + 2 * at for at, language in enumerate(LANGUAGES)}}
DICTIONARY_OIDS = {SIMPLE: 3765, **{f"{language}_stem": 8801 + 2 * at for at, language in enumerate(LANGUAGES)}}
UNACCENT_OID = 14030  # the dictionary of that extension


class Configuration(Protocol):
    mappings: Mappings


class Dictionary(Protocol):
    name: str
    language: str
    stop_words: frozenset[str]


def configuration(name: str) -> Configuration:
    """The built-in configuration of a name. Raises UndefinedObject if there is none."""
    return cast("Callable[[str], Configuration]", service("a text search configuration"))(name)


def dictionary(name: str) -> Dictionary:
    """The dictionary of a name. Raises UndefinedObject if there is none."""
    return cast("Callable[[str], Dictionary]", service("a text search dictionary"))(name)


def token_kinds() -> Mapping[int, tuple[str, str]]:
    """The name and the description of each kind of token, by its number."""
    return cast("Mapping[int, tuple[str, str]]", service("the text search parser"))


def own_value(name: str, mappings: Mappings) -> str:
    """Returns the regconfig of a user's configuration. Stored plans and rows have it, so its form must not change."""
    return name + BEFORE_MAPPINGS + " ".join([f"{kind}={','.join(chain)}" for kind, chain in mappings])


def bare_name(name: str) -> str:
    """Returns what a name in SQL's spelling means, without the schema pg_catalog."""
    parts = [part.strip() for part in name.split(".")]
    parts = [part[1:-1] if part.startswith('"') and part.endswith('"') else part.lower() for part in parts]
    return ".".join(parts[1:] if parts[0] == "pg_catalog" and len(parts) == 2 else parts)
