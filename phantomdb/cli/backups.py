"""`phantomdb backups`, and `phantomdb restore` from what `serve --backup-to` writes."""

from __future__ import annotations

import shlex
from datetime import datetime
from pathlib import Path

import typer

import phantomdb
from phantomdb.backups import archive as archives
from phantomdb.backups import verification
from phantomdb.backups.archive import Archive
from phantomdb.backups.contents import Span, shown
from phantomdb.backups.files import file_named
from phantomdb.backups.places import Patient, Place, place_at
from phantomdb.backups.restore import restore as restore_archive
from phantomdb.cli.exit_status import EXIT_FAILED, fail
from phantomdb.cli.output import console, print_facts, print_json, print_table, progress, size
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.history import history_of
from phantomdb.server import keys


def is_archive(where: str) -> bool:
    """Otherwise it may be the copy of a database that `phantomdb backup` makes."""
    if "://" in where:
        return True
    return any(map(file_named, place_at(where).sizes())) and not Path(where, "CURRENT").exists()


def _place(where: str) -> Place:
    return Patient(place_at(where), lambda error: fail(f"{error}; trying again"))


def _spans(spans: list[Span]) -> list[dict[str, str]]:
    return [{"first": shown(first), "last": shown(last)} for first, last in spans]


def _print_spans(spans: list[Span]) -> None:
    print_table("can be restored", ["from", "to"], [[shown(first), shown(last)] for first, last in spans])


def show(where: str, *, as_json: bool) -> None:
    archive = Archive(_place(where))
    contents = {history: archive.contents(history) for history in archive.by_age()}
    if not any(of_history.files for of_history in contents.values()):
        raise InvalidArgument(f"there is no finished backup of `serve --backup-to` in {archive.place.name}")
    line, warning = [], None
    try:
        line = archive.line()
    except InvalidArgument as error:
        warning = str(error)
    spans = sorted(span for history in line for span in contents[history].spans())
    if line and (newest := archive.newest_timestamp(line[-1])) > max((span.last for span in spans), default=0):
        warning = f"the backups went on until {shown(newest)}, but files are missing, or a base is not finished"
    bases = [(shown(base.end), contents[name].size(base)) for name in line for base in contents[name].whole_bases]
    histories = [
        {
            "history": history,
            "database": archive.histories[history].database,
            "role": _role(archive, history),
            "spans": _spans(of_history.spans()),
        }
        for history, of_history in contents.items()
    ]
    if as_json:
        taken = [{"taken": when, "bytes": count} for when, count in bases]
        print_json({"spans": _spans(spans), "bases": taken, "histories": histories, "warning": warning})
        return
    _print_spans(spans)
    print_table("\nbase backups", ["taken", "size>"], [[when, size(count)] for when, count in bases])
    columns = ["history", "database", "role"]
    print_table("\ntimelines", ["timeline", *columns[1:]], [[str(one[key]) for key in columns] for one in histories])
    if warning is not None:
        fail(warning)


def _role(archive: Archive, history: str) -> str:
    if history not in archive.owners:
        return "no claim"
    return "owner" if history == archive.owners[-1] else "former owner"


def verify(where: str, history: str | None, scratch: Path | None, *, as_json: bool) -> None:
    """Reports each problem on a line of standard error, and then exits with status 1."""
    with progress("verifying:") as report:
        found = verification.verify(_place(where), history, None if scratch is None else str(scratch), report)
    when = None if found.moment is None else shown(found.moment)
    if as_json:
        facts = {"files": found.files, "restored": when, "database": found.counts}
        print_json({**facts, "spans": _spans(found.spans), "problems": found.problems})
    else:
        _print_spans(found.spans)
        restored = "failed" if when is None else f"as of {when}, with sound tables and indexes"
        if unchecked := found.counts.get("unchecked_indexes"):
            restored += f"; indexes over Python functions ({unchecked}) were not compared with their tables"
        print_facts({"files read": found.files, "restore": restored, "problems": len(found.problems) or "none"})
    for problem in found.problems:
        fail(problem)
    if found.problems:
        raise typer.Exit(EXIT_FAILED)


def assign(where: str, to: str) -> None:
    """Gives a place of backups to a history. `to` is its id, or the folder of a database that is not open."""
    place = _place(where)
    if Path(to).is_dir():
        with phantomdb.open(to, create=False) as db:
            to = history_of(db.store).id
    archives.assign(place, to)
    console().print(f"{place.name} now belongs to timeline {to}", markup=False)


def restore(where: str, target: str, as_of: datetime | None, history: str | None) -> None:
    if "://" in target:
        raise InvalidArgument(
            "scheduled backups need a folder: restore into one, and then that folder into the cluster"
        )
    place = _place(where)
    with progress("restoring") as report:
        restored = restore_archive(place, target, as_of, report, history)
    console().print(
        f"{target} has what {place.name} had at {shown(restored.moment)}, in timeline {restored.source}\n"
        "If it replaces the database that wrote there, give it the destination:\n"
        f"  phantomdb backups assign {shlex.quote(where)} {restored.history.id}",
        markup=False,
        soft_wrap=True,
    )
    if (file := Path(target, keys.FILE_NAME)).exists() and not keys.read(file):
        fail(
            "the backups have no API key left, or have lost the claim that has the keys, so a server admits nobody: "
            f"add a key, or delete {file} if the database had none"
        )
