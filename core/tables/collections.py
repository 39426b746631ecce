"""The rules for every document of a collection, whichever language writes it.

_id        if missing, a new object id; one that a key does not preserve exactly (1.5, an object) is also stored
           among the fields
validator  MongoDB's: a filter, with or without $jsonSchema. A frontend checks it, and is loaded only
           when needed. Existing documents are not checked.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import Any

from phantomdb.core._ext.values.key_tuple import KeyCodec
from phantomdb.core.catalog.objects import FLEXIBLE_KEY, Table
from phantomdb.core.errors import PhantomError
from phantomdb.core.errors.statements import CheckViolation
from phantomdb.core.values import JSON_NULL, Kind
from phantomdb.core.values.dynamic_types import is_small_long
from phantomdb.core.values.object_ids import new_object_id

_KEYS = KeyCodec([(int(Kind.ANY), False, False)])


def is_exact_in_keys(identity: object) -> bool:
    """Whether a key returns exactly the same value. It does not for longs and numbers with a fraction, which equal
    numbers of other types, nor for values that contain others."""
    return not isinstance(identity, (float, Decimal, dict, list)) and not is_small_long(identity)


def validator_document(text: str) -> dict[str, Any]:
    """MongoDB's form of a validator, from the JSON in the catalog, which may also be a bare JSON Schema."""
    document: dict[str, Any] = json.loads(text)
    return document if any(name.startswith("$") for name in document) else {"$jsonSchema": document}


def compile_validator(text: str) -> Callable[[Mapping[str, Any]], None]:
    """The function that checks a document. PhantomError: the validator is invalid."""
    from phantomdb.core.frontends.services import service

    return service("validator")(validator_document(text)).check


class CollectionRules:
    """The rules of one definition of a collection."""

    def __init__(self, table: Table) -> None:
        self.table = table
        self._check: Callable[[Mapping[str, Any]], None] | None = None

    def completed(self, identity: Any, fields: Any, *, validates: bool = True) -> tuple[Any, dict[str, Any]]:
        """The row of a document as it is stored. CheckViolation, whose cause names the violated rule."""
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
            self._validate({FLEXIBLE_KEY: None if identity is JSON_NULL else identity, **stored})
        return identity, stored

    def _validate(self, document: dict[str, Any]) -> None:
        if self._check is None:
            self._check = compile_validator(self.table.validator)
        try:
            self._check(document)
        except (PhantomError, OverflowError) as error:  # OverflowError: a number that MongoDB does not have
            raise CheckViolation(
                f'a document of "{self.table.name}" violates its validator',
                table=self.table.name,
                constraint="validator",
                detail=_broken(error),
            ) from error


def _broken(error: Exception) -> str:
    details = (getattr(error, "details", None) or {}).get("errInfo", {}).get("details", {})
    return json.dumps(details, default=str)
