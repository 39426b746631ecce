"""The rules for every document of a collection, whichever language writes it.

_id        if missing, a new object id; one that a key does not preserve exactly (1.5, an object) is also stored
           among the fields
validator  MongoDB's: a filter, with or without $jsonSchema. A frontend checks it, and is loaded only
           when needed. Existing documents are not checked. It is told the document that a write replaces, which
           matters at the level "moderate".
"""

from __future__ import annotations

import datetime
import json
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any, cast

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.objects import FLEXIBLE_KEY, Table
from phantomdb.query.errors import CheckViolation
from phantomdb.query.values import JSON_NULL, Kind, Value
from phantomdb.query.values.dynamic_types import is_small_long
from phantomdb.query.values.object_ids import new_object_id

if TYPE_CHECKING:
    from phantomdb.query.plugins.services import Validator

SHARD_KEY = "shard key"  # in errors, as the name of a constraint
_KEYS = KeyCodec([(int(Kind.ANY), False, False)])


def with_old_times(new: object, old: object) -> object:
    """The new version of a document, with the old one's timestamps where it has only their BSON form: in UTC
    and whole milliseconds. So a change of one field leaves what SQL has stored in the others."""
    known: dict[object, deque[object]] = {}

    def note(key: object, value: object) -> None:
        known.setdefault(key, deque()).append(value)

    _map_times(old, (), note)
    return _map_times(new, (), lambda key, value: known[key].popleft() if known.get(key) else value) if known else new


def _map_times(value: object, path: tuple[str, ...], change: Callable[[object, object], object]) -> object:
    """Calls `change` for each timestamp, with its path and millisecond. Elements share their array's path."""
    if isinstance(value, dict):
        return {name: _map_times(item, (*path, name), change) for name, item in value.items()}
    if isinstance(value, list):
        return [_map_times(item, path, change) for item in value]
    if isinstance(value, datetime.datetime):
        return change((path, value.timetuple()[:6], value.microsecond // 1000), value)
    return value


def is_exact_in_keys(identity: object) -> bool:
    """Whether a key returns exactly the same value. It does not for longs and numbers with a fraction, which equal
    numbers of other types, nor for values that contain others."""
    return not isinstance(identity, (float, Decimal, dict, list)) and not is_small_long(identity)


def shard_value(table: Table, fields: object, path: Sequence[str | int]) -> Value:
    """The value of a field that the collection is sharded by; None if it is missing or null. Raises CheckViolation for
    an array, since a document can lie in one place only."""
    value = fields
    for step in path:
        value = value.get(step) if isinstance(value, dict) else None
        if isinstance(value, list):
            raise CheckViolation(
                "Shard key cannot contain array values or array descendants.",
                table=table.name,
                constraint=SHARD_KEY,
                detail=f'"{table.name}" is partitioned by the field {".".join(map(str, path))}.',
            )
    return None if value is JSON_NULL else cast("Value", value)


def validator_document(text: str) -> dict[str, Any]:
    """MongoDB's form of a validator, which the catalog has, from JSON that may also be a bare JSON Schema."""
    document: dict[str, Any] = json.loads(text)
    return document if any(name.startswith("$") for name in document) else {"$jsonSchema": document}


def compile_validator(text: str) -> Callable[[Mapping[str, object]], None]:
    """The function that checks a document. Raises PhantomError if the validator is invalid."""
    return _validator(validator_document(text)).check


def _validator(document: Mapping[str, object]) -> Validator:
    from phantomdb.query.plugins.services import service

    return service("validator")(document)


class CollectionRules:
    """The rules of one definition of a collection."""

    def __init__(self, table: Table) -> None:
        self.table = table
        self._validator: Validator | None = None

    def completed(
        self, identity: Any, fields: Any, old: Sequence[Any] | None = None, *, validates: bool = True
    ) -> tuple[Any, dict[str, Any]]:
        """The row of a document as it is stored in place of the row `old`. CheckViolation, whose cause names the
        violated rule."""
        if identity is None:
            identity = new_object_id()
        stored: dict[str, Any] = fields or {}
        if FLEXIBLE_KEY in stored:
            written = stored[FLEXIBLE_KEY]
            if written is identity or _KEYS.encode((written,)) != _KEYS.encode((identity,)):
                written = identity  # otherwise the row was read, and its key tells less
            stored = {name: value for name, value in stored.items() if name != FLEXIBLE_KEY}
        else:
            written = identity
        if not is_exact_in_keys(written):
            stored = {FLEXIBLE_KEY: written, **stored}  # first, because documents/index.pyx looks only there
        if self.table.validator and validates:
            self._validate(_document(identity, stored), None if old is None else _document(*old))
        return identity, stored

    def _validate(self, document: dict[str, object], old: dict[str, object] | None) -> None:
        if self._validator is None:
            from bson.json_util import loads

            self._validator = _validator(loads(self.table.validator))
        try:
            self._validator.enforce(self.table, document, old)
        except (PhantomError, OverflowError) as error:  # OverflowError: a number that MongoDB does not have
            raise CheckViolation(
                f'a document of "{self.table.name}" violates its validator',
                table=self.table.name,
                constraint="validator",
                detail=_broken(error),
            ) from error


def _document(identity: object, fields: Mapping[str, object]) -> dict[str, object]:
    return {FLEXIBLE_KEY: None if identity is JSON_NULL else identity, **fields}


def _broken(error: Exception) -> str:
    details = (getattr(error, "details", None) or {}).get("errInfo", {}).get("details", {})
    return json.dumps(details, default=str)
