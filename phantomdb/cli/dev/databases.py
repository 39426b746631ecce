"""Content-addressed databases: each list of migrations has its own folder, named by their digests.

    (none) --0001--> 3f9a --0002--> 77c1          a step copies by hard links, and then applies one file
                          '-0002, edited--> b04e

So a migration that has run may be edited: it runs again, on the rows that there were before its first run. Undoing the
edit, or a switch of branches, finds the other folder as it was left.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

from phantomdb.cli.dev.display import say
from phantomdb.embedded.database import Database

if TYPE_CHECKING:
    from phantomdb.app.app import App
    from phantomdb.app.migration_files import Migration

OTHERS_MAX = 20  # databases of edits and branches; those that were served longest ago are removed


def migrated(top: Path, app: App) -> Path:
    """The folder of a database with all the App's migrations. `top`/data then links to it. Raises MigrationFailed."""
    files, all_, link = app._migrations, top / "databases", top / "data"
    all_.mkdir(parents=True, exist_ok=True)
    (top / ".gitignore").write_text("*\n")
    chain = [all_ / _name_of(files[:count]) for count in range(len(files) + 1)]
    if not chain[0].exists():
        Database(chain[0]).close()
    reached = max(count for count, folder in enumerate(chain) if folder.exists())
    for count in range(reached + 1, len(chain)):
        _step(chain[count - 1], chain[count], app, files[:count])
        say(f"applied {files[count - 1].name}")
    if link.exists() and link.resolve() != chain[reached].resolve():
        base = "no migration" if reached == 0 else files[reached - 1].name
        say(f"the migrations have changed: the rows are those last left with {base}; undo the change to get the others")
    (new := top / "data.new").unlink(missing_ok=True)
    new.symlink_to(chain[-1].relative_to(top))
    new.replace(link)
    os.utime(chain[-1])
    for folder in sorted(set(all_.iterdir()) - set(chain), key=os.path.getmtime)[:-OTHERS_MAX]:
        shutil.rmtree(folder.replace(_emptied(all_)))
    return chain[-1]


def _name_of(files: Sequence[Migration]) -> str:
    return sha256(repr([(file.number, file.digest) for file in files]).encode()).hexdigest()[:12]


def _step(source: Path, target: Path, app: App, files: Sequence[Migration]) -> None:
    """A folder has its name only while it is whole."""
    with Database(source) as before:
        before.checkpoint(scratch := _emptied(source.parent), link=True)
    with Database(scratch) as database:
        app.install(database.queries)  # a definition may use its functions
        list(app._migrate(database, files))
    scratch.rename(target)


def _emptied(all_: Path) -> Path:
    shutil.rmtree(scratch := all_.with_name("scratch"), ignore_errors=True)
    return scratch
