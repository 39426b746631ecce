"""Where grant options differ from PostgreSQL's, and how far they reach. tests/postgresql compares the rest."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.access.grant_options import is_change_by
from phantomdb.query.catalog.objects import Grant
from phantomdb.query.errors import DependentObjects, InsufficientPrivilege, InvalidGrantOperation


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("""CREATE ROLE ann; CREATE ROLE bob; CREATE ROLE cy; CREATE TABLE t (a int);
            GRANT SELECT ON t TO ann WITH GRANT OPTION""")
        yield database


def grants(db: phantomdb.Database) -> set[tuple[str, str]]:
    text = "SELECT grantor, grantee FROM information_schema.column_privileges WHERE grantee IN ('bob', 'cy')"
    return {(grantor, grantee) for grantor, grantee in db.sql(text).fetchall()}


@pytest.mark.parametrize(
    "passing",
    [
        "GRANT SELECT (a) ON t TO bob WITH GRANT OPTION",
        """GRANT SELECT ON t TO bob, cy WITH GRANT OPTION; SET ROLE bob; GRANT SELECT ON t TO cy WITH GRANT OPTION;
            SET ROLE cy; GRANT SELECT ON t TO bob WITH GRANT OPTION""",
    ],
    ids=["column", "circle"],
)
def test_no_grant_outlasts_its_chain_of_options(db: phantomdb.Database, passing: str) -> None:
    db.session().sql(f"SET ROLE ann; {passing}")
    bob = db.session(role="bob")
    bob.sql("TABLE t")
    with pytest.raises(DependentObjects):
        db.sql("REVOKE SELECT ON t FROM ann")
    db.sql("REVOKE SELECT ON t FROM ann CASCADE")
    with pytest.raises(InsufficientPrivilege):
        bob.sql("TABLE t")
    db.sql("DROP ROLE ann, bob, cy")


def test_granted_by_acts_only_for_a_role_whose_rights_the_session_has(db: phantomdb.Database) -> None:
    db.sql("GRANT SELECT ON t TO bob GRANTED BY ann")
    db.session(role="bob").sql("GRANT SELECT ON t TO cy GRANTED BY ann")
    with pytest.raises(InvalidGrantOperation, match="GRANTED BY has no effect"):
        db.session(role="bob").sql("REVOKE ALL ON t FROM bob GRANTED BY ann")
    assert grants(db) == {("ann", "bob")}
    db.sql("REVOKE ALL ON t FROM bob GRANTED BY ann")
    assert not grants(db)


def test_a_revoke_that_cannot_hold_fails(db: phantomdb.Database) -> None:
    db.sql("GRANT SELECT ON t TO bob, cy")
    with pytest.raises(InsufficientPrivilege, match="no privileges could be revoked"):
        db.session(role="bob").sql("REVOKE SELECT ON t FROM cy")
    with pytest.raises(phantomdb.errors.FeatureNotSupported, match="NOSUPERUSER"):
        db.sql("ALTER ROLE phantomdb NOSUPERUSER")


def test_a_session_with_claims_passes_nothing_on(db: phantomdb.Database) -> None:
    with pytest.raises(InsufficientPrivilege):
        db.session(role="ann", claims={"sub": "x"}).sql("GRANT SELECT ON t TO bob")


def test_privileges_on_a_database_and_a_partition_are_passed_on(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE TABLE p1 PARTITION OF p DEFAULT;
        GRANT ALL ON p, p1 TO ann WITH GRANT OPTION; GRANT CREATE ON DATABASE main TO ann WITH GRANT OPTION""")
    db.session(role="ann").sql("GRANT SELECT (a) ON p, p1 TO bob; GRANT ALL ON DATABASE main TO bob")
    db.session(role="bob").sql("TABLE p; TABLE p1; CREATE SCHEMA own")


def test_the_check_of_definitions_allows_only_what_the_options_cover() -> None:
    before = [Grant("ann", "select", is_grantable=True), Grant("cy", "select", is_grantable=True)]
    assert is_change_by(["ann"], before, [*before, Grant("bob", "select", grantor="ann")])
    assert not is_change_by(["ann"], before, before[:1])
    for added in (Grant("bob", "update", grantor="ann"), Grant("bob", "select", grantor="cy"), Grant("bob", "select")):
        assert not is_change_by(["ann"], before, [*before, added])


def test_granted_by_gives_no_more_than_the_options_of_that_role(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE u (); GRANT SELECT ON u TO ann WITH GRANT OPTION")
    db.sql("GRANT SELECT, INSERT ON u TO bob GRANTED BY ann")
    assert db.sql("SELECT relacl[3:]::text FROM pg_class WHERE relname = 'u'").scalar() == "{bob=r/ann}"


def test_a_grant_is_listed_after_the_option_that_is_left_to_its_grantor(db: phantomdb.Database) -> None:
    db.sql(
        """CREATE TABLE u (); GRANT SELECT ON u TO bob, ann WITH GRANT OPTION; GRANT SELECT ON u TO cy GRANTED BY bob;
        GRANT SELECT ON u TO bob WITH GRANT OPTION GRANTED BY ann; REVOKE SELECT ON u FROM bob"""
    )
    assert db.sql("SELECT relacl[3:]::text FROM pg_class WHERE relname = 'u'").scalar() == "{bob=r*/ann,cy=r/bob}"
