"""What kv.py does not measure: the tail of put while filling or overwriting, and synced puts of several threads.

    python -m asv_bench.peers.kv_writes latency --count 5000000
    python -m asv_bench.peers.kv_writes overwrite --count 700000 --rounds 10 --cache-mib 8 --retention-s 0
    python -m asv_bench.peers.kv_writes sync --threads 8

Each engine runs in its own process and folder, one after the other, in one run of this script; the
disk's own rate is measured beside them, and the most that the folder has held. The peers keep no old versions, and
neither does PhantomDB with `--retention-s 0`. Peers: pip install rocksdict lmdb.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import tempfile
import threading
import time
from array import array
from collections.abc import Callable
from typing import NamedTuple, NoReturn

from asv_bench.peers.harness import disk_bytes, disk_sync_rate
from asv_bench.support.options import Parser, this_script

KEY_BYTES, VALUE_BYTES = 16, 100
SAMPLE_S = 0.02  # between looks at the folder's size


class Writer(NamedTuple):
    put: Callable[[bytes, bytes], object]
    counters: Callable[[], dict[str, float]] = dict  # what the engine itself reports


def open_phantomdb(path: str, sync: bool, arguments: argparse.Namespace) -> Writer:
    import phantomdb

    database = phantomdb.open(
        path,
        durability="commit" if sync else "none",
        memtable_bytes=arguments.memtable_mib << 20,
        block_cache_bytes=arguments.cache_mib << 20,
        retention_s=arguments.retention_s,
    )
    return Writer(database.kv.put, lambda: {"stall_ms": database.stats()["stall_ns"] / 1e6})


def open_rocksdict(path: str, sync: bool, arguments: argparse.Namespace) -> Writer:
    from rocksdict import BlockBasedOptions, Cache, DBCompressionType, Options, Rdict, WriteOptions

    options = Options(raw_mode=True)
    blocks = BlockBasedOptions()
    blocks.set_block_cache(Cache(arguments.cache_mib << 20))
    options.set_block_based_table_factory(blocks)
    options.set_write_buffer_size(arguments.memtable_mib << 20)
    options.set_compression_type(DBCompressionType.lz4())
    database = Rdict(path, options)
    write_options = WriteOptions()
    write_options.sync = sync
    database.set_write_options(write_options)
    return Writer(database.put)


def open_lmdb(path: str, sync: bool, arguments: argparse.Namespace) -> Writer:
    import lmdb

    environment = lmdb.open(path, map_size=16 << 30, sync=sync, metasync=sync, writemap=not sync, map_async=not sync)

    def put(key: bytes, value: bytes) -> None:
        with environment.begin(write=True) as transaction:
            transaction.put(key, value)

    return Writer(put)


ENGINES = {"phantomdb": open_phantomdb, "rocksdict": open_rocksdict, "lmdb": open_lmdb}


def latency(put: Callable[[bytes, bytes], object], order: list[int]) -> dict[str, float]:
    """Times a put of each of these keys; percentiles in microseconds, the longest in milliseconds."""
    count, source = len(order), random.Random(7)
    values = [source.randbytes(VALUE_BYTES // 2) * 2 for _ in range(65536)]
    taken = array("q", bytes(8 * count))
    clock = time.perf_counter_ns
    began = clock()
    for position, number in enumerate(order):
        key = b"%016d" % number
        value = values[position & 65535]
        before = clock()
        put(key, value)
        taken[position] = clock() - before
    seconds = (clock() - began) / 1e9
    ordered = sorted(taken)
    figures = {
        f"p{name}_us": ordered[min(count - 1, int(count * share))] / 1e3
        for name, share in (("50", 0.5), ("99", 0.99), ("99.9", 0.999), ("99.99", 0.9999))
    }
    return {"rate": count / seconds, **figures, "longest_ms": ordered[-1] / 1e6}


def synced(put: Callable[[bytes, bytes], object], count: int, threads: int) -> dict[str, float]:
    """Synced puts a second of `threads` threads together."""
    value = b"v" * VALUE_BYTES
    gate = threading.Barrier(threads + 1)

    def work(thread: int) -> None:
        gate.wait()
        for i in range(count):
            put(b"%04d%012d" % (thread, i), value)

    workers = [threading.Thread(target=work, args=(i,)) for i in range(threads)]
    for worker in workers:
        worker.start()
    gate.wait()
    began = time.perf_counter()
    for worker in workers:
        worker.join()
    return {f"{threads}_threads": threads * count / (time.perf_counter() - began)}


def child(arguments: argparse.Namespace) -> NoReturn:
    put, counters = ENGINES[arguments.child](arguments.path, arguments.what == "sync", arguments)
    if arguments.what == "sync":
        figures = {**synced(put, arguments.count, 1), **synced(put, arguments.count, arguments.threads)}
    else:
        source = random.Random(21)
        order = source.sample(range(arguments.count), arguments.count)
        if arguments.what == "overwrite":
            order += source.choices(order, k=arguments.rounds * arguments.count)
        figures = latency(put, order)
    print(json.dumps(figures | counters()), flush=True)
    os._exit(0)


def measure(engine: str, path: str, arguments: argparse.Namespace) -> dict[str, float]:
    """The figures of a child process. Its folder is watched from here, so that its writer loses no time to that."""
    command = [*this_script(), arguments.what, "--child", engine, "--path", path]
    for name in ("count", "threads", "rounds", "cache_mib", "memtable_mib", "retention_s"):
        command += ["--" + name.replace("_", "-"), str(getattr(arguments, name))]
    peak_bytes = 0
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        while process.poll() is None:
            peak_bytes = max(peak_bytes, disk_bytes(path))
            time.sleep(SAMPLE_S)
        output, _ = process.communicate()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    return {**json.loads(output), "peak_disk_mb": peak_bytes / 1e6}


def main() -> None:
    parser = Parser(__doc__, tiny="--count 20")
    parser.add_argument("what", nargs="?", default="latency", choices=["latency", "overwrite", "sync"])
    parser.add_argument("--engines", default="phantomdb,rocksdict,lmdb")
    parser.add_argument("--count", type=int, default=1000, help="keys (sync: of a thread)")
    parser.add_argument("--rounds", type=int, default=10, help="overwrites of a key after the fill, on average")
    parser.add_argument("--cache-mib", type=int, default=512)
    parser.add_argument("--memtable-mib", type=int, default=64)
    parser.add_argument("--retention-s", type=float, default=60.0, help="how long PhantomDB keeps old versions")
    parser.add_argument("--threads", type=int, default=8)
    parser.add_argument("--child", help=argparse.SUPPRESS)
    parser.add_argument("--path", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.child:
        child(arguments)
    with tempfile.TemporaryDirectory() as folder:
        if arguments.what == "sync":
            print(f"disk            {disk_sync_rate(folder, 1000):10.0f} fdatasync/s")
        for engine in arguments.engines.split(","):
            figures = measure(engine, os.path.join(folder, engine), arguments)
            print(f"{engine:12}", "  ".join(f"{name} {value:,.1f}" for name, value in figures.items()), flush=True)


if __name__ == "__main__":
    main()
