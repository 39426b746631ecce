"""Draws docs/reference/peers.svg from the figures in docs/reference/benchmarks.md: `python docs/make_chart.py`."""

from __future__ import annotations

import re
from pathlib import Path

DOCS = Path(__file__).parent
# The label and the peer; then the heading, first cell and column of the figure in benchmarks.md.
BARS = [
    ("put of a key, no sync", "LMDB", "PhantomDB beside its peers", "fill_random", "ratio"),
    ("get of a key", "LMDB", "PhantomDB beside its peers", "get_hit", "ratio"),
    ("SELECT by key", "SQLite", "Everyday statements", "SELECT by key", "ratio"),
    ("INSERT of a row, no sync", "SQLite", "Everyday statements", "INSERT of a row", "ratio"),
    ("INSERT of a row, synced", "SQLite", "Synced", "insert", "ratio to SQLite"),
    ("TPC-C's mix, no sync", "SQLite", "Applications", "TPC-C: the mix", "ratio"),
    ("UPDATE of all rows", "SQLite", "Everyday statements", "UPDATE of all rows, rows", "ratio"),
    ("TPC-H, scale 1, repeated", "DuckDB", "SQL: TPC-H", "scale 1, sum of 22 queries", "ratio"),
    ("pgbench, reads, 8 clients", "PostgreSQL", "PostgreSQL's protocol", "`-S` | prepared | 8", "ratio"),
    ("pgbench, TPC-B, 8 clients", "PostgreSQL", "PostgreSQL's protocol", "TPC-B | prepared | 8", "ratio"),
    ("put into 3 nodes, 64 clients", "etcd", "Clusters", "put of 256 B | 64", "ratio"),
]
OF_TIMES = "SQL: TPC-H"  # its ratios compare times, the others rates
WIDTH, LEFT, TOP, ROW, BARS_WIDTH = 720, 310, 44, 26, 360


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
    speeds = [figure(page, *place) ** (-1 if place[0] == OF_TIMES else 1) for _, _, *place in BARS]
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
                f'paint-order="stroke">{speed:#.2g}</text>'
            ),
        ]
    return "\n".join([*parts, "</svg>\n"])


if __name__ == "__main__":
    (DOCS / "reference" / "peers.svg").write_text(chart(), "utf-8")
