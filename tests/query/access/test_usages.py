"""Grants on types and languages last, in rows that earlier releases pass over."""

import subprocess

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.query.catalog.catalog import MAIN_ID
from phantomdb.query.catalog.keys import CATALOG_PREFIX, object_key
from tests.support.paths import TESTS
from tests.support.tables.notes import state_of


def test_a_revoke_survives_reopening_and_a_template(tmp_path):
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("""CREATE ROLE bob; GRANT ALL ON SCHEMA public TO bob; REVOKE ALL ON LANGUAGE plpgsql FROM PUBLIC;
            ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM PUBLIC; CREATE DOMAIN early AS int""")
        db.sql("CREATE DATABASE copy TEMPLATE main")
        assert b"usage" not in KeySpace(db.store.engine, CATALOG_PREFIX).get(object_key(MAIN_ID))
    with phantomdb.open(tmp_path, durability="none") as db:
        for name in ("main", "copy"):
            with db.session(name) as admin, db.session(name, role="bob") as bob:
                admin.sql("CREATE DOMAIN late AS int")
                for text in ("DO 'BEGIN END'", "CREATE TABLE t (a early)", "CREATE TABLE t (a late)"):
                    assert state_of(bob, text) == "42501"
                bob.sql("CREATE TABLE t (a int)")


def test_the_stored_sample_has_its_revokes(tmp_path):
    subprocess.run(["tar", "xf", TESTS / "samples/usages.tar.xz", "-C", tmp_path], check=True)
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE DOMAIN late AS int")
        assert db.sql("""SELECT has_language_privilege('bob', 'sql', 'usage'),
            has_language_privilege('bob', 'plpgsql', 'usage'), has_type_privilege('bob', 'early', 'usage'),
            has_type_privilege('bob', 'late', 'usage')""").fetchall() == [(True, False, False, False)]
