"""Searches PhantomDB's manual by words and by meaning together.

    pip install sentence-transformers
    python docs/examples/search_manual.py "give each worker a different task"

A model turns each passage into a vector. It runs in this program: the database stores the vectors, and calls no model.
The first run downloads the model (90 MB) and embeds all passages, which takes a minute or two. Later runs embed only
those that have changed.
"""

from __future__ import annotations

import argparse
import hashlib
import re
import textwrap
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from rich.console import Console
from rich.padding import Padding
from rich.progress import track
from rich.text import Text

import phantomdb

MANUAL = Path(__file__).resolve().parents[1]
MODEL = "sentence-transformers/all-MiniLM-L6-v2"
PASSAGE_CHARACTERS = 800  # about as much as the model reads
BATCH_PASSAGES = 32
QUESTIONS = ["give each worker a different task", "open a spreadsheet as a table", "SKIP LOCKED"]

SCHEMA = """
CREATE EXTENSION IF NOT EXISTS vector;
CREATE TABLE IF NOT EXISTS passage (id text PRIMARY KEY, page text, heading text, body text, embedding vector(384));
CREATE INDEX IF NOT EXISTS by_words ON passage USING bm25 (body) WITH (text_config = 'english');
CREATE INDEX IF NOT EXISTS by_meaning ON passage USING hnsw (embedding vector_cosine_ops);
"""
SEARCH = """query ($words: String!, $meaning: [Float!]!) {
  passage(search: {body: $words}, near: {embedding: $meaning}, limit: 3) { page heading body _score }
}"""

Embed = Callable[[list[str]], Sequence[list[float]]]  # a vector for each text
console = Console(highlight=False, markup=False)


def load_model() -> Embed:
    with console.status(f"Loading {MODEL}"):
        try:
            from sentence_transformers import SentenceTransformer
        except ImportError:
            raise SystemExit("This example needs a model: pip install sentence-transformers") from None
        model = SentenceTransformer(MODEL)
    return lambda texts: model.encode(texts).tolist()


def passages(manual: Path) -> Iterator[tuple[str, str, str]]:
    """(page, heading, text) for each paragraph outside of code. A long one is divided."""
    for page in sorted(manual.rglob("*.md")):
        heading = ""
        for paragraph in re.sub(r"(?ms)^```.*?^```", "", page.read_text("utf-8")).split("\n\n"):
            text = " ".join(re.sub(r"\[([^]]*)\]\([^)]*\)|\*\*|(?:\|-+)+\|", r"\1", paragraph).split())
            if text.startswith("#"):
                heading = text.lstrip("# ")
            elif not paragraph.startswith("    "):
                yield from ((page.name, heading, part) for part in textwrap.wrap(text, PASSAGE_CHARACTERS))


def update(db: phantomdb.Database, manual: Path, embed: Embed) -> None:
    """Makes the table agree with the manual. Both indexes follow in the same transactions."""
    db.sql(SCHEMA)
    wanted = {hashlib.sha256(repr(passage).encode()).hexdigest()[:16]: passage for passage in passages(manual)}
    stored = {key for (key,) in db.sql("SELECT id FROM passage")}
    db.sql("DELETE FROM passage WHERE id = ANY (?)", [list(stored - wanted.keys())])
    new = sorted(wanted.keys() - stored, key=lambda key: len(wanted[key][2]))  # the model pads a batch to its longest
    for start in track(range(0, len(new), BATCH_PASSAGES), "Embedding", console=console, transient=True):
        batch = [(key, *wanted[key]) for key in new[start : start + BATCH_PASSAGES]]
        vectors = embed([f"{heading}: {body}" for _, _, heading, body in batch])
        with db.transaction() as txn:
            for row, vector in zip(batch, vectors, strict=True):
                txn.sql("INSERT INTO passage VALUES (?, ?, ?, ?, ?)", [*row, vector])
    console.print(f"{len(wanted):,} passages, {len(new):,} of them new", style="dim")


def answer(db: phantomdb.Database, question: str, embed: Embed) -> None:
    """Prints the best passages. Few have all words of a question, so any of them will do."""
    words = " or ".join(re.findall(r"\w+", question))
    result = db.graphql(SEARCH, {"words": words, "meaning": embed([question])[0]})
    if result.errors:
        raise SystemExit(result.errors[0]["message"])
    console.print(f"\n{question}", style="bold")
    for hit in result.data["passage"]:
        console.print(Text.assemble((f"  {hit['_score']:.4f}  ", "dim"), (hit["page"], "cyan"), f": {hit['heading']}"))
        console.print(Padding.indent(textwrap.shorten(hit["body"], 200, placeholder=" …"), 10))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("questions", nargs="*", default=QUESTIONS, metavar="QUESTION", help="each in quotes")
    parser.add_argument("--database", default="build/manual", metavar="DIR", help="default: %(default)s")
    parser.add_argument("--pages", default=MANUAL, type=Path, metavar="DIR", help="another folder of Markdown files")
    options = parser.parse_args()
    embed = load_model()
    with phantomdb.open(options.database) as db:
        update(db, options.pages, embed)
        for question in options.questions:
            answer(db, question, embed)
    console.print(f"\nTo search in the console: phantomdb serve {options.database}", style="dim")


if __name__ == "__main__":
    main()
