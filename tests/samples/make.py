"""Makes the database that is kept as a sample of a format: a bit of all that its release can.

python make.py db && tar cJf format-N.tar.xz db          with that release, whose commit docs/formats.md names
python make.py db replicated                             as the only node of a cluster: format 2
python make.py db rights                                 with roles, policies and partitions: format 3
python make.py db types                                  with new types, an extension and inverted indexes: format 5
"""

import datetime
import os
import sys
import threading
import time

from bson import ObjectId

import phantomdb

START = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)


def agree(db: phantomdb.Database) -> None:
    """Leads, and is the majority."""
    from phantomdb.cluster.log import State
    from phantomdb.cluster.members import Members
    from phantomdb.cluster.store_log import StoreLog

    log = StoreLog(db.store)
    log.save(State(3, 1))
    log.lead(3, Members((1,), newest_id=1))
    log.sync()
    while True:
        log.commit(log.last)
        time.sleep(0.0002)


IS_REPLICATED = sys.argv[2:] == ["replicated"]
db = phantomdb.open(
    sys.argv[1], partitions=2, value_threshold_bytes=1024, **({"replicated": True} if IS_REPLICATED else {})
)
if IS_REPLICATED:
    threading.Thread(target=agree, args=[db], daemon=True).start()
    time.sleep(0.1)
db.sql("""
CREATE SCHEMA shop;
CREATE TABLE shop.customer (
    id integer PRIMARY KEY, name text NOT NULL UNIQUE, born date, zone varchar(20) DEFAULT 'Europe/Berlin');
CREATE TABLE shop.sale (
    id bigserial PRIMARY KEY, customer integer NOT NULL REFERENCES shop.customer ON DELETE CASCADE, at timestamptz,
    price numeric(8, 2) CHECK (price > 0), tags text[], more jsonb, took interval, code uuid, photo bytea, part real,
    many double precision, total numeric GENERATED ALWAYS AS (price * 2) STORED);
CREATE INDEX by_day ON shop.sale (at DESC, price) WHERE price > 1;
CREATE UNIQUE INDEX by_code ON shop.sale (lower(code::text));
CREATE VIEW shop.best AS
    SELECT c.name, sum(s.price) AS price FROM shop.customer c JOIN shop.sale s ON s.customer = c.id GROUP BY c.name;
CREATE SEQUENCE shop.ticket START 100 INCREMENT 5;
""")
if sys.argv[2:] == ["rights"]:
    db.sql("""
CREATE ROLE member; GRANT USAGE ON SCHEMA shop TO member; GRANT SELECT (id, name) ON shop.customer TO member;
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO member;
ALTER TABLE shop.customer ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON shop.customer TO member USING (name = current_setting('request.jwt.claims')::jsonb ->> 'sub');
CREATE TABLE day (n integer) PARTITION BY RANGE (n); CREATE TABLE early PARTITION OF day FOR VALUES FROM (0) TO (9)""")
if sys.argv[2:] == ["types"]:
    db.sql("""
CREATE EXTENSION citext; CREATE INDEX typed_more ON shop.sale USING gin (more, tags);
CREATE UNIQUE INDEX typed_name ON shop.customer ((name::citext));
CREATE INDEX typed_order ON shop.customer (name COLLATE "de-x-icu");
CREATE TABLE booking (guest citext PRIMARY KEY, during daterange, EXCLUDE USING gist (during WITH &&))""")
for number, name in enumerate(["Ada", "Grace", "Zoë"], 1):
    db.sql(
        "INSERT INTO shop.customer (id, name, born) VALUES (?, ?, ?)",
        [number, name, datetime.date(1900 + number, 1, 2)],
    )
for number in range(1, 61):
    db.sql(
        """INSERT INTO shop.sale (customer, at, price, tags, more, took, code, photo, part, many)
              VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)""",
        [
            number % 3 + 1,
            START + datetime.timedelta(hours=number),
            f"{number}.50",
            ["a", None, str(number)],
            {"n": [number, None, {"deep": True}]},
            datetime.timedelta(days=number, seconds=1),
            f"00000000-0000-0000-0000-{number:012d}",
            bytes([number]) * (2000 if number == 7 else 3),
            number / 4,
            number / 8,
        ],
    )
db.sql("SELECT nextval('shop.ticket')")
db.sql("DELETE FROM shop.sale WHERE id > 50")
db.sql("ALTER TABLE shop.customer ADD COLUMN points integer DEFAULT 5")
db.sql("UPDATE shop.customer SET points = 9 WHERE id = 2")
db.sql("ANALYZE")
note = db.collection("note")
note.create_index([("kind", 1)])
note.insert_many(
    [
        {"_id": number, "kind": "abc"[number % 3], "at": datetime.datetime(2026, 1, 1), "tags": ["x", number]}
        for number in range(20)
    ]
)
note.insert_one({"_id": ObjectId("0123456789abcdef01234567"), "kind": 5, "sub": {"a": 1.5}})
note.update_one({"_id": 3}, {"$set": {"kind": "z"}})
db.flush()
db.kv.write([(b"key%d" % number, b"value") for number in range(10)])
db.kv.delete(b"key3")
note.delete_one({"_id": 4})
os._exit(0)  # as if it were killed: the log is part of the sample
