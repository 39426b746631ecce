"""Writes the stubs of phantomdb/plugin, for type checkers: `python docs/make_plugin.py`."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

FOLDER = Path(__file__).resolve().parent.parent / "phantomdb" / "plugin"
TOPICS = sorted(path.stem for path in FOLDER.glob("[a-z]*.py"))


def _listed(start: str, items: list[str], brackets: str) -> str:
    """Return the items one to a line, as `ruff format` leaves them."""
    lines = "".join(f"    {item},\n" for item in items)
    return f"{start}{brackets[0]}\n{lines}{brackets[1]}\n"


def stub(topic: str) -> str:
    module = import_module(f"phantomdb.plugin.{topic}")
    by_origin: dict[str, list[str]] = {}
    for name, (origin, original) in module._ORIGINS.items():
        by_origin.setdefault(origin, []).append(name if name == original else f"{original} as {name}")
    text = f'# Made by docs/make_plugin.py.\n"""{module.__doc__}"""\n\n'
    for origin, names in by_origin.items():
        line = f"from {origin} import {', '.join(names)}"
        text += f"{line}\n" if len(line) <= 120 else _listed(f"from {origin} import ", names, "()")
    return text + "\n" + _listed("__all__ = ", [f'"{name}"' for name in sorted(module.__all__, key=_order)], "[]")


def _order(name: str) -> tuple[int, str]:
    """Constants, classes, functions."""
    return 0 if name.isupper() else 1 if name[0].isupper() else 2, name


if __name__ == "__main__":
    for each in TOPICS:
        (FOLDER / f"{each}.pyi").write_text(stub(each), "utf-8")
