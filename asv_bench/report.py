"""Measures the tables of docs/reference/benchmarks.md. All take about twelve minutes on two idle cores.

    python -m asv_bench.report [--write] [SCRIPT ...]

--write puts them into the page, each with its commit and machine, and draws its chart again. If a script
fails, its table stays as it was, the others go on, and the exit status is 1.
"""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
import time
from pathlib import Path

from asv_bench.benchmarks.headlines import ARGUMENTS, output_of, tables
from asv_bench.peers.harness import wait_for_idle
from asv_bench.support.options import Parser
from asv_bench.support.page import CHART, PAGE, ROOT, chart, with_block

IDLE_SHARE = 0.2  # of a core
ROWS = {  # the first cells of the rows that the page shows, where it does not show all
    "peers.documents": "insert_many|insert_one|find_id|find_indexed|find_scan|group_by|update_set|delete_one",
    "peers.kv": "fill_random|get_hit|scan_fwd|ycsb_[ace]",
    "peers.search": "build|nearest|filter_10?|insert|recall_nearest",
}


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


def commit() -> str | None:
    """The present commit, or None if code differs from it."""
    changed = git("status", "--porcelain", "--", ".", ":!docs", ":!tests", ":!*.md")
    return None if changed else git("rev-parse", "--short=8", "HEAD")


def machine() -> str:
    names = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    name = re.sub(r"\((R|TM)\)| Processor| CPU", "", names[0]) if names else platform.machine()
    return f"{len(os.sched_getaffinity(0))} cores of {name}, Python {platform.python_version()}"


def block(script: str, output: str, origin: str) -> str:
    """A script's command and tables, as the page shows them."""
    parts = [f"`python -m asv_bench.{script} {ARGUMENTS[script]}`\n{origin}"]
    for header, rule, *lines in tables(output):
        if rows := [line for line in lines if re.match(rf"\| ({ROWS.get(script, '.*')}) \|", line)]:
            parts.append("\n".join([header, rule, *rows]))
    if len(parts) == 1:
        raise LookupError(f"{script} has printed no table:\n{output}")
    return "\n\n".join(parts)


def main() -> None:
    parser = Parser(__doc__, tiny="")
    parser.add_argument("scripts", nargs="*", metavar="SCRIPT", help=f"by default all: {', '.join(ARGUMENTS)}")
    parser.add_argument("--write", action="store_true")
    options = parser.parse_args()
    if unknown := set(options.scripts) - set(ARGUMENTS):
        parser.error(f"the page has no table of {', '.join(sorted(unknown))}")
    measured = commit()
    if options.write and (options.tiny or measured is None):
        parser.error("--write takes only full runs of committed code")
    if options.write and wait_for_idle(30, IDLE_SHARE) >= IDLE_SHARE:
        parser.error("--write needs an idle machine: stop other work first")
    origin = f"at `{measured}`, on {machine()}:" if measured else f"with uncommitted changes, on {machine()}:"
    failed = []
    for script in options.scripts or ARGUMENTS:
        began = time.monotonic()
        try:
            text = block(script, output_of(script, *["--tiny"] * options.tiny), origin)
        except subprocess.CalledProcessError as error:
            print(error.output, error, file=sys.stderr)
            failed.append(script)
            continue
        print(f"{text}\n\n({time.monotonic() - began:.0f} s)\n", flush=True)
        page = with_block(PAGE.read_text("utf-8"), script, text)
        drawn = chart(page)
        if options.write:
            if commit() != measured:
                sys.exit(f"the clone has changed during {script}, whose table is not written")
            PAGE.write_text(page, "utf-8")
            CHART.write_text(drawn, "utf-8")
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
