"""`phantomdb stats | verify | repair | compact`: one call each, with a bar while it runs and a report after."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

import typer

import phantomdb
from phantomdb.cli.exit_status import EXIT_FAILED, fail
from phantomdb.cli.output import (
    Facts,
    cell,
    console,
    folder_bytes,
    print_facts,
    print_json,
    print_table,
    progress,
    size,
)
from phantomdb.core.errors import InvalidArgument, PhantomError

KEPT_S = 3.2e9  # a hundred years


def stats(directory: Path, *, as_json: bool) -> None:
    with phantomdb.open(directory, create=False) as db:
        show(db.stats(), as_json=as_json)


def verify(directory: Path, *, as_json: bool) -> None:
    """Reports each damage on a line of standard error, and then exits with status 1."""
    from phantomdb.core.storage.verification import verify as verify_database

    started = time.monotonic()
    problems: list[PhantomError] = []
    with progress("verifying") as report:
        counts: Facts = dict(verify_database(directory, progress=report, problems=problems))
    if as_json:
        print_json(
            {
                **counts,
                "problems": [
                    {"code": error.code, "message": str(error), "path": error.path, "offset": error.offset}
                    for error in problems
                ],
            }
        )
    else:
        show(counts, as_json=False)
        outcome = f"damage in {len({error.path for error in problems})} files" if problems else "no damage"
        print_facts({"verified": f"{outcome}, in {time.monotonic() - started:.1f} s"})
    for error in problems:
        fail(f"{error} [{error.code}]")
    if problems:
        raise typer.Exit(EXIT_FAILED)


def repair(directory: Path, *, as_json: bool) -> None:
    from phantomdb.core.storage.repair import repair as repair_database

    with progress("repairing") as report:
        summary = repair_database(directory, progress=report)
    if as_json:
        print_json(summary.as_dict())
    else:
        console().print(str(summary), markup=False)


def show(facts: Facts, *, as_json: bool) -> None:
    """Single values as a list of facts, lists of dictionaries as tables, other lists line by line."""
    if as_json:
        print_json(facts)
        return
    print_facts({name: cell(name, value) for name, value in facts.items() if not isinstance(value, list | dict)})
    for name, value in facts.items():
        if isinstance(value, list) and value and isinstance(value[0], dict):
            print_table(
                f"\n{name.replace('_', ' ')}",
                [f"{column}>" for column in value[0]],
                [[cell(column, part) for column, part in row.items()] for row in value],
            )
        elif isinstance(value, list):
            print_table(f"\n{name.replace('_', ' ')}", [""], [[str(item)] for item in value] or [["none"]])
        elif isinstance(value, dict):
            print_facts({f"{name} {key}": cell(key, part) for key, part in value.items()})


def compact(directory: Path) -> None:
    before, started = folder_bytes(directory), time.monotonic()
    with progress("compacting"), phantomdb.open(directory, create=False) as db:
        db.compact()
    after = folder_bytes(directory)
    print_facts({"compacted": f"{size(before)} -> {size(after)} in {time.monotonic() - started:.1f} s"})


def copy(
    target: str, folder: Path, since: Path | None = None, as_of: datetime | None = None, *, link: bool = False
) -> None:
    from phantomdb.cli.targets import opened

    path, where, name = folder.absolute(), "", target
    if "://" in target:
        from phantomdb.client.cluster import follower_of
        from phantomdb.protocol.servers import without_key

        name = without_key(target)
        if (follower := follower_of(target)) is not None:
            node, target = follower
            where = f" by node {node}, on its machine"
    with opened(target, create=False) as db, progress("copying"):
        db.checkpoint(path, since and since.absolute(), as_of, link)
    console().print(f"{name} is copied to {path}{where}", markup=False)


@contextmanager
def _open_backup(folder: Path) -> Iterator[phantomdb.Database]:
    """Opens a backup with all its history, however old. Opened for writing, it could be compacted and lose that."""
    from phantomdb.core.storage.read_only import naming_originals

    with naming_originals(folder), phantomdb.open(folder, read_only=True, retention_s=KEPT_S) as db:
        yield db


def time_of(text: str) -> datetime:
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        raise InvalidArgument(f"{text!r} is not a time: 2026-12-24T18:30:00, or 2026-12-24T18:30:00+01:00") from None


def restore(backup: Path, folder: Path, time_text: str | None) -> None:
    """`time_text` is an ISO date and time, in UTC unless it has a zone. Raises InvalidArgument."""
    if time_text is None:
        with _open_backup(backup) as db, progress("restoring"):
            db.checkpoint(folder.absolute())
        console().print(f"{backup} is copied to {folder.absolute()}", markup=False)
        return
    from phantomdb.backups.point_in_time import restore_as_of

    as_of = time_of(time_text)
    with _open_backup(backup) as db, progress("restoring"):
        restore_as_of(db, folder.absolute(), as_of)
    console().print(f"{folder} has what {backup} had at {time_text}", markup=False)


def restore_into_cluster(backup: Path, url: str, time_text: str | None) -> None:
    """Raises InvalidArgument, and the node's errors."""
    from concurrent.futures import ThreadPoolExecutor, wait

    from phantomdb.client.cluster import ask, ask_once, nodes_at
    from phantomdb.protocol.servers import without_key

    if time_text is not None:
        raise InvalidArgument("--at needs a folder: restore into one, and then that folder into the cluster")
    ask(nodes_at(url), "restored")
    with ThreadPoolExecutor(1) as pool, progress("restoring") as report:
        restoring = pool.submit(ask_once, nodes_at(url), "restore", str(backup.absolute()), is_patient=True)
        while wait([restoring], 0.5).not_done:
            done, total = ask(nodes_at(url), "restored")
            report("", min(done, total), total)
        restoring.result()
    console().print(f"{without_key(url)} has what {backup} has", markup=False)
