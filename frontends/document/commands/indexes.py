"""The option `index` of collMod: changes the time to live of an index, hides it, or makes it unique.

MongoDB makes an index unique in two steps. After prepareUnique it refuses new duplicates and keeps the old ones, and
unique checks that none is left. Here the first step already does both, so the old ones must be removed before it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.document.commands.arguments import flag, integer, options_of
from phantomdb.frontends.document.errors import (
    AmbiguousIndexKeyPattern,
    BadValue,
    CannotConvertIndexToUnique,
    CommandNotSupported,
    IndexNotFound,
    InvalidOptions,
    TypeMismatch,
)
from phantomdb.frontends.document.indexes.labels import is_search_index, label_of
from phantomdb.frontends.document.indexes.names import ID_INDEX
from phantomdb.frontends.document.storage.tables import DocumentTable, document_table, is_of_id
from phantomdb.plugin import Definitions, IndexState, UniqueViolation

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import Index, RowTransaction, Session, Table

_CHANGES = ("expireAfterSeconds", "hidden", "unique", "prepareUnique")
SECONDS_MAX = (1 << 31) - 1


def change(session: Session, rows: RowTransaction, table: Table, given: object) -> Document:
    """Returns the old and new values of what has changed."""
    if not isinstance(given, Mapping):
        raise TypeMismatch("the field 'index' must be an object")
    options = options_of("collMod.index", given, ("name", "keyPattern", *_CHANGES))
    if ("name" in options) == ("keyPattern" in options):
        raise InvalidOptions("Must specify either index name or key pattern.")
    if not any(name in options for name in _CHANGES):
        raise InvalidOptions("no expireAfterSeconds, hidden, unique, or prepareUnique field")
    old = _index(document_table(session.engine, table), options)
    new = _with_uniqueness(replace(old, is_hidden=flag("hidden", options.get("hidden", old.is_hidden))), options)
    if new != old and not table.is_flexible:
        raise CommandNotSupported("collMod: an index of a SQL table can only be given expireAfterSeconds")
    if label_of(old) is not None and any(name in options for name in _CHANGES if name != "hidden"):
        raise CommandNotSupported("collMod: a text index can only be hidden")
    answer: Document = {}
    if "expireAfterSeconds" in options:
        seconds = _seconds(old, options["expireAfterSeconds"])
        answer |= {} if old.ttl_s is None else {"expireAfterSeconds_old": int(old.ttl_s)}
        answer |= {"expireAfterSeconds_new": seconds}
        Definitions(session, rows).set_expiry(table.id, old.name, float(seconds))
        old, new = replace(old, ttl_s=float(seconds)), replace(new, ttl_s=float(seconds))
    if new != old:
        try:
            Definitions(session, rows).replace_index(table.id, new)
        except UniqueViolation as error:
            raise CannotConvertIndexToUnique(f"{CannotConvertIndexToUnique.advice}: {error.detail}") from error
    if new.is_hidden != old.is_hidden:
        answer |= {"hidden_old": old.is_hidden, "hidden_new": new.is_hidden}
    if new.is_prepared_unique != old.is_prepared_unique:
        prepared = {"prepareUnique_old": old.is_prepared_unique, "prepareUnique_new": new.is_prepared_unique}
        answer |= {"unique_new": True} if "unique" in options else prepared
    return answer


def _index(table: DocumentTable, options: Mapping[str, object]) -> Index:
    wanted = options.get("name", options.get("keyPattern"))
    if not isinstance(wanted, str if "name" in options else Mapping):
        raise TypeMismatch("the name of an index is a string, and its keyPattern an object")
    if wanted in (ID_INDEX, {"_id": 1}):
        if "hidden" in options:
            raise BadValue("can't hide _id index")
        raise InvalidOptions("the _id index is always unique, and does not support TTL")
    found = [
        index
        for index in table.table.indexes
        if not is_of_id(index, table.table)
        and not is_search_index(index)
        and index.state is IndexState.PUBLIC
        and (
            list(wanted.items()) == table.index_keys(index)
            if isinstance(wanted, Mapping)
            else wanted == table.index_name(index)
        )
    ]
    if len(found) > 1:
        raise AmbiguousIndexKeyPattern(f"index keyPattern {wanted} matches {len(found)} indexes, must use index name")
    if not found:
        raise IndexNotFound(f"cannot find index {wanted} for ns {table.table.name}")
    return found[0]


def _with_uniqueness(index: Index, options: Mapping[str, object]) -> Index:
    if "prepareUnique" in options:
        if any(name in options for name in _CHANGES if name != "prepareUnique"):
            raise InvalidOptions("collMod does not support 'prepareUnique' together with other changes of an index")
        is_prepared = flag("prepareUnique", options["prepareUnique"])
        if index.is_prepared_unique or not index.is_unique:
            return replace(index, is_unique=is_prepared, is_prepared_unique=is_prepared)
    elif "unique" in options:
        if not flag("unique", options["unique"]):
            raise BadValue("Cannot make index non-unique")
        if not index.is_unique:
            raise InvalidOptions("Cannot make index unique with 'prepareUnique=false'. Run collMod to set it first.")
        return replace(index, is_prepared_unique=False)
    return index


def _seconds(index: Index, value: object) -> int:
    seconds = integer("expireAfterSeconds", value)
    if len(index.columns) > 1:
        raise InvalidOptions("TTL indexes are single-field indexes, compound indexes do not support TTL")
    if seconds < 0:
        raise InvalidOptions("TTL index 'expireAfterSeconds' option cannot be less than 0")
    if index.collation:
        raise CommandNotSupported("collMod: an index with a collation cannot have expireAfterSeconds")
    return min(seconds, SECONDS_MAX)
