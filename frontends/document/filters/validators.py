"""Validators of collections.

Validator({"$jsonSchema": {...}}).check(document)     DocumentValidationFailure, with the rules that were broken
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.collation import collated
from phantomdb.frontends.document.errors import DocumentValidationFailure
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.json_schema import Schema
from phantomdb.frontends.document.values import Document

if TYPE_CHECKING:
    from phantomdb.plugin import Table

LOGGER = "phantomdb.documents"


class Validator:
    """The validator of a collection: a filter, with or without $jsonSchema."""

    def __init__(self, validator: Mapping[str, object]) -> None:
        self.specification = dict(validator)
        schema = validator.get("$jsonSchema")
        with collated(None):  # the call that first needs the validator may have a collation
            self.filter = compile_filter(validator)
            self.schema = Schema(schema) if schema is not None else None

    def is_valid(self, document: Document) -> bool:
        with collated(None):
            return self.filter.matches(document)

    def enforce(self, table: Table, document: Document, old: Document | None) -> None:
        """check() for a write, as the table's level and action of validation want it. `old`: what it replaces."""
        level = table.validation_level
        if level == "off" or self.is_valid(document):
            return
        if level == "moderate" and old is not None and not self.is_valid(old):
            return
        if table.validation_action != "warn":
            self.check(document)
        logging.getLogger(LOGGER).warning("a document of %r fails validation: _id %r", table.name, document.get("_id"))

    def check(self, document: Document) -> None:
        """DocumentValidationFailure, whose details name the rules the document breaks."""
        if self.is_valid(document):
            return
        details: Document = {"operatorName": next(iter(self.specification), ""), "specifiedAs": self.specification}
        if self.schema is not None and not self.schema.test(document):
            details = {"operatorName": "$jsonSchema", "schemaRulesNotSatisfied": self.schema.explain(document)}
        raise DocumentValidationFailure(
            details={
                "index": 0,
                "code": 121,
                "errmsg": "Document failed validation",
                "errInfo": {"failingDocumentId": document.get("_id"), "details": details},
            }
        )
