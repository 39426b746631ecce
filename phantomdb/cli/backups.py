"""`phantomdb backups`, and `phantomdb restore` from what `serve --backup-to` writes."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path

from phantomdb.cli.output import console, print_json, print_table, progress, size
from phantomdb.core.backups.archive import Contents
from phantomdb.core.backups.places import place_at
from phantomdb.core.backups.restore import restore as restore_archive
from phantomdb.core.backups.restore import shown
from phantomdb.core.errors import InvalidArgument


def is_archive(where: str) -> bool:
    """Otherwise it may be the copy of a database that `phantomdb backup` makes."""
    if "://" in where:
        return True
    contents = Contents(place_at(where).sizes())
    return bool(contents.files or contents.unfinished) and not Path(where, "CURRENT").exists()


def show(where: str, *, as_json: bool) -> None:
    place = place_at(where)
    contents = Contents(place.sizes())
    if not contents.bases:
        raise InvalidArgument(f"there is no finished backup of `serve --backup-to` in {place.name}")
    spans, bases = contents.spans(), contents.whole_bases
    if as_json:
        print_json(
            {
                "spans": [{"first": shown(first), "last": shown(last)} for first, last in spans],
                "bases": [{"taken": shown(base.end), "bytes": contents.size(base)} for base in bases],
            }
        )
    else:
        print_table("can be restored", ["from", "to"], [[shown(first), shown(last)] for first, last in spans])
        print_table(
            "\nbase backups", ["taken", "size>"], [[shown(base.end), size(contents.size(base))] for base in bases]
        )


def restore(where: str, target: str, as_of: datetime | None) -> None:
    if "://" in target:
        raise InvalidArgument(
            "scheduled backups need a folder: restore into one, and then that folder into the cluster"
        )
    place = place_at(where)
    with progress("restoring") as report:
        moment = restore_archive(place, target, as_of, report)
    console().print(f"{target} has what {place.name} had at {shown(moment)}", markup=False)
