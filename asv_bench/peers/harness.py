"""What the benchmarks beside peers share: their options, a process for each run, clocks, memory, and tables of results.

A script registers its engines and gives main() its phases: functions that take a Phase and record what they measure.
"""

import argparse
import contextlib
import gc
import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time

from asv_bench.support.options import Parser, this_script

ENGINES = {}


def register(name):
    def wrap(cls):
        ENGINES[name] = cls
        return cls

    return wrap


def in_slices(items, body, budget, parts=20):
    """body(slice) over items, stopping after budget seconds; returns (done, seconds)."""
    step = max(1, (len(items) + parts - 1) // parts)
    slices = [items[i : i + step] for i in range(0, len(items), step)]
    done, t0 = 0, time.perf_counter()
    elapsed = 0.0
    for s in slices:
        body(s)
        done += len(s)
        elapsed = time.perf_counter() - t0
        if elapsed > budget:
            break
    return done, elapsed


def status_kb(*fields):
    with open("/proc/self/status") as f:
        found = {line.split(":")[0]: int(line.split()[1]) for line in f if line.split(":")[0] in fields}
    return [found[f] for f in fields]


def reset_peak_rss():
    try:
        with open("/proc/self/clear_refs", "w") as f:
            f.write("5")
    except OSError:
        pass


def disk_bytes(path):
    total = 0
    for folder, _, names in os.walk(path):
        for name in names:
            with contextlib.suppress(OSError):
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
    return total


def busy_seconds():
    """CPU seconds burnt by everything on the machine since boot (steal included)."""
    with open("/proc/stat") as f:
        v = [int(x) for x in f.readline().split()[1:9]]
    return (sum(v) - v[3] - v[4]) / os.sysconf("SC_CLK_TCK")


def own_seconds():
    u = resource.getrusage(resource.RUSAGE_SELF)
    return u.ru_utime + u.ru_stime


def wait_for_idle(limit=300, share=0.2):
    """Wait until the machine burns less than `share` of a core; returns the share at the end."""
    end = time.time() + limit
    while True:
        busy, t = busy_seconds(), time.perf_counter()
        time.sleep(0.5)
        now = (busy_seconds() - busy) / (time.perf_counter() - t)
        if now < share or time.time() > end:
            return now


def disk_sync_rate(tmp, count=300):
    """fdatasync of a 128-byte append: what the disk itself gives."""
    fd, name = tempfile.mkstemp(dir=tmp)
    try:
        t = time.perf_counter()
        for _ in range(count):
            os.write(fd, b"x" * 128)
            os.fdatasync(fd)
        return count / (time.perf_counter() - t)
    finally:
        os.close(fd)
        os.remove(name)


class Phase:
    """What one child process measures; collects results and the machine's state around them."""

    def __init__(self, engine, path, args):
        self.engine, self.path, self.args = engine, path, args
        self.results, self.info = {}, {}
        self.is_running = False

    def n(self, count, least=200):
        return max(least, int(count * self.args.scale))

    def start(self):
        """Call when all input data is made, before the engine is opened."""
        gc.collect()
        gc.freeze()
        reset_peak_rss()
        self.base_rss, self.base_anon = status_kb("VmRSS", "RssAnon")
        self.t0, self.busy0, self.own0 = time.perf_counter(), busy_seconds(), own_seconds()
        self.is_running = True

    def record(self, name, done, seconds):
        self.results[name] = done / seconds if seconds else 0.0

    def stop(self):
        """Notes memory and the load of others; at the end of a phase, unless it has called this itself."""
        if not self.is_running:
            return
        self.is_running = False
        hwm, anon = status_kb("VmHWM", "RssAnon")
        wall = time.perf_counter() - self.t0
        foreign = (busy_seconds() - self.busy0) - (own_seconds() - self.own0)
        self.info.update(
            peak_rss_mb=(hwm - self.base_rss) / 1024,
            anon_mb=(anon - self.base_anon) / 1024,
            foreign_cpu=foreign / wall,
            wall=wall,
        )


def spawn(engine, phase, path, *more):
    """This script again, with the same options, for one phase of one engine."""
    return subprocess.Popen(
        [*this_script(), *sys.argv[1:], "--engines", engine, "--child", phase, "--path", path, *more],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def run_phase(engine, phase, path, *more):
    process = spawn(engine, phase, path, *more)
    out, err = process.communicate(timeout=3000)
    if process.returncode or not out.strip():
        return {"error": (err.strip().splitlines() or ["died"])[-1][:300]}
    return json.loads(out.strip().splitlines()[-1])


def least_disturbed(args, run, engine, phase, label):
    """Runs a phase up to three times, until other programs were quiet meanwhile."""
    tries = []
    while len(tries) < 3:
        idle = wait_for_idle(args.wait)
        with tempfile.TemporaryDirectory(prefix="peers-", dir=args.tmp, ignore_cleanup_errors=True) as where:
            out = {"results": {}, "info": {}} | run(engine, phase, os.path.join(where, "db"))
        foreign, wall = out["info"].get("foreign_cpu", 0), out["info"].pop("wall", 0)
        tries.append((foreign, out))
        print(
            f"{label} {phase:10} {engine:16} before {idle:.2f} foreign {foreign:.2f} {out.get('error', '')}",
            file=sys.stderr,
            flush=True,
        )
        if foreign <= args.max_foreign or wall < 2:  # short phases: the kernel's clock ticks are too coarse
            break
    return min(tries, key=lambda one: one[0])[1]


def human(x):
    if x >= 1e6:
        return f"{x / 1e6:.2f}M"
    if x >= 1e4:
        return f"{x / 1e3:.0f}k"
    if x >= 1e3:
        return f"{x / 1e3:.2f}k"
    return f"{x:.0f}" if x >= 10 else f"{x:.2f}"


def table(title, names, engines, data, fmt, has_ratio=False):
    """The ratio is PhantomDB's median divided by the highest of the others."""
    columns = [title, *engines, *["ratio"] * has_ratio]
    lines = [f"| {' | '.join(columns)} |", "|---" * len(columns) + "|"]
    for name in names:
        cells, medians = [], {}
        for e in engines:
            v = data[e].get(name)
            if not v:
                cells.append("-")
                continue
            m = medians[e] = statistics.median(v)
            cells.append(fmt(m) + (f" ±{(max(v) - min(v)) / 2 / m * 100:.0f}%" if len(v) > 1 and m else ""))
        if has_ratio:
            ours = medians.pop("phantomdb", None)
            cells.append(f"{ours / max(medians.values()):.2f}" if ours and medians else "-")
        lines.append(f"| {name} | " + " | ".join(cells) + " |")
    return "\n".join(lines)


def compare(args, run, order):
    """Runs the engines in turns and prints the medians. data[engine][name] has a value for each run; names that begin
    with # are no rates."""
    engines, data, versions, failed = args.engines.split(","), {}, {}, set()
    if args.json and os.path.exists(args.json):
        with open(args.json) as f:
            saved = json.load(f)
        data, versions = saved["data"], saved["versions"]
    for number in range(1, args.runs + 1):
        for phase in args.phases.split(","):
            for engine in engines:
                out = least_disturbed(args, run, engine, phase, f"run {number}")
                if "error" in out:
                    failed.add(engine)
                if out.get("version"):
                    versions[engine] = out["version"]
                info = {
                    f"#{phase}.{name}" if name in ("peak_rss_mb", "anon_mb", "foreign_cpu") else f"#{name}": value
                    for name, value in out["info"].items()
                }
                values = data.setdefault(engine, {})
                for name, value in (out["results"] | info).items():
                    values.setdefault(name, []).append(value)
        data.setdefault("disk", {}).setdefault("fdatasync", []).append(disk_sync_rate(args.tmp))
        if args.json:
            with open(args.json, "w") as f:
                json.dump({"data": data, "versions": versions}, f, indent=0)
    for e in engines:
        print(f"- {e}: {versions.get(e, '?')}; {ENGINES[e].settings}")
    print(f"- disk: {statistics.median(data['disk']['fdatasync']):.0f} fdatasync/s\n")
    measured = dict.fromkeys(name for e in engines for name in data[e])
    names = [name for name in dict.fromkeys([*order, *measured]) if name in measured]
    print(
        table("per second", [name for name in names if name[0] != "#"], engines, data, human, has_ratio=True),
        end="\n\n",
    )
    print(table("other", sorted(name for name in names if name[0] == "#"), engines, data, lambda x: f"{x:.1f}"))
    if failed:
        sys.exit(f"failed: {', '.join(sorted(failed))}")


def options(doc, phases, budget, tiny=""):
    """The options that all scripts have."""
    ap = Parser(doc, tiny=f"--runs 1 --scale 0.002 --wait 0 --max-foreign inf {tiny}")
    ap.add_argument("--engines", default=",".join(ENGINES))
    ap.add_argument("--phases", default=",".join(phases))
    ap.add_argument("--runs", type=int, default=3)
    ap.add_argument("--scale", type=float, default=1.0, help="factor on all counts")
    ap.add_argument("--budget", type=float, default=budget, help="seconds at most per workload")
    ap.add_argument(
        "--max-foreign",
        type=float,
        default=0.3,
        help="repeat a phase if others used more of a core than this meanwhile",
    )
    ap.add_argument(
        "--wait", type=float, default=300, help="seconds at most to wait for an idle machine before each phase"
    )
    ap.add_argument("--tmp", help="folder for the databases (default: the system's)")
    ap.add_argument("--json", help="write all single results here; merged with what is there")
    ap.add_argument("--list", action="store_true", help="show the engines and their settings")
    ap.add_argument("--child", help=argparse.SUPPRESS)
    ap.add_argument("--path", help=argparse.SUPPRESS)
    return ap


def main(parser, phases, run=run_phase, order=()):
    """`run` stands in for run_phase; the rates that `order` names come first."""
    args = parser.parse_args()
    if args.child:
        p = Phase(ENGINES[args.engines](), args.path, args)
        phases[args.child](p)
        p.stop()
        print(json.dumps({"results": p.results, "info": p.info, "version": p.engine.version()}), flush=True)
        os._exit(0)  # closing is not measured
    if args.list:
        for name, cls in ENGINES.items():
            print(f"{name:18} {cls.settings}")
    else:
        compare(args, run, order)
