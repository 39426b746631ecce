"""Writes docs/reference/options.md from the declarations of the options: `python docs/make_options.py`."""

from __future__ import annotations

from pathlib import Path

from phantomdb.core.storage.options import Options
from phantomdb.server import ServerOptions

# For tests and for the server itself. They follow the storage's design, so users get no promise of them.
INTERNAL = "| `file_system`", "| `replicated`", "| `level0_", "| `log_segment_bytes`"
FOR_USERS = "".join(row for row in Options.table().splitlines(keepends=True) if not row.startswith(INTERNAL))

PAGE = f"""# Options

Made by `python docs/make_options.py`; `tests/docs/test_docs.py` fails when it is out of date. On the command line
`block_cache_bytes` is `--block-cache-bytes`.

## A database

Keyword arguments of `phantomdb.open`, and options of `phantomdb serve`. [storage.md](../operations/storage.md) says
when to change which.

- `partitions` is fixed when a database is made.
- Options whose default is "as stored" belong to the data. Whoever names one changes it for good: later programs,
  commands, backups and all nodes of a cluster have that value, until somebody names another. Opening with `read_only`
  stores nothing. `phantomdb stats` shows them. On a running node, `level_count` and the options of value files take
  effect at its next start.
- Options whose default is "a share of `memory_bytes`" together take at most half of
  [that budget](../operations/memory.md). Queries use as many threads as the container has processors.
- The others hold for one opening.
- Options that this page lacks are internal, and may change or go in any release.

{FOR_USERS}
## The server

Options of `phantomdb serve`, and of `phantomdb.server.ServerOptions` for programs.
[server.md](../operations/server.md#limits) says what clients see of them.

{ServerOptions.table()}"""

if __name__ == "__main__":
    (Path(__file__).parent / "reference" / "options.md").write_text(PAGE, "utf-8")
