"""The measured blocks of docs/reference/benchmarks.md, and the chart that is drawn from them."""

from __future__ import annotations

import re
from pathlib import Path

from asv_bench.benchmarks.headlines import HEADLINES, Headline

ROOT = Path(__file__).resolve().parents[2]
PAGE, CHART = (ROOT / "docs" / "reference" / name for name in ("benchmarks.md", "peers.svg"))
BARS = {  # no script can measure the first two again
    "5 applications, median": Headline("PostgreSQL", "untuned", "median", compares_times=True),
    "5 applications, worst": Headline("PostgreSQL", "untuned", "worst", compares_times=True),
    **HEADLINES,
}
WIDTH, LEFT, TOP, ROW, BARS_WIDTH = 740, 330, 44, 26, 360


def _around(page: str, script: str) -> tuple[str, str, str]:
    """The text before a script's block, the block, and the text after it."""
    before, block, after = re.split(f"<!-- /?{re.escape(script)} -->", page)
    return before, block, after


def with_block(page: str, script: str, block: str) -> str:
    before, _, after = _around(page, script)
    return f"{before}<!-- {script} -->\n{block}\n\n<!-- /{script} -->{after}"


def chart(page: str) -> str:
    bars = [(label, bar.peer, bar.speed(_around(page, bar.script)[1])) for label, bar in BARS.items()]
    unit, bottom = BARS_WIDTH / max(speed for *_, speed in bars), TOP + ROW * len(bars)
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
    for number, (label, peer, speed) in enumerate(bars):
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
