"""Draws docs/reference/peers.svg from the figures in docs/reference/benchmarks.md: `python docs/make_chart.py`."""

from __future__ import annotations

import re
from pathlib import Path

DOCS = Path(__file__).parent
# The label and the peer; then the heading, first cell and column of the figure in benchmarks.md.
PROGRAMS, TPC_H, CLICKBENCH = "Other people's programs", "SQL: TPC-H", "SQL: ClickBench"
BARS = [
    ("Synapse, the best of 27", "PostgreSQL", PROGRAMS, "Synapse", "ratio"),
    ("Django's day", "PostgreSQL", PROGRAMS, "Django", "ratio"),
    ("pg-boss, the worst of 27", "PostgreSQL", PROGRAMS, "pg-boss", "ratio"),
    ("pgbench, reads, 8 clients", "PostgreSQL", "PostgreSQL's protocol", "`-S` | prepared | 8", "ratio"),
    ("pgbench, TPC-B, 8 clients", "PostgreSQL", "PostgreSQL's protocol", "TPC-B | prepared | 8", "ratio"),
    ("a list by GraphQL over HTTP", "PostGraphile", "GraphQL", "median of the runs' ratios", "answers a second"),
    ("TPC-C's mix, no sync", "SQLite", "Applications", "TPC-C: the mix", "ratio"),
    ("a process that writes one row", "SQLite", "Everyday statements", "start, open, INSERT, end", "ratio"),
    ("TPC-H, scale 1, repeated", "DuckDB", TPC_H, "scale 1, sum of 22 queries", "ratio"),
    ("ClickBench, 500,000 rows", "DuckDB", CLICKBENCH, "sum of 43 queries", "ratio"),
    ("YCSB A, no sync", "LevelDB", "PhantomDB beside its peers", "YCSB A", "ratio"),
    ("put into 3 nodes, 64 clients", "etcd", "Clusters", "put of 256 B | 64", "ratio"),
]
OF_TIMES = {PROGRAMS, TPC_H, CLICKBENCH}  # their ratios compare times, the others rates
WIDTH, LEFT, TOP, ROW, BARS_WIDTH = 740, 330, 44, 26, 360


def figure(page: str, heading: str, row: str, column: str) -> float:
    section = re.split(r"\n#+ ", page.partition(f"# {heading}\n")[2])[0]
    for table in re.findall(r"(?:^\|.*\n)+", section, re.MULTILINE):
        header, *lines = table.splitlines()
        names = [name.strip() for name in header.split("|")]
        for line in lines:
            if column in names and line.startswith(f"| {row} |"):
                return float(line.split("|")[names.index(column)].split()[0].strip("*"))
    raise LookupError(f"benchmarks.md has no {column!r} of {row!r} under {heading!r}")


def chart() -> str:
    page = (DOCS / "reference" / "benchmarks.md").read_text("utf-8")
    speeds = [figure(page, *place) ** (-1 if place[0] in OF_TIMES else 1) for _, _, *place in BARS]
    unit, bottom = BARS_WIDTH / max(speeds), TOP + ROW * len(BARS)
    parts = [
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 30}" '
            f'viewBox="0 0 {WIDTH} {bottom + 30}" font-family="sans-serif" font-size="13" fill="#222">'
        ),
        '<rect width="100%" height="100%" rx="6" fill="#fff"/>',
        (
            '<text x="16" y="26" font-size="15" font-weight="bold">PhantomDB\'s speed, as a multiple of the '
            "peer's</text>"
        ),
        f'<path d="M{LEFT + unit:.0f} {TOP - 4}V{bottom + 4}" stroke="#bbb"/>',
        f'<text x="{LEFT + unit:.0f}" y="{bottom + 18}" text-anchor="middle" fill="#666">as fast</text>',
    ]
    for number, ((label, peer, *_), speed) in enumerate(zip(BARS, speeds, strict=True)):
        y, colour = TOP + ROW * number, "#3f51b5" if speed >= 1 else "#d9822b"
        parts += [
            f'<text x="16" y="{y + 14}">{label}</text>',
            f'<text x="{LEFT - 10}" y="{y + 14}" text-anchor="end" fill="#666">{peer}</text>',
            f'<rect x="{LEFT}" y="{y}" width="{speed * unit:.0f}" height="18" fill="{colour}"/>',
            (
                f'<text x="{LEFT + speed * unit + 6:.0f}" y="{y + 14}" stroke="#fff" stroke-width="4" '
                f'paint-order="stroke">{speed:.{1 if speed >= 1 else 2}f}</text>'
            ),
        ]
    return "\n".join([*parts, "</svg>\n"])


if __name__ == "__main__":
    (DOCS / "reference" / "peers.svg").write_text(chart(), "utf-8")
