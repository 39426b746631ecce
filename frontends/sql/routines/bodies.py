"""The language and the text of a stored function, whichever release has stored it."""

from __future__ import annotations

from functools import lru_cache

from phantomdb.frontends.sql.syntax.parse import split
from phantomdb.query.catalog.objects import Function
from phantomdb.query.errors import QueryError


def body_of(function: Function) -> tuple[str, str]:
    """Returns (language, text)."""
    if function.language:
        return function.language, function.text
    if function.is_trigger:
        return "plpgsql", function.text
    return _of_block(function.block) if function.block else ("sql", function.text)


@lru_cache(maxsize=256)
def _of_block(block: str) -> tuple[str, str]:
    """Returns (language, text) of a stored block. Release 799e944 stored the statements of LANGUAGE sql in PL/pgSQL, as
    BEGIN a; RETURN QUERY b; RETURN; END."""
    inner = block.removeprefix("BEGIN ").removesuffix("; RETURN; END")
    if len(inner) != len(block) - len("BEGIN ; RETURN; END"):
        return "plpgsql", block
    texts = [statement.text.removeprefix("RETURN QUERY ") for statement in split(inner)]
    text = "; ".join(
        [
            text.removeprefix("PERFORM * FROM (").removesuffix(") AS _")
            if text.startswith("PERFORM * FROM (")
            else text
            for text in texts
        ]
    )
    try:
        return ("plpgsql", block) if any(statement.is_select_into for statement in split(text)) else ("sql", text)
    except QueryError:
        return "plpgsql", block
