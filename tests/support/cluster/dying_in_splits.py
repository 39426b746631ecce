"""`python dying_in_splits.py FOLDER -m phantomdb.cli ...`: a server that gets kill -9 at a step of a split.

The first server to pass a step for which FOLDER has a file dies there. While FOLDER has the file LIMIT, the balancer
stops at the number of groups that it names.
"""

from __future__ import annotations

import os
import runpy
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from phantomdb.cluster.groups import balancer, manager
from phantomdb.cluster.groups.folders import Folders
from phantomdb.core.storage import checkpoint
from phantomdb.core.storage.background import Background
from phantomdb.core.storage.sharding.participant import Participant

LIMIT = "limit"
# After which call each comes, and if it does, by the call's arguments and result.
STEPS: dict[str, tuple[object, str, Callable[..., object]]] = {
    "the split is in the leader's log": (Participant, "split", lambda *_: True),
    "the map has both halves": (
        manager.GroupManager,
        "refresh",
        lambda *call: any(one.is_new for one in call[-1].groups),
    ),
    "the new store has its first mark": (manager, "begin_group", lambda log, *_: log.start),
    "the hand-over is in the leader's log": (Participant, "hand_over", lambda *_: True),
    "the split is committed": (
        manager.Splits,
        "reported",
        lambda splits, group, last: (
            last and last[1] < splits._folders.made[group].hash_slot_count and splits._last[group].is_handing_over
        ),
    ),
    "one file is linked": (checkpoint, "_try_link", lambda _files, _source, target, *_: "leaving" not in target),
    "the new replica is noted": (Folders, "note", lambda _folders, group, *_: group % 8),
    "the trees are dropped": (Background, "drop", lambda *_: True),
}


def die_after(marker: Path, owner: object, name: str, applies: Callable[..., object]) -> None:
    original = getattr(owner, name)

    def call(*arguments: Any) -> Any:
        result = original(*arguments)
        with suppress(FileNotFoundError):
            if applies(*arguments, result):
                marker.unlink()
                os.kill(os.getpid(), signal.SIGKILL)
        return result

    setattr(owner, name, call)


def main(folder: Path) -> None:
    def next_step(group_map: Any, view: Any) -> Any:
        with suppress(FileNotFoundError):
            if len(group_map.groups) >= int((folder / LIMIT).read_text() or 0):
                return None
        return unlimited(group_map, view)

    unlimited, balancer.next_step = balancer.next_step, next_step
    for step, place in STEPS.items():
        die_after(folder / step, *place)
    del sys.argv[:3]
    runpy.run_module("phantomdb.cli", run_name="__main__")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
