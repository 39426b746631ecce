"""The scripts of asv_bench still run, and their page and chart agree. No test looks at a time."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import installing
from tests.support.needs import need
from tests.support.paths import ROOT, environment

with pytest.MonkeyPatch.context() as patch:
    patch.syspath_prepend(ROOT)  # asv_bench is not installed
    from asv_bench.benchmarks.headlines import ARGUMENTS, HEADLINES
    from asv_bench.report import block
    from asv_bench.support.page import CHART, PAGE, chart, with_block

BENCH = ROOT / "asv_bench"
SCRIPTS = sorted(
    ".".join(path.relative_to(BENCH).with_suffix("").parts)
    for pattern in ("*.py", "[!.]*/**/*.py")
    for path in BENCH.glob(pattern)
    if 'if __name__ == "__main__":' in path.read_text("utf-8")
)
OTHER_MODES = [
    "clusters.groups --grow",
    "clusters.large transaction",
    "clusters.migrations app",
    "clusters.migrations sharding",
    "clusters.scaling --elastic",
    "peers.kv_turns big",
    "peers.kv_writes overwrite",
    "peers.kv_writes sync",
    "peers.search text",
]
NEEDS = {  # by the beginning of a command
    "postgresql": (
        "postgresql.",
        "graphql.backend",
        "graphql.over_http",
        "graphql.policies",
        "graphql.tracker",
        "server.doors",
        "server.workers",
        "clusters.workers",
        "report",
    ),
    "node": ("graphql.over_http", "graphql.policies", "graphql.tracker", "report"),
    "etcd": ("clusters.etcd", "report"),
    "namespaces": ("clusters.migrations",),  # for ss
    "git": ("report",),
    "valgrind": ("embedded.instructions",),
    "dictionary": ("peers.embeddings", "peers.search text"),
}
HANGS_AFTER_S = 900


def run(*command: str | Path, packages: Path | str = "", **variables: str) -> str:
    """The output of a module. Servers that it leaves behind are killed."""
    with subprocess.Popen(
        [sys.executable, "-m", *command],
        cwd=installing.BUILD,  # in ROOT, its phantomdb would hide a checked build
        env=environment(packages) | variables,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as process:
        try:
            output = process.communicate(timeout=HANGS_AFTER_S)[0]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    print(output)
    assert process.returncode == 0
    return output


def like_clickbench(folder: Path) -> Path:
    """A table and a query of our own, where ClickBench has its files."""
    (folder / "postgresql").mkdir()
    (folder / "postgresql/create.sql").write_text("CREATE TABLE hits (UserID bigint, URL text, EventTime timestamp)")
    (folder / "postgresql/queries.sql").write_text("SELECT URL, max(UserID) FROM hits GROUP BY URL LIMIT 3;")
    return folder


def install_onnx(folder: Path) -> None:
    run("pip", "install", "-q", "--no-compile", "--target", folder, "onnxruntime", "tokenizers<0.23", "huggingface_hub")


@pytest.mark.long(split=True)
@pytest.mark.needs("installation")
@pytest.mark.parametrize("command", SCRIPTS + OTHER_MODES)
def test_a_script_runs_tiny(command: str, tmp_path: Path) -> None:
    need(*(name for name, commands in NEEDS.items() if command.startswith(commands)))
    words = f"asv_bench.{command} --tiny".split()
    if command == "peers.embeddings":
        run(*words, tmp_path / "made.npy", packages=installing.installed(installing.BUILD / "onnx", install_onnx))
        assert (tmp_path / "made.npy").exists()
    else:
        output = run(*words, *([like_clickbench(tmp_path)] if command == "analytics.clickbench" else []))
        assert any(map(str.isdigit, output)) and "phantomdb: missing" not in output


@pytest.mark.long
@pytest.mark.needs("installation", "git")
def test_asv_runs_its_single_calls_and_a_headline(tmp_path: Path) -> None:
    settings = json.loads((BENCH / "asv.conf.json").read_text())
    config = tmp_path / "asv.conf.json"
    config.write_text(json.dumps(settings | {"repo": str(ROOT), "benchmark_dir": str(BENCH / "benchmarks")}))
    run("asv", "machine", "--yes", "--config", config, HOME=str(tmp_path))
    options = "--quick", "--python=same", "--show-stderr", "--bench=^(?!headlines)|TPC-C"
    output = run("asv", "run", "--config", config, *options, HOME=str(tmp_path))
    assert "TPC-C" in output and "failed" not in output


def test_the_page_is_short_and_names_every_script() -> None:
    page = PAGE.read_text("utf-8")
    assert set(ARGUMENTS) < set(SCRIPTS) and len(page.split()) <= 3000
    for script in set(SCRIPTS) - {"report"}:
        assert (f"<!-- {script} -->" if script in ARGUMENTS else f"`{script.partition('.')[2]}`") in page


def test_the_chart_has_the_figures_of_the_page() -> None:
    assert CHART.read_text("utf-8") == chart(PAGE.read_text("utf-8")), "`make bench BENCH_ARGS=--write` writes both"


def test_a_new_table_replaces_the_old_one_with_its_origin_and_reaches_the_chart() -> None:
    output = "- settings\n| | ratio |\n|---|---|\n| ycsb_a | 77.7 |\n| not shown | 1 |\n"
    page = with_block(PAGE.read_text("utf-8"), "peers.kv", block("peers.kv", output, "at `abc`:"))
    assert "at `abc`:\n\n| | ratio |" in page and page.count("| ycsb_a |") == 1 and "not shown" not in page
    assert ">77.7<" in chart(page)
    assert HEADLINES["TPC-H, scale 1, repeated"].speed("| | ratio |\n| sum of 22 queries | 4 |\n") == 0.25
