"""The command profile: a database records its newest 1000 commands in system.profile.

Level 0: none; 1: commands that take longer than `slowms`; 2: all. A restart of the server resets the level. Only an
administrator sets it. Every role can read the collection, so where there are keys, it has no values of commands.
"""

from __future__ import annotations

import datetime
import itertools
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context
from phantomdb.plugin import PhantomError, Role

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

COLLECTION = "system.profile"
KEPT = 1000
SLOW_MS = 100
_KINDS = {"find": "query", "getMore": "getmore", "insert": "insert", "update": "update", "delete": "remove"}
_SHOWN = ("filter", "query", "pipeline", "sort", "projection", "limit", "skip", "hint", "key", "cursors", "comment")


class Profile:
    """The profile of one database. `context` writes it, with the role of the administrator who has asked for it."""

    def __init__(self, context: Context) -> None:
        self.context, self.mutex = context, threading.Lock()
        self.level, self.slow_ms = 0, SLOW_MS
        self.numbers = itertools.count(1)


class Profiles(dict[str, Profile]):
    """By the names of the databases."""


def profiles_of(context: Context) -> Profiles:
    return context.session.engine.shared(Profiles)


def set_level(context: Context, command: Command) -> Document:
    """Sets the level and returns the one before. -1: leaves it unchanged."""
    level, slow_ms = command.value, command.take("slowms")
    command.done()
    if level not in (-1, 0, 1, 2):
        raise BadValue(f"profile: the level is 0, 1 or 2, not {level!r}")
    if level >= 0 or slow_ms is not None:
        context.session.identity.require(Role.ADMIN, "set the profiling level")
    profile = profiles_of(context).get(command.database) or Profile(Context(context.session.another()))
    answer = {"was": profile.level, "slowms": profile.slow_ms, "sampleRate": 1.0, "ok": 1.0}
    if level >= 0:
        profiles_of(context)[command.database] = profile
        profile.level = int(level)
    if slow_ms is not None:
        profile.slow_ms = int(slow_ms)
    return answer


def note(context: Context, command: Command, document: Document, duration_s: float, hides_values: bool) -> None:
    """Records a command after its run, if the level of its database says so."""
    profile, milliseconds = profiles_of(context).get(command.database), int(duration_s * 1000)
    if (
        profile is None
        or command.name == "profile"
        or not (profile.level == 2 or (profile.level == 1 and milliseconds > profile.slow_ms))
    ):
        return
    name = document.get("collection", command.value) if command.name == "getMore" else command.value
    if hides_values and not isinstance(name, str):
        name = "$cmd"
    shown = {command.name: command.value, **{key: document[key] for key in _SHOWN if key in document}}
    with profile.mutex, suppress(PhantomError):  # the command is done, even if a follower cannot record it
        number, collection = next(profile.numbers), profile.context.documents.collection(COLLECTION)
        profile.context.make_database()
        if number == 1:  # entries of an earlier run of the server
            collection.delete_many({})
        collection.insert_one(
            {
                "_id": number,
                "op": _KINDS.get(command.name, "command"),
                "ns": f"{command.database}.{name}",
                "command": {**_shape(shown), command.name: name} if hides_values else shown,
                "millis": milliseconds,
                "ts": datetime.datetime.now(datetime.UTC),
            }
        )
        collection.delete_one({"_id": number - KEPT})


def _shape(value: object) -> Any:
    """The names in a value, with "?" for all else."""
    if isinstance(value, dict):
        return {name: _shape(item) for name, item in value.items()}
    return list(map(_shape, value)) if isinstance(value, list) else "?"


COMMANDS = {"profile": set_level}
