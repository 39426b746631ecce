"""Keys and values beside LMDB, LevelDB and RocksDB.

    python -m asv_bench.peers.kv [--engines lmdb,phantomdb] [--phases main] [--scale 0.2] [--runs 3]

Each engine, phase and run is a fresh process with a fresh folder. Runs are interleaved, so that a drift of the machine
hits all alike. Keys, values and operations are made before the clock starts. A cell is the median of the runs, and "±"
half their range. Rates count operations, but entries for scans and keys for multi_get. The lines `*_floor`
ask no engine: they only make the objects that a scan returns.
"""

import argparse
import collections
import itertools
import json
import random
import struct
import threading
import time
from functools import partial

from asv_bench.peers import kv_engines  # noqa: F401 (it registers the engines)
from asv_bench.peers.harness import ENGINES, disk_bytes, in_slices, main, options, run_phase, spawn

KEY_BYTES, VALUE_BYTES = 16, 100


class Values:
    """Half-compressible values, many more than fit one block, indexed by any integer."""

    COUNT = 1 << 16

    def __init__(self, seed=7):
        r = random.Random(seed)
        half = VALUE_BYTES // 2
        self.pool = [r.randbytes(half) * 2 for _ in range(self.COUNT)]

    def cycle(self, start=0):
        return itertools.islice(itertools.cycle(self.pool), start, None)


def key(i):
    return b"%016d" % i


def shuffled(n, seed):
    order = list(range(n))
    random.Random(seed).shuffle(order)
    return order


def random_keys(count, n, seed):
    r = random.Random(seed).random
    return [b"%016d" % int(r() * n) for _ in range(count)]


class Zipfian:
    """YCSB's generator (Gray et al.), theta 0.99; scrambled=True spreads the hot keys."""

    def __init__(self, n, seed, scrambled=True, theta=0.99):
        self.n, self.theta, self.scrambled = n, theta, scrambled
        self.random = random.Random(seed).random
        self.zetan = sum(1.0 / i**theta for i in range(1, n + 1))
        zeta2 = 1.0 + 0.5**theta
        self.alpha = 1.0 / (1.0 - theta)
        self.eta = (1 - (2.0 / n) ** (1 - theta)) / (1 - zeta2 / self.zetan)
        self.second = 1.0 + 0.5**theta

    def next(self):
        u = self.random()
        uz = u * self.zetan
        if uz < 1.0:
            rank = 0
        elif uz < self.second:
            rank = 1
        else:
            rank = int(self.n * (self.eta * u - self.eta + 1.0) ** self.alpha)
        if not self.scrambled:
            return min(rank, self.n - 1)
        x = (rank + 0x9E3779B97F4A7C15) & 0xFFFFFFFFFFFFFFFF
        x = ((x ^ (x >> 30)) * 0xBF58476D1CE4E5B9) & 0xFFFFFFFFFFFFFFFF
        x = ((x ^ (x >> 27)) * 0x94D049BB133111EB) & 0xFFFFFFFFFFFFFFFF
        return (x ^ (x >> 31)) % self.n


READ, UPDATE, INSERT, SCAN, RMW = range(5)
YCSB = {  # mix, key choice
    "a": (((READ, 0.50), (UPDATE, 0.50)), "zipf"),
    "b": (((READ, 0.95), (UPDATE, 0.05)), "zipf"),
    "c": (((READ, 1.0),), "zipf"),
    "d": (((READ, 0.95), (INSERT, 0.05)), "latest"),
    "e": (((SCAN, 0.95), (INSERT, 0.05)), "zipf"),
    "f": (((READ, 0.50), (RMW, 0.50)), "zipf"),
}


def ycsb_ops(letter, count, records, seed):
    """(list of (op, key, scan length), number of records afterwards)"""
    mix, choice = YCSB[letter]
    r = random.Random(seed)
    zipf = Zipfian(records, seed + 1, scrambled=choice == "zipf")
    ops, top = [], records
    kinds = r.choices([m[0] for m in mix], [m[1] for m in mix], k=count)
    for kind in kinds:
        if kind == INSERT:
            ops.append((INSERT, key(top), 0))
            top += 1
            continue
        i = zipf.next() if choice == "zipf" else top - 1 - zipf.next()
        ops.append((kind, key(i), r.randint(1, 100) if kind == SCAN else 0))
    return ops, top


def timed(work):
    t = time.perf_counter()
    count = work()
    return count, time.perf_counter() - t


def exhaust(iterator):
    """Consume at C speed and count."""
    count = itertools.count()
    collections.deque(zip(iterator, count, strict=False), maxlen=0)
    return next(count)


PAIR = struct.Struct(f"{KEY_BYTES}s{VALUE_BYTES}s")
PACKED_PAIRS = memoryview(bytes(1000 * PAIR.size))  # few enough for the processor's cache


def floor_scan(count):
    """As many pairs as a scan makes, in thousands, by a loop in C that does nothing else."""
    return itertools.chain.from_iterable(map(PAIR.iter_unpack, itertools.repeat(PACKED_PAIRS, count // 1000 or 1)))


def floor_range(start, count):
    return list(PAIR.iter_unpack(PACKED_PAIRS[: count * PAIR.size]))


def read_ranges(range_scan, starts):
    for k in starts:
        range_scan(k, 100)


def fill(engine, keys, values, budget=1e9):
    put, it = engine.put, iter(values)

    def body(part):
        for k, v in zip(part, it, strict=False):
            put(k, v)

    return in_slices(keys, body, budget)


def count_missing(get, keys):
    missing = 0
    for k in keys:
        if get(k) is None:
            missing += 1
    return missing


def bulk_get(reader, keys, budget, expect_missing):
    get, missing = reader.get, 0

    def body(part):
        nonlocal missing
        missing += count_missing(get, part)

    done, seconds = in_slices(keys, body, budget)
    wanted = done if expect_missing else 0
    if missing != wanted:
        raise AssertionError(f"{missing} of {done} keys missing, expected {wanted}")
    return done, seconds


def run_ycsb(engine, ops, values, budget):
    get, put = engine.get, engine.put
    range_scan = engine.range_scan
    next_value = iter(values).__next__

    def body(part):
        for kind, k, length in part:
            if kind == READ:
                get(k)
            elif kind == UPDATE or kind == INSERT:  # noqa: SIM109 (a tuple would be made for each operation)
                put(k, next_value())
            elif kind == SCAN:
                range_scan(k, length)
            else:
                get(k)
                put(k, next_value())

    return in_slices(ops, body, budget)


def run_ycsb_threads(engine, ops, values, threads):
    handles = [engine] + [engine.thread_handle() for _ in range(threads - 1)]
    go = threading.Barrier(threads + 1)

    def worker(i):
        go.wait()
        run_ycsb(handles[i], ops[i::threads], values.cycle(i), 1e9)

    workers = [threading.Thread(target=worker, args=(i,)) for i in range(threads)]
    for w in workers:
        w.start()
    go.wait()
    t = time.perf_counter()
    for w in workers:
        w.join()
    seconds = time.perf_counter() - t
    for h in handles[1:]:
        if h is not engine:
            h.close()
    return len(ops), seconds


def phase_fill_seq(p):
    n, values = p.n(1_000_000), Values()
    keys = [key(i) for i in range(n)]
    p.start()
    p.engine.open(p.path)
    p.record("fill_seq", *fill(p.engine, keys, values.cycle(), p.args.fill_budget))


def phase_fill_batch(p):
    n, values = p.n(1_000_000), Values().cycle()
    pairs = [(key(i), v) for i, v in zip(shuffled(n, 3), values, strict=False)]
    batches = [pairs[i : i + 1000] for i in range(0, n, 1000)]
    p.start()
    e = p.engine
    e.open(p.path)

    def work():
        for b in batches:
            e.write_batch(b)
        return n

    p.record("fill_batch", *timed(work))


def phase_fill_sync(p):
    if not p.engine.persistent:
        return
    n, values = p.n(1000), Values()
    keys = [key(i) for i in shuffled(n, 4)]
    p.start()
    p.engine.open(p.path, sync=True)
    p.record("fill_sync", *fill(p.engine, keys, values.cycle(), 20))


def phase_main(p):
    e, args = p.engine, p.args
    n, budget = p.n(1_000_000), args.budget
    values = Values()
    load = [key(i) for i in shuffled(n, 1)]
    hits = random_keys(n, n, 11)
    misses = [k[:-1] + b"x" for k in random_keys(n // 2, n, 12)]
    many = [random_keys(100, n, 1000 + i) for i in range(n // 200)]
    starts = random_keys(n // 100, n - 200, 13)
    overwrites = random_keys(n // 2, n, 14)
    deletes = [key(i) for i in shuffled(n, 15)[: n // 4]]
    mixes, top = {}, n
    for letter in "abcfd":
        mixes[letter], top = ycsb_ops(letter, n // 5, top, 100 + ord(letter))
    mixes["e"], top = ycsb_ops("e", n // 50, top, 777)
    two = ycsb_ops("b", n // 5 * 2, n, 778)[0]
    p.start()

    e.open(p.path)
    p.record("fill_random", *fill(e, load, values.cycle(), args.fill_budget))
    filled = len(load)
    if e.persistent:
        e.close()
        p.info["disk_mb"] = disk_bytes(p.path) / 2**20
        p.info["disk_per_entry"] = disk_bytes(p.path) / filled
        e.open(p.path)
    with e.reader() as r:
        count_missing(r.get, hits[: n // 4])  # warm up
        p.record("get_hit", *bulk_get(r, hits, budget, False))
        p.record("get_miss", *bulk_get(r, misses, budget, True))
        multi = e.multi_get if r is e else r.multi_get
        first = multi(many[0])
        assert len(first) == 100 and None not in first

        def many_body(part):
            for ks in part:
                multi(ks)

        done, seconds = in_slices(many, many_body, budget)
        p.record("multi_get" if e.has_multi_get else "multi_get_loop", done * 100, seconds)

    def scans(suffix):
        with e.reader() as r:
            count, seconds = timed(lambda: exhaust(r.scan()))
            assert count == n, (count, n)
            p.record("scan_fwd" + suffix, count, seconds)
            if not e.ordered:
                return
            count, seconds = timed(lambda: exhaust(r.scan(reverse=True)))
            assert count == n, (count, n)
            p.record("scan_rev" + suffix, count, seconds)
            one = r.range_scan(starts[0], 100)
            assert len(one) == 100 and one[0][0] == starts[0], one[:1]
            p.record("range100" + suffix, *in_slices(starts, partial(read_ranges, r.range_scan), budget))

    scans("")
    p.record("scan_floor", *timed(lambda: exhaust(floor_scan(n))))
    p.record("range100_floor", *in_slices(starts, partial(read_ranges, floor_range), budget))
    if e.compact is not None:
        t = time.perf_counter()
        e.compact()
        p.info["compact_s"] = time.perf_counter() - t
        with e.reader() as r:
            count_missing(r.get, hits[: n // 4])
            p.record("get_hit_compacted", *bulk_get(r, hits, budget, False))
        scans("_compacted")
    for letter in "abcfd":
        p.record("ycsb_" + letter, *run_ycsb(e, mixes[letter], values.cycle(), budget))
    if e.ordered:
        p.record("ycsb_e", *run_ycsb(e, mixes["e"], values.cycle(), budget))
    p.record("ycsb_b_2threads", *run_ycsb_threads(e, two, values, 2))
    p.record("overwrite", *fill(e, overwrites, values.cycle(99), args.fill_budget))
    delete = e.delete

    def delete_body(part):
        for k in part:
            delete(k)

    p.record("delete", *in_slices(deletes, delete_body, args.fill_budget))
    assert e.get(deletes[0]) is None


def phase_big(p):
    e, n, values = p.engine, p.n(5_000_000), Values()
    load = [key(i) for i in shuffled(n, 21)]
    hits = random_keys(n // 5, n, 22)
    p.start()
    e.open(p.path)
    done, seconds = fill(e, load, values.cycle(), p.args.fill_budget)
    p.record("big_fill", done, seconds)
    p.info["big_fill_done"] = done
    rest = list(zip(load[done:], values.cycle(), strict=False))
    for i in range(0, len(rest), 1000):  # too slow one by one: the rest goes in batches
        e.write_batch(rest[i : i + 1000])
    if e.persistent:
        e.close()
        p.info["big_disk_mb"] = disk_bytes(p.path) / 2**20
        e.open(p.path)
    with e.reader() as r:
        count_missing(r.get, hits[: n // 10])
        p.record("big_get_hit", *bulk_get(r, hits, p.args.budget, False))


def phase_recover_fill(p):
    """First half of recover: fill, say so, wait to be killed."""
    n, values = p.n(1_000_000), Values()
    keys = [key(i) for i in shuffled(n, 31)]
    p.engine.open(p.path)
    done, _ = fill(p.engine, keys, values.cycle(), p.args.fill_budget)
    print(json.dumps({"filled": done}), flush=True)
    time.sleep(600)


def phase_recover(p):
    """Second half: reopen after kill -9, until the first key is read; then count what is there."""
    filled = p.args.filled
    keys = [key(i) for i in shuffled(p.n(1_000_000), 31)][:filled]
    p.engine.version()  # imports the module outside the clock
    p.start()
    t = time.perf_counter()
    p.engine.open(p.path)
    p.engine.get(keys[0])
    seconds = time.perf_counter() - t
    p.info["recover_ms"] = seconds * 1000
    with p.engine.reader() as r:
        p.info["recover_lost"] = count_missing(r.get, keys)


PHASES = {
    "fill_seq": phase_fill_seq,
    "fill_batch": phase_fill_batch,
    "fill_sync": phase_fill_sync,
    "main": phase_main,
    "big": phase_big,
    "recover": phase_recover,
}
ORDER = [
    "fill_seq",
    "fill_random",
    "fill_batch",
    "fill_sync",
    "get_hit",
    "get_hit_compacted",
    "get_miss",
    "multi_get",
    "multi_get_loop",
    "scan_fwd",
    "scan_fwd_compacted",
    "scan_rev",
    "scan_rev_compacted",
    "scan_floor",
    "range100",
    "range100_compacted",
    "range100_floor",
    "overwrite",
    "delete",
]


def run(engine, phase, path):
    """Before the phase recover, another process fills the store and is killed."""
    if phase != "recover":
        return run_phase(engine, phase, path)
    if not ENGINES[engine].persistent:
        return {}
    with spawn(engine, "recover_fill", path) as filler:
        line = filler.stdout.readline()
        if not line:
            return {"error": filler.stderr.read()[-300:]}
        filler.kill()
    return run_phase(engine, phase, path, "--filled", str(json.loads(line)["filled"]))


if __name__ == "__main__":
    parser = options(__doc__, PHASES, budget=20)
    parser.add_argument("--fill-budget", type=float, default=120, help="seconds at most per workload that writes")
    parser.add_argument("--filled", type=int, default=0, help=argparse.SUPPRESS)
    main(parser, PHASES | {"recover_fill": phase_recover_fill}, run, ORDER)
