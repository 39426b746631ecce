"""Collations: those that CREATE COLLATION makes, and those that every database has.

"C", "POSIX", "ucs_basic", "C.utf8"                by code point
"default"                                          that of the database: by code point, unless it has a locale
"de-x-icu", "de-AT-x-icu", "und-x-icu", "unicode"  each locale of ICU; "und" and "unicode" suit most languages
"de_AT", "de_AT.utf8"                              the names that operating systems use, for the same orders of ICU
"""

from __future__ import annotations

from zlib import crc32

from msgspec.structs import replace

from phantomdb.frontends.sql.system import oids
from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import Collation, user_oids

_OF_ICU = "-x-icu"
_OF_SYSTEMS = pattern(r"(?i)([a-z]{2,3}_[a-z]{2}|C|POSIX)(?:\.utf-?8)?")
_FIRST_OID = 3 << 30  # of the built-in ones of ICU, far above the oids of objects


def locale_of_system(name: str) -> str | None:
    """ICU's locale for the name that an operating system uses: "" for code points, None if there is none."""
    if (match := _OF_SYSTEMS.fullmatch(name)) is None:
        return None
    return "" if match[1] in ("C", "POSIX") else _available_locale(match[1].replace("_", "-"))


def _available_locale(locale: str) -> str | None:
    from phantomdb.query.values.collators import is_known_locale  # ICU takes long to load

    return locale if is_known_locale(locale) else None


def built_in_collation(name: str, default: Collation | None = None) -> Collation | None:
    """The collation of this name that every database has, or None. `default`: the database's own."""
    if default is not None and name == default.name:
        return default
    if name in oids.COLLATIONS:
        locale: str | None = ""
    elif name.endswith(_OF_ICU):
        locale = _available_locale(name.removesuffix(_OF_ICU))
    else:
        locale = "und" if name == "unicode" else locale_of_system(name)
    return None if locale is None else Collation(0, 0, name, locale, overrides_default=bool(default and not locale))


def default_collation(written: str, *, is_of_libc: bool) -> Collation | None:
    """The collation of a database with this locale; None for code points. Raises InvalidParameterValue."""
    locale = written.partition(".")[0]  # without the encoding
    if locale.upper() in ("", "C", "POSIX"):
        return None
    from phantomdb.query.values.collators import collation_key

    locale = locale.removesuffix("@euro").replace("-", "_") if is_of_libc else locale.replace("_", "-")
    if is_of_libc and not _available_locale(locale):
        raise InvalidParameterValue(f'"{written[:150]}" is not the name of a locale; one is "en_US.UTF-8"')
    collation_key(locale)
    return Collation(0, 0, "default", locale)


def create_collation(catalog: Catalog, collation: Collation) -> Change:
    """Gives the collation an id. Raises DuplicateObject if its name is taken, InvalidParameterValue for its locale."""
    if collation.locale:
        from phantomdb.query.values.collators import collation_key

        collation_key(collation.locale)
    created = replace(collation, id=catalog.new_id(), name=names.checked(collation.name))
    return Change(catalog.with_object(created), created=created.id)


def collation_oid(collation: Collation) -> int:
    if collation.id:
        return user_oids.oid(collation.id)
    return oids.COLLATIONS.get(collation.name) or _FIRST_OID + crc32(collation.name.encode()) % (1 << 29)
