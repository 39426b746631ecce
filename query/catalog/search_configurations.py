"""The names of the configurations of text search: those that are built in, and how a user's own is stored."""

from __future__ import annotations

SIMPLE, UNACCENT = "simple", "unaccent"  # the second is the dictionary of that extension
Mappings = tuple[tuple[int, tuple[str, ...]], ...]  # kinds of tokens, each with the names of its dictionaries
BEFORE_MAPPINGS = "\x1f"
LANGUAGES = tuple(
    """arabic armenian basque catalan danish dutch english finnish french german greek hindi hungarian indonesian irish
    italian lithuanian nepali norwegian portuguese romanian russian serbian spanish swedish tamil turkish
    yiddish""".split()
)
NAMES = (SIMPLE, *LANGUAGES)


def own_value(name: str, mappings: Mappings) -> str:
    """Returns the regconfig of a user's configuration. Stored plans and rows have it, so its form must not change."""
    return name + BEFORE_MAPPINGS + " ".join([f"{kind}={','.join(chain)}" for kind, chain in mappings])


def bare_name(name: str) -> str:
    """Returns what a name in SQL's spelling means, without the schema pg_catalog."""
    parts = [part.strip() for part in name.split(".")]
    parts = [part[1:-1] if part.startswith('"') and part.endswith('"') else part.lower() for part in parts]
    return ".".join(parts[1:] if parts[0] == "pg_catalog" and len(parts) == 2 else parts)
