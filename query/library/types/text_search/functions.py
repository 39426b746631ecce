"""Loads the types of text search together with all their functions."""

from __future__ import annotations

from phantomdb.query.library.types.text_search import analysis, operations

__all__ = ["analysis", "operations"]
