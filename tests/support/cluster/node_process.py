"""A node in a process of its own: python node_process.py FOLDER REPLICA. It reads a command a line, [number, name,
arguments...], runs each in a thread, and writes [number, answer, error]."""

from __future__ import annotations

import ctypes
import json
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import phantomdb
from phantomdb.cluster.node import Node, begin_group
from phantomdb.cluster.runtime.system_host import SystemHost
from phantomdb.cluster.runtime.transport import Transport
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.storage.store import Store


def main(folder: str, replica: int) -> None:
    database = phantomdb.open(folder, replicated=True)
    log = StoreLog(database.store)
    if replica == 1 and not log.sections()[-1].members.voters:
        begin_group(log, replica)  # the others join it

    def replace(arrival: IncomingCheckpoint) -> Store:
        nonlocal database
        database.close()
        arrival.install(database.store)
        database = phantomdb.open(folder, replicated=True)
        return database.store

    transport = Transport(b"cluster for test", "127.0.0.1:0")
    node = Node(replica, log, transport, SystemHost(transport), replace)

    def status(raft: Any, _now: float) -> dict[str, Any]:
        leading = raft.leading
        return {
            "term": raft.term,
            "leader": raft.leader,
            "leads": bool(leading),
            "committed": raft.committed,
            "last": log.last,
            "voters": raft.members.voters,
            "learners": raft.members.learners,
            "match": {peer.replica: peer.match for peer in leading.peers.values()} if leading else {},
        }

    def slow(seconds: float) -> None:
        """The disk, from now on."""
        node.log.has_unsaved_state = lambda: seconds > 0 or StoreLog.has_unsaved_state(node.log)  # so sync() is called
        node.log.sync = lambda: (time.sleep(seconds), StoreLog.sync(node.log))

    commands: dict[str, Callable[..., Any]] = {
        "start": node.start,
        "address": lambda: node.transport.address,
        "connect": lambda other, address: node.call(lambda *_: node.transport.connect(other, address)),
        "forget": lambda other: node.call(lambda *_: node.transport.forget(other)),
        "hand_over": node.hand_over,
        "status": lambda: node.call(status),
        "change": lambda voters, learners: node.call(
            lambda raft, now: raft.change(tuple(voters), tuple(learners), now)
        ),
        "transfer": lambda transferee: node.call(lambda raft, now: raft.transfer(transferee, now)),
        "put": lambda key, value: database.kv.put(key.encode(), value.encode()),
        "get": lambda key: (node.catch_up(5), (database.kv.get(key.encode()) or b"").decode())[1],
        "hold": lambda seconds: ctypes.PyDLL(None).usleep(int(seconds * 1e6)),  # which keeps the GIL
        "slow": slow,
        "dump": lambda: {key.decode(): value.decode() for key, value in database.kv.scan()},
    }

    def run(number: int, name: str, *arguments: Any) -> None:
        try:
            answer = [number, commands[name](*arguments), ""]
        except Exception as error:
            answer = [number, None, f"{type(error).__name__}: {error}"]
        os.write(1, json.dumps(answer).encode() + b"\n")  # at once, whole

    with ThreadPoolExecutor(50) as pool:
        for line in sys.stdin:
            pool.submit(run, *json.loads(line))
    node.stop()
    database.close()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
