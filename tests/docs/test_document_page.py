"""docs/reference/document-operators.md says what the tables of the document frontend hold."""

from __future__ import annotations

import runpy

from tests.support.paths import ROOT

DOCS = ROOT / "docs"
PAGE = DOCS / "reference" / "document-operators.md"


def test_the_page_is_up_to_date() -> None:
    made = runpy.run_path(str(DOCS / "make_documents.py"))["page"]()
    assert PAGE.read_text("utf-8") == made, "make it again: python docs/make_documents.py"


def test_the_page_names_every_expression() -> None:
    from phantomdb.frontends.document.expressions.compiler import OPERATORS

    text = PAGE.read_text("utf-8")
    assert [name for name in OPERATORS if f"`{name}`" not in text] == []
