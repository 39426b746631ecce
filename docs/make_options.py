"""Writes docs/reference/options.md from the declarations of the options: `python docs/make_options.py`."""

from __future__ import annotations

from pathlib import Path

from phantomdb.core.storage.options import Options
from phantomdb.server import ServerOptions

# For tests and for the server itself. They follow the storage's design, so users get no promise of them.
INTERNAL = "| `file_system`", "| `replicated`", "| `level0_", "| `log_segment_bytes`"
FOR_USERS = "".join(row for row in Options.table().splitlines(keepends=True) if not row.startswith(INTERNAL))

PAGE = f"""# Options

On the command line, `block_cache_bytes` is `--block-cache-bytes`. Options that this page lacks are internal, and may
change in any release. `python docs/make_options.py` writes the page.

## A database

Keyword arguments of `phantomdb.open`, and options of `phantomdb serve`. [storage.md](../operations/storage.md) says
when to change which.

An option holds for one opening, unless its default is "as stored". Naming such an option changes it for later programs,
backups and all nodes of a cluster, except with `read_only`. `phantomdb stats` shows the stored values. On a running
node, `level_count` and the options of value files take effect at its next start.

{FOR_USERS}
## The server

Options of `phantomdb serve`, and of `phantomdb.server.ServerOptions` for programs.
[server.md](../operations/server.md#limits) says what clients see of them.

{ServerOptions.table()}"""

if __name__ == "__main__":
    (Path(__file__).parent / "reference" / "options.md").write_text(PAGE, "utf-8")
