"""Run the same text and vector searches against what a Python user would pick, from Python.

    python -m asv_bench.peers.search text    [--engines sqlite_fts5,tantivy,phantomdb] [--rows 100000]
    python -m asv_bench.peers.search vectors [--engines sqlite_vec,faiss,pgvector,phantomdb] [--rows 100000]

Every (engine, run) is a fresh process and a fresh folder; runs are interleaved; a cell is the
median of the runs. Rates are per second of PROCESSOR time, of all threads and of a server's
backend, so a busy machine matters little. Nothing is synced where that can be turned off.

text     entries of a dictionary (apt install dict-gcide), the best ten by rank
  build          rows loaded and indexed
  word, any, all one word; any of three; both of two. Words are as frequent as in the texts
  phrase         two words in a row
  filter         `any`, among a tenth of the rows
  insert         one row in a transaction
  after_write    one such insert, then `any` with a word of its own, which must find it
vectors  384 dimensions in clusters that overlap, the nearest ten by cosine
  build, insert, after_write      as above
  nearest, filter_10, filter_1    among all rows, 10 %, 1 %: at the engine's least effort that
                                  finds 95 % of the true ten; no rate if none does
  recall_default, rows_default    what filter_1 gives when nothing is tuned
Both: first_query_ms after closing and opening, for engines in the process.

Peers: pip install numpy tantivy sqlite-vec pysqlite3-binary usearch faiss-cpu pgvector "psycopg[binary]"
--postgres names the bin folder of a PostgreSQL with pgvector (conda-forge: postgresql pgvector).
An engine that lacks a package or a feature is reported as "missing"; any other error is status 1.
"""

import argparse
import gzip
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from functools import partial

from asv_bench.peers.harness import disk_bytes, human, table
from asv_bench.support.options import Parser, this_script

ENGINES = {"text": {}, "vectors": {}}
DIMENSIONS, TOP, RECALL, BATCH = 384, 10, 0.95, 1000
CORPUS = "/usr/share/dictd/gcide.dict.dz"
# Only PostgreSQL leaves stop words out, so no query has one. Words of under four letters are not asked for either.
STOP_WORDS = set(
    """about above after again against because been before being below between both does doing down during
each from further have having here hers herself himself into itself just more most myself once only other ours ourselves
over same should some such than that their theirs them themselves then there these they this those through under until
very were what when where which while whom will with your yours yourself yourselves""".split()
)


class Missing(Exception):
    """The engine cannot do this here."""


def register(suite, name):
    def wrap(cls):
        cls.name = name
        ENGINES[suite][name] = cls
        return cls

    return wrap


class Engine:
    """A row is (id, kind, text or vector), where kind is 0 to 99. `below` asks for kind < below. A search gives ids.

    open(path, args), also again; build(rows); insert(row); close(); search(mode, words, below) for texts;
    tune(effort) and nearest(vector, below) for vectors."""

    settings = ""
    packages = ()  # whose versions are printed
    efforts = (None,)  # None: the defaults
    is_server = False

    def seconds(self):
        return time.process_time()

    def tune(self, effort):
        pass

    def version(self):
        from importlib.metadata import version

        return ", ".join(f"{name} {version(name)}" for name in self.packages)

    def size(self, path):
        return disk_bytes(path)

    def close(self):
        pass


class Sqlite(Engine):
    def open(self, path, args):
        try:
            import pysqlite3 as sqlite3  # newer, and loads extensions
        except ImportError:
            import sqlite3
        self.number = sqlite3.sqlite_version
        self.db = sqlite3.connect(os.path.join(path, "search.db"), isolation_level=None)
        self.run = self.db.execute
        for pragma in ("journal_mode=WAL", "synchronous=OFF", "cache_size=-524288"):
            self.run("PRAGMA " + pragma).fetchall()

    def load(self, statement, rows):
        self.run("BEGIN")
        self.db.executemany(statement, rows)
        self.run("COMMIT")

    def version(self):
        return f"SQLite {self.number} {super().version()}".strip()

    def close(self):
        self.db.close()


class Postgres(Engine):
    """A server of its own, on a socket in the engine's folder."""

    is_server, server, db = True, None, None

    def open(self, path, args):
        import psycopg

        if not args.postgres:
            raise Missing("--postgres names no folder")
        user, data = None, os.path.join(path, "data")
        if os.geteuid() == 0:  # PostgreSQL does not run as root
            user = "nobody"
            for folder in (os.path.dirname(path), path):
                shutil.chown(folder, user)
        subprocess.run(
            [
                os.path.join(args.postgres, "initdb"),
                "-D",
                data,
                "-U",
                "bench",
                "-A",
                "trust",
                "-E",
                "UTF8",
                "--no-sync",
                "--no-locale",
            ],
            user=user,
            cwd="/",
            check=True,
            capture_output=True,
        )
        options = [
            "listen_addresses=",
            f"unix_socket_directories={path}",
            "fsync=off",
            "shared_buffers=4GB",
            "jit=off",
            "maintenance_work_mem=4GB",  # the graph of a million vectors fits
            "max_parallel_workers=0",
            "max_parallel_maintenance_workers=0",
            "max_parallel_workers_per_gather=0",
            "autovacuum=off",
        ]
        self.server = subprocess.Popen(
            [os.path.join(args.postgres, "postgres"), "-D", data, *(f"--{option}" for option in options)],
            user=user,
            cwd="/",
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        for attempt in range(600):
            try:
                self.db = psycopg.connect(host=path, user="bench", dbname="postgres", autocommit=True)
                break
            except psycopg.OperationalError:
                if attempt == 599 or self.server.poll() is not None:
                    raise
                time.sleep(0.1)
        self.number = "PostgreSQL " + self.sql("SHOW server_version").fetchone()[0]

    def sql(self, text, values=None):
        return self.db.execute(text.replace("?", "%s"), values)

    def load(self, columns, types, rows):
        with self.db.cursor().copy(f"COPY item ({columns}) FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(types)
            for row in rows:
                copy.write_row(row)

    def seconds(self):
        with open(f"/proc/{self.db.info.backend_pid}/stat") as f:
            ticks = f.read().rpartition(")")[2].split()[11:13]
        return time.process_time() + sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")

    def size(self, path):
        return self.sql("SELECT pg_total_relation_size('item')").fetchone()[0]

    def version(self):
        return self.number

    def close(self):
        if self.db:
            self.db.close()
        if self.server:
            self.server.terminate()
            self.server.wait()


class Phantom(Engine):
    settings, packages, db = "durability none", ("phantomdb",), None
    probe = None  # a query that fails while the feature is missing

    def open(self, path, args):
        import phantomdb

        self.db = phantomdb.open(os.path.join(path, "db"), durability="none")
        self.sql = self.db.sql

    def require(self, *statements):
        """Only the codes for an unknown feature, function, type or object mean "missing"."""
        for statement in statements:
            try:
                self.sql(statement)
            except Exception as error:
                if getattr(error, "sqlstate", None) in ("0A000", "42883", "42704"):
                    raise Missing(f"{statement}: {error}") from None
                raise

    def load(self, columns, types, rows):
        from phantomdb import dbapi

        connection = dbapi.connect(self.db, autocommit=True)
        for at in range(0, len(rows), BATCH):
            connection.cursor().executemany(f"INSERT INTO item ({columns}) VALUES (?, ?, ?)", rows[at : at + BATCH])
        connection.close()

    def close(self):
        if self.db:
            self.db.close()


# ------------------------------------------------------------------ text


@register("text", "sqlite_fts5")
class Fts5(Sqlite):
    settings = "porter; external content kept by a trigger; bm25"

    def build(self, rows):
        self.run("CREATE TABLE item (id INTEGER PRIMARY KEY, kind INTEGER, body TEXT)")
        self.run("CREATE VIRTUAL TABLE words USING fts5 (body, content=item, content_rowid=id, tokenize=porter)")
        self.load("INSERT INTO item VALUES (?, ?, ?)", rows)
        self.run("INSERT INTO words (words) VALUES ('rebuild')")
        self.run(
            "CREATE TRIGGER added AFTER INSERT ON item BEGIN "
            "INSERT INTO words (rowid, body) VALUES (new.id, new.body); END"
        )

    def insert(self, row):
        self.run("INSERT INTO item VALUES (?, ?, ?)", row)

    def search(self, mode, words, below):
        query = {"any": " OR ", "all": " AND ", "phrase": " + "}[mode].join(words)
        if below:
            rows = self.run(
                "SELECT id FROM words JOIN item ON id = words.rowid WHERE words MATCH ? AND kind < ? "
                "ORDER BY bm25(words) LIMIT 10",
                (query, below),
            )
        else:
            rows = self.run("SELECT rowid FROM words WHERE words MATCH ? ORDER BY bm25(words) LIMIT 10", (query,))
        return [row[0] for row in rows]


@register("text", "tantivy")
class Tantivy(Engine):
    settings, packages = "en_stem; texts stored; one writer thread; a commit always syncs", ("tantivy",)
    writer = None

    def open(self, path, args):
        import tantivy

        builder = tantivy.SchemaBuilder()
        builder.add_integer_field("id", stored=True, fast=True)
        builder.add_integer_field("kind", indexed=True, fast=True)
        builder.add_text_field("body", stored=True, tokenizer_name="en_stem")
        self.tantivy, self.schema = tantivy, builder.build()
        self.index = tantivy.Index(self.schema, path)
        self.index.config_reader("manual")
        self.searcher = self.index.searcher()

    def build(self, rows):
        self.writer = self.writer or self.index.writer(256_000_000 if len(rows) > 1 else 15_000_000, 1)
        for id_, kind, body in rows:
            self.writer.add_document(self.tantivy.Document(id=id_, kind=kind, body=body))
        self.writer.commit()
        self.index.reload()
        self.searcher = self.index.searcher()

    def insert(self, row):
        self.build([row])

    def search(self, mode, words, below):
        t = self.tantivy
        text = '"' + " ".join(words) + '"' if mode == "phrase" else (" OR " if mode == "any" else " AND ").join(words)
        query = self.index.parse_query(text, ["body"])
        if below:
            few = t.Query.range_query(self.schema, "kind", t.FieldType.Integer, 0, below - 1)
            query = t.Query.boolean_query([(t.Occur.Must, query), (t.Occur.Must, t.Query.const_score_query(few, 0.0))])
        hits = self.searcher.search(query, TOP, count=False).hits
        return self.searcher.fast_field_values("id", [address for _, address in hits])

    def close(self):
        if self.writer:
            self.writer.wait_merging_threads()
        self.writer = None


class TextInSql:
    """PostgreSQL's own words: a stored tsvector, a gin index, ts_rank."""

    def build(self, rows):
        self.sql(
            "CREATE TABLE item (id bigint PRIMARY KEY, kind integer, body text, "
            "words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED)"
        )
        self.load("id, kind, body", ["int8", "int4", "text"], rows)
        self.sql("CREATE INDEX ON item USING gin (words)")
        self.sql("ANALYZE item")

    def insert(self, row):
        self.sql("INSERT INTO item (id, kind, body) VALUES (?, ?, ?)", row)

    def search(self, mode, words, below):
        query = {"any": " | ", "all": " & ", "phrase": " <-> "}[mode].join(words)
        rows = self.sql(
            f"SELECT id FROM item WHERE words @@ to_tsquery('english', ?) {'AND kind < ?' * bool(below)} "
            "ORDER BY ts_rank(words, to_tsquery('english', ?)) DESC LIMIT 10",
            [query, below, query] if below else [query, query],
        )
        return [row[0] for row in rows]


@register("text", "postgres")
class PostgresText(TextInSql, Postgres):
    settings = "stored tsvector, gin, ts_rank; psycopg over a socket"

    def open(self, path, args):
        super().open(path, args)
        self.sql("SET plan_cache_mode = force_custom_plan")  # a generic plan parses the query for each row


@register("text", "phantomdb_gin")
class PhantomGin(TextInSql, Phantom):
    settings = "durability none; the statements of `postgres`"

    def build(self, rows):
        self.require("SELECT to_tsvector('english', 'cups') @@ to_tsquery('english', 'cup')")
        super().build(rows)


@register("text", "phantomdb")
class PhantomText(Phantom):
    settings = "durability none; USING bm25"

    def build(self, rows):
        self.sql("CREATE TABLE item (id bigint PRIMARY KEY, kind integer, body text)")
        self.require("CREATE INDEX probe ON item USING bm25 (body) WITH (text_config = 'english')", "DROP INDEX probe")
        self.load("id, kind, body", None, rows)
        self.sql("CREATE INDEX ON item USING bm25 (body) WITH (text_config = 'english')")

    def insert(self, row):
        self.sql("INSERT INTO item VALUES (?, ?, ?)", row)

    def search(self, mode, words, below):
        query = {"any": " | ", "all": " & ", "phrase": " <-> "}[mode].join(words)
        rows = self.sql(
            "SELECT id FROM item WHERE to_tsvector('english', body) @@ to_tsquery('english', ?) "
            f"{'AND kind < ?' * bool(below)} ORDER BY body <@> ? LIMIT 10",
            [query, below, " ".join(words)] if below else [query, " ".join(words)],
        )
        return [row[0] for row in rows]


def dictionary(path, count):
    """The words of `count` entries, without pronunciations and sources."""
    if not os.path.exists(path):
        raise Missing(f"{path}: apt install dict-gcide, or name it by --corpus")
    with gzip.open(path, "rt", encoding="latin-1") as f:
        entries = re.split(r"\n\n(?=\S)", f.read())
    random.Random(1).shuffle(entries)
    texts = []
    for entry in entries:
        words = re.findall("[A-Za-z]+", re.sub(r"\\[^\\]*\\|\[[^]]*\]", " ", entry))
        if len(words) >= 5:
            texts.append(" ".join(words))
            if len(texts) == count:
                return texts
    raise Missing(f"the dictionary has only {len(texts)} entries")


def text_queries(texts, wanted):
    """Lists of words for each workload. Each list is from one text, so something is found."""
    r, queries = random.Random(2), {"word": [], "any": [], "all": [], "phrase": []}
    while len(queries["word"]) < wanted:
        words = r.choice(texts).lower().split()[:200]
        good = [len(word) > 3 and word not in STOP_WORDS for word in words]
        single = sorted({word for word, is_good in zip(words, good, strict=True) if is_good})
        pairs = [words[at : at + 2] for at in range(len(words) - 1) if good[at] and good[at + 1]]
        if len(single) >= 3 and pairs:
            for name, count in (("word", 1), ("any", 3), ("all", 2)):
                queries[name].append(r.sample(single, count))
            queries["phrase"].append(r.choice(pairs))
    return queries


def measure_text(e, args, out):
    texts = dictionary(args.corpus, args.rows + 4 * args.queries)
    rows = [(i, i * 37 % 100, text) for i, text in enumerate(texts)]
    rows, extra = rows[: args.rows], rows[args.rows :]
    queries = text_queries(texts[: args.rows], args.queries)
    build(e, args, out, rows, lambda: e.search("any", queries["any"][0], None))
    for name, source, mode, below in (
        ("word", "word", "any", None),
        ("any", "any", "any", None),
        ("all", "all", "all", None),
        ("phrase", "phrase", "phrase", None),
        ("filter", "any", "any", 10),
    ):
        found = [e.search(mode, words, below) for words in queries[source]]
        assert all(rows[i][1] < below for ids in found for i in ids) if below else all(found), name
        out["info"]["rows_" + name] = sum(map(len, found)) / len(found)  # about the same for all engines
        out["results"][name] = rate(e, args, partial(e.search, mode, below=below), queries[source], True)

    def write_and_find(job):
        (id_, kind, text), words = job
        own = "zq" + "".join("bcdfghjkmn"[int(digit)] for digit in str(id_)) + "x"
        e.insert((id_, kind, " ".join([own] * 5 + words + text.split()[:20])))
        assert id_ in e.search("any", [own, *words[:2]], None), "a new row is not found"

    out["results"]["after_write"] = rate(e, args, write_and_find, list(zip(extra, queries["any"], strict=False)))
    out["results"]["insert"] = rate(e, args, e.insert, extra[args.queries :])


# ------------------------------------------------------------------ vectors


@register("vectors", "sqlite_vec")
class SqliteVec(Sqlite):
    settings, packages = "vec0; exact, reads all", ("sqlite-vec",)

    def open(self, path, args):
        import sqlite_vec

        super().open(path, args)
        if not hasattr(self.db, "enable_load_extension"):
            raise Missing("this sqlite3 loads no extensions: pip install pysqlite3-binary")
        self.db.enable_load_extension(True)
        sqlite_vec.load(self.db)

    def build(self, rows):  # of vectors of length 1, L2 gives the order of the cosine, and is the faster kernel
        self.run(f"CREATE VIRTUAL TABLE item USING vec0 (kind integer, embedding float[{DIMENSIONS}])")
        self.load("INSERT INTO item (rowid, kind, embedding) VALUES (?, ?, ?)", rows)

    def insert(self, row):
        self.run("INSERT INTO item (rowid, kind, embedding) VALUES (?, ?, ?)", row)

    def nearest(self, vector, below):
        rows = self.run(
            f"SELECT rowid FROM item WHERE embedding MATCH ? AND k = 10 {'AND kind < ?' * bool(below)}",
            (vector, below) if below else (vector,),
        )
        return [row[0] for row in rows]


@register("vectors", "faiss")
class Faiss(Engine):
    settings = "HNSW, 16 links, built with 64; in memory, saved whole at close; no transactions, no deletes"
    packages, efforts = ("faiss-cpu",), (None, 10, 16, 24, 32, 48, 64, 96, 128, 192, 256, 384, 512, 768, 1024, 2048)

    def open(self, path, args):
        import faiss

        faiss.omp_set_num_threads(1)
        self.faiss, self.file, self.effort = faiss, os.path.join(path, "index"), 16
        if os.path.exists(self.file):
            self.index = faiss.read_index(self.file)

    def build(self, rows):
        import numpy as np

        self.index = self.faiss.IndexHNSWFlat(DIMENSIONS, 16, self.faiss.METRIC_INNER_PRODUCT)
        self.index.hnsw.efConstruction = 64
        self.index.add(np.stack([row[2] for row in rows]))
        kinds = np.array([row[1] for row in rows])  # the filters are ready beforehand, which favours it
        self.bitmaps = {below: np.packbits(kinds < below, bitorder="little") for below in (1, 10)}

    def insert(self, row):
        assert row[0] == self.index.ntotal
        self.index.add(row[2][None])

    def tune(self, effort):
        self.effort = effort or 16

    def nearest(self, vector, below):
        only = self.faiss.IDSelectorBitmap(self.bitmaps[below]) if below else None
        options = self.faiss.SearchParametersHNSW(efSearch=self.effort, sel=only)
        return [i for i in self.index.search(vector[None], TOP, params=options)[1][0].tolist() if i >= 0]

    def close(self):
        if hasattr(self, "index"):
            self.faiss.write_index(self.index, self.file)


@register("vectors", "usearch")
class Usearch(Engine):
    settings = (
        "HNSW, 16 links, built with 64, f32; in memory, saved whole at close; no transactions; "
        "has no filter in Python, so it is asked for more rows"
    )
    packages, efforts = ("usearch",), Faiss.efforts

    def open(self, path, args):
        from usearch.index import Index

        self.file = os.path.join(path, "index")
        self.index = Index(ndim=DIMENSIONS, metric="ip", dtype="f32", connectivity=16, expansion_add=64)
        if os.path.exists(self.file):
            self.index.load(self.file)

    def build(self, rows):
        import numpy as np

        self.index.add(np.arange(len(rows)), np.stack([row[2] for row in rows]), threads=1)
        self.kinds = np.array([row[1] for row in rows])

    def insert(self, row):
        self.index.add(row[0], row[2], threads=1)

    def tune(self, effort):
        self.index.expansion_search = effort or 64

    def nearest(self, vector, below):
        if not below:
            return self.index.search(vector, TOP, threads=1).keys.tolist()
        keys = self.index.search(vector, TOP * 150 // below, threads=1).keys
        return keys[self.kinds[keys] < below][:TOP].tolist()

    def close(self):
        self.index.save(self.file)


class VectorsInSql:
    """pgvector's own words. A parameter is a numpy array."""

    def build(self, rows):
        self.sql(f"CREATE TABLE item (id bigint PRIMARY KEY, kind integer, embedding vector({DIMENSIONS}))")
        self.load("id, kind, embedding", ["int8", "int4", "vector"], rows)
        self.sql("CREATE INDEX ON item USING hnsw (embedding vector_cosine_ops)")
        self.sql("CREATE INDEX ON item (kind)")
        self.sql("ANALYZE item")

    def insert(self, row):
        self.sql("INSERT INTO item VALUES (?, ?, ?)", row)

    def nearest(self, vector, below):
        rows = self.sql(
            f"SELECT id FROM item {'WHERE kind < ?' * bool(below)} ORDER BY embedding <=> ? LIMIT 10",
            [below, vector] if below else [vector],
        )
        return [row[0] for row in rows]


@register("vectors", "pgvector")
class Pgvector(VectorsInSql, Postgres):
    settings = "hnsw with its defaults, iterative scans when tuned; an index on kind; psycopg over a socket"
    efforts = (*Faiss.efforts[:-2], 1000)

    def open(self, path, args):
        from pgvector.psycopg import register_vector

        super().open(path, args)
        if not self.sql("SELECT 1 FROM pg_available_extensions WHERE name = 'vector'").fetchone():
            raise Missing("this PostgreSQL has no pgvector")
        self.sql("CREATE EXTENSION vector")
        self.sql("SET plan_cache_mode = force_custom_plan")  # so that each filter gets the plan that suits it
        register_vector(self.db)
        self.number += (
            ", pgvector " + self.sql("SELECT extversion FROM pg_extension WHERE extname = 'vector'").fetchone()[0]
        )

    def tune(self, effort):
        self.sql(f"SET hnsw.ef_search = {effort or 40}")
        self.sql(f"SET hnsw.iterative_scan = {'strict_order' if effort else 'off'}")


@register("vectors", "phantomdb")
class PhantomVectors(VectorsInSql, Phantom):
    settings = "durability none; the statements of `pgvector`; nothing is tuned"

    def build(self, rows):
        self.require("CREATE EXTENSION IF NOT EXISTS vector", "SELECT '[1,2]'::vector <=> '[2,1]'")
        super().build(rows)


def clustered(count):
    """Vectors of length 1. Topics lie within broad subjects, differ in size and overlap; some directions vary more than
    others, and the mean is not 0. Well separated clusters would make every index look good."""
    import numpy as np

    r = np.random.default_rng(3)

    def noise(n, falling):
        spread = np.arange(1, DIMENSIONS + 1, dtype="f4") ** -falling
        return r.standard_normal((n, DIMENSIONS), dtype="f4") * (spread / np.linalg.norm(spread))

    turn = np.linalg.qr(r.standard_normal((DIMENSIONS, DIMENSIONS)))[0].astype("f4")
    topics = 0.6 * noise(40, 0.5)[r.integers(40, size=2000)] + 0.8 * noise(2000, 0.3)
    shares = 1 / np.arange(20, 2020) ** 0.7
    first, second = (r.choice(2000, count, p=shares / shares.sum()) for _ in range(2))
    vectors = (0.45 * noise(1, 0) + 0.6 * topics[first] + 0.3 * topics[second] + 0.62 * noise(count, 0.3)) @ turn
    return vectors / np.linalg.norm(vectors, axis=1, keepdims=True)


def measure_vectors(e, args, out):
    import numpy as np

    n, asked = args.rows, args.queries
    vectors = np.load(args.vectors).astype("f4") if args.vectors else clustered(n + 3 * asked)
    n = min(n, len(vectors) - 3 * asked)
    rows = [(i, i * 37 % 100, vectors[i]) for i in range(n + 2 * asked)]
    rows, extra, queries = rows[:n], rows[n:], list(vectors[-asked:])
    kinds, cosines = np.array([row[1] for row in rows]), vectors[-asked:] @ vectors[:n].T
    build(e, args, out, rows, lambda: e.nearest(queries[0], None))
    for name, below in (("filter_1", 1), ("filter_10", 10), ("nearest", None)):  # writes go on with the last effort
        truth = np.argpartition(np.where(kinds < (below or 100), -cosines, 2), TOP, axis=1)[:, :TOP].tolist()
        for effort in e.efforts:
            e.tune(effort)
            found = [e.nearest(query, below) for query in queries]
            assert all(kinds[i] < (below or 100) for ids in found for i in ids), name
            recall = sum(len(set(ids) & set(true)) for ids, true in zip(found, truth, strict=True)) / TOP / len(queries)
            if effort is None and below == 1:
                out["info"].update(recall_default=recall, rows_default=sum(map(len, found)) / len(found))
            if recall >= RECALL and (effort is not None or len(e.efforts) == 1):
                out["results"][name] = rate(e, args, partial(e.nearest, below=below), queries, True)
                break
        out["info"]["recall_" + name] = recall
        if effort:
            out["info"]["effort_" + name] = effort
    seen = []

    def write_and_find(row):
        e.insert(row)
        seen.append(row[0] in e.nearest(row[2], None))

    out["results"]["after_write"] = rate(e, args, write_and_find, extra[:asked])
    out["info"]["recall_after_write"] = sum(seen) / len(seen)
    out["results"]["insert"] = rate(e, args, e.insert, extra[len(seen) :])


# ------------------------------------------------------------------ running


def build(e, args, out, rows, first_query):
    """Closing is part of a build: it saves the index, or ends the work in the background."""
    e.open(args.path, args)
    start = e.seconds()
    e.build(rows)
    if not e.is_server:
        e.close()
    out["results"]["build"] = len(rows) / (e.seconds() - start)
    out["info"]["disk_bytes_per_row"] = e.size(args.path) / len(rows)
    if not e.is_server:
        start = e.seconds()
        e.open(args.path, args)
        first_query()
        out["info"]["first_query_ms"] = (e.seconds() - start) * 1000


def rate(e, args, call, items, again=False):
    """Calls per second of processor time. With `again`, whole rounds until the budget is used; else at most one."""
    start, done = e.seconds(), 0
    while True:
        for item in items:
            call(item)
            done += 1
            if not again and done % 20 == 0 and e.seconds() - start > args.budget:
                break
        if not again or e.seconds() - start > args.budget:
            return done / max(e.seconds() - start, 1e-6)


def child(args):
    e, out = ENGINES[args.suite][args.engines](), {"results": {}, "info": {}}
    try:
        (measure_text if args.suite == "text" else measure_vectors)(e, args, out)
        out["version"] = e.version()
    except (Missing, ModuleNotFoundError) as error:
        out["missing"] = str(error).splitlines()[0][:200]
    except Exception as error:  # noqa: BLE001 (what was measured before is kept)
        out["error"] = f"{type(error).__name__}: {error}"[:200]
    finally:
        print(json.dumps(out), flush=True)
        if hasattr(e, "db"):
            e.close()


def run_one(args, engine):
    where = tempfile.mkdtemp(prefix="searchpeers-")
    path = os.path.join(where, "db")
    os.mkdir(path)
    cmd = [*this_script(), args.suite, "--child", "--engines", engine, "--path", path]
    for name in ("rows", "queries", "budget", "corpus", "vectors", "postgres"):
        cmd += [f"--{name}", str(getattr(args, name))] if getattr(args, name) else []
    try:
        done = subprocess.run(
            cmd,
            check=False,
            capture_output=True,
            text=True,
            env={**os.environ, "OPENBLAS_NUM_THREADS": "1", "OMP_NUM_THREADS": "1"},
        )
        if not done.stdout.strip():
            return {"error": (done.stderr.strip().splitlines() or [f"died with {done.returncode}"])[-1][:200]}
        return json.loads(done.stdout.strip().splitlines()[-1])
    finally:
        shutil.rmtree(where, ignore_errors=True)


def main():
    ap = Parser(__doc__, tiny="--runs 1 --rows 2000 --queries 5 --budget 0.01")
    ap.add_argument("suite", nargs="?", default="vectors", choices=ENGINES)
    ap.add_argument("--engines", help="by default all")
    ap.add_argument("--list", action="store_true", help="name the engines")
    ap.add_argument("--runs", type=int, default=3)
    ap.add_argument("--rows", type=int, default=100_000)
    ap.add_argument("--queries", type=int, default=200, help="different ones per workload")
    ap.add_argument("--budget", type=float, default=2, help="seconds of processor time per workload, about")
    ap.add_argument("--corpus", type=os.path.abspath, default=CORPUS)
    ap.add_argument("--vectors", type=os.path.abspath, help="a .npy file of real embeddings: 384 dimensions, length 1")
    ap.add_argument("--postgres", type=os.path.abspath, help="the folder with initdb and postgres")
    ap.add_argument("--json", help="write all single results here")
    ap.add_argument("--child", action="store_true", help=argparse.SUPPRESS)
    ap.add_argument("--path", help=argparse.SUPPRESS)
    args = ap.parse_args()
    known = ENGINES[args.suite]
    if args.list:
        return print("\n".join(f"{name}: {engine.settings}" for name, engine in known.items()))
    if args.child:
        return child(args)
    engines = args.engines.split(",") if args.engines else list(known)
    if unknown := set(engines) - set(known):
        ap.error(f"no engine {', '.join(sorted(unknown))}; there are {', '.join(known)}")
    data, info = {e: {} for e in engines}, {e: {} for e in engines}
    versions, missing, errors = {}, {}, {}
    for run in range(args.runs):
        for engine in engines:
            if engine in missing:
                continue
            out = run_one(args, engine)
            note = out.get("error") or out.get("missing") or ""
            print(f"run {run + 1} {engine:15} {note}", file=sys.stderr, flush=True)
            for key, gathered in (("results", data), ("info", info)):
                for name, value in out.get(key, {}).items():
                    gathered[engine].setdefault(name, []).append(value)
            for key, gathered in (("version", versions), ("missing", missing), ("error", errors)):
                if key in out:
                    gathered[engine] = out[key]
    for e in engines:
        print(
            f"- {e}: "
            + (
                f"missing: {missing[e]}"
                if e in missing
                else f"FAILED: {errors[e]}"
                if e in errors
                else f"{versions[e]}; {known[e].settings}"
            )
        )
    ran = [e for e in engines if data[e]]
    if ran:
        print("\n" + table("per second", list(dict.fromkeys(k for e in ran for k in data[e])), ran, data, human))
        print(
            "\n"
            + table(
                "other",
                sorted({k for e in ran for k in info[e]}),
                ran,
                info,
                lambda x: f"{x:.3g}" if x < 100 else f"{x:.0f}",
            )
        )
    if args.json:
        with open(args.json, "w") as f:
            json.dump(
                {
                    "suite": args.suite,
                    "rows": args.rows,
                    "data": data,
                    "info": info,
                    "versions": versions,
                    "missing": missing,
                    "errors": errors,
                },
                f,
                indent=0,
            )
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
