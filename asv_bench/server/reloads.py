"""From saving a file to the new answer under `phantomdb dev`, in the project of `phantomdb new`: after a change of a
function, and after an edit of the newest migration. Each answer is that of a mutation.

python -m asv_bench.server.reloads [--runs 9]
"""

from __future__ import annotations

import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import httpx

from asv_bench.support.options import Parser

COMMAND = [sys.executable, "-m", "phantomdb"]
FUNCTION = """
@app.mutation
def mark(context: Context) -> int:
    return context.sql("INSERT INTO mark DEFAULT VALUES RETURNING number").scalar() + {}
"""
TABLE = "CREATE TABLE mark (id serial PRIMARY KEY, number integer DEFAULT {})"
PAUSE_S = 0.01


def until_answer(client: httpx.Client, url: str, wanted: int) -> None:
    while True:
        try:
            if client.post(url, json={"query": "mutation { mark }"}, timeout=60).json().get("data") == {"mark": wanted}:
                return
        except httpx.TransportError:  # the process has ended before it read the request
            pass
        time.sleep(PAUSE_S)


def main() -> None:
    arguments = Parser(__doc__, tiny="--runs 1")
    arguments.add_argument("--runs", type=int, default=9)
    runs = arguments.parse_args().runs
    with tempfile.TemporaryDirectory() as top:
        subprocess.run([*COMMAND, "new", folder := Path(top, "shop")], check=True, capture_output=True)
        edits = {
            "a function": (folder / "shop.py", (folder / "shop.py").read_text() + FUNCTION),
            "the newest migration": (folder / "migrations/0002_mark.sql", TABLE),
        }
        for file, text in edits.values():
            file.write_text(text.replace("{}", "0"))
        line = [*COMMAND, "dev", "shop:app", "--port", "0"]
        with subprocess.Popen(line, cwd=folder, stdout=subprocess.PIPE, text=True) as dev, httpx.Client() as client:
            try:
                url = next(line.split()[-1] for line in dev.stdout if "is served at" in line) + "/graphql"
                threading.Thread(target=dev.stdout.read, daemon=True).start()
                for count, (name, (file, text)) in enumerate(edits.items()):
                    times = []
                    for number in range(1, runs + 1):
                        time.sleep(1)  # a person's pause, in which the schema is written
                        began_s = time.perf_counter()
                        file.write_text(text.replace("{}", str(number)))
                        until_answer(client, url, count * runs + number)
                        times.append(time.perf_counter() - began_s)
                    print(f"{name}: median {statistics.median(times):.2f} s, longest {max(times):.2f} s")
            finally:
                dev.terminate()
                dev.wait()


if __name__ == "__main__":
    main()
