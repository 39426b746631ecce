"""What the benchmarks beside peers share: clocks, memory, the load of the machine, tables of results."""
import contextlib
import json
import os
import resource
import statistics
import sys
import time


def in_slices(items, body, budget, parts=20):
    """body(slice) over items, stopping after budget seconds; returns (done, seconds)."""
    step = max(1, (len(items) + parts - 1) // parts)
    slices = [items[i:i + step] for i in range(0, len(items), step)]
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
        found = {line.split(":")[0]: int(line.split()[1]) for line in f
                 if line.split(":")[0] in fields}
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


def human(x):
    if x >= 1e6:
        return f"{x / 1e6:.2f}M"
    if x >= 1e4:
        return f"{x / 1e3:.0f}k"
    if x >= 1e3:
        return f"{x / 1e3:.2f}k"
    return f"{x:.0f}" if x >= 10 else f"{x:.2f}"


def table(title, names, engines, data, fmt):
    lines = [f"| {title} | " + " | ".join(engines) + " |", "|---" * (len(engines) + 1) + "|"]
    for name in names:
        cells = []
        for e in engines:
            v = data[e].get(name)
            if not v:
                cells.append("-")
                continue
            m = statistics.median(v)
            cells.append(fmt(m) + (f" ±{(max(v) - min(v)) / 2 / m * 100:.0f}%"
                                   if len(v) > 1 and m else ""))
        lines.append(f"| {name} | " + " | ".join(cells) + " |")
    return "\n".join(lines)


def compare(args, known, run_one):
    """Runs the engines in turns, again if other programs were busy meanwhile, and prints the medians."""
    engines = args.engines.split(",")
    data, info, versions = {}, {}, {}
    for run in range(args.runs):
        for engine in engines:
            tries = []
            while len(tries) < 3:
                idle = wait_for_idle(60)
                tries.append(run_one(args, engine))
                out = tries[-1]
                print(f"run {run + 1} {engine:15} before {idle:.2f} foreign "
                      f"{out.get('foreign', 0):.2f} {out.get('error', '')} "
                      f"{out.get('errors') or ''}", file=sys.stderr, flush=True)
                if out.get("foreign", 0) <= args.max_foreign:
                    break
            out = min(tries, key=lambda o: o.get("foreign", 0))
            d, i = data.setdefault(engine, {}), info.setdefault(engine, {})
            for k, v in out.get("results", {}).items():
                d.setdefault(k, []).append(v)
            for k, v in out.get("info", {}).items():
                i.setdefault(k, []).append(v)
            versions[engine] = out.get("version", "?")
    for e in engines:
        print(f"- {e}: {versions[e]}; {known[e].settings}")
    print()
    names = list(dict.fromkeys(k for e in engines for k in data[e]))
    print(table("per second", names, engines, data, human), "\n")
    names = sorted({k for e in engines for k in info[e]})
    print(table("other", names, engines, info, lambda x: f"{x:.1f}"))
    if args.json:
        with open(args.json, "w") as f:
            json.dump({"data": data, "info": info, "versions": versions}, f, indent=0)
