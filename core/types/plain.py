"""The types that have no module of their own yet."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from phantomdb.core.types import DataType
from phantomdb.core.values import casts


class Plain(DataType):
    name = ""

    def parse(self, text: str) -> Any:
        return casts.reader(self.type)(text)

    def format(self, value: Any) -> str:
        return casts.to_text(value, self.type)

    def send(self, value: Any, encoding: str) -> bytes:
        data: bytes = import_module(_BINARY).binary_writer(self.type, encoding)(value)
        return data

    def receive(self, data: bytes, encoding: str) -> Any:
        return import_module(_BINARY).binary_reader(self.type, encoding)(data)


_BINARY = "phantomdb.core.catalog.system.binary_values"
