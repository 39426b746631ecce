"""Tags in the comments of tables, views, columns, foreign keys and functions, which shape the schema.

    COMMENT ON COLUMN issue.pts IS 'The estimate.
    @name points
    @deprecated Use size.'

A line that begins with one of these tags holds tags. All other lines are the description.
"""

from __future__ import annotations

import re
from functools import lru_cache

from msgspec import Struct

READ = "read"
_VERBS = frozenset({"insert", "update", "delete"})
_TAG = re.compile(r"(?:^|\s)@(name|reverseName|manyName|omit|deprecated|object)(?!\S)")


class Tags(Struct, frozen=True):
    """What a comment says. Of a foreign key, `name` is that of the relation to the target, `reverse_name` that of the
    relation back, and `many_name` that of the relation which leads through a junction table to the target. `omitted`:
    READ and the verbs of mutations."""

    description: str | None = None
    name: str = ""
    reverse_name: str = ""
    many_name: str = ""
    deprecation: str | None = None
    omitted: frozenset[str] = frozenset()
    is_object: bool = False


@lru_cache(1 << 14)
def tags_of(comment: str) -> Tags:
    """Other words after @omit mean nothing, such as PostGraphile's `all` and `filter`, which hide no table there."""
    lines, values = [], dict[str, str]()
    for line in comment.split("\n"):
        before, *parts = _TAG.split(line.strip())
        if before or not parts:
            lines.append(line)
        else:
            values |= zip(parts[::2], map(str.strip, parts[1::2]), strict=True)
    words = re.findall(r"\w+", values.get("omit", "").replace("create", "insert"))
    return Tags(
        ("\n".join(lines).strip() if values else comment) or None,
        values.get("name", ""),
        values.get("reverseName", ""),
        values.get("manyName", ""),
        values["deprecated"] or "No longer supported" if "deprecated" in values else None,
        _VERBS | {READ} if values.get("omit") == "" or READ in words else _VERBS.intersection(words),
        "object" in values,
    )
