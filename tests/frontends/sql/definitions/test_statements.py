"""CREATE, ALTER, DROP, COMMENT and TRUNCATE: what they make of the catalog, and what they refuse, with SQLSTATE."""

from __future__ import annotations

import pytest

from phantomdb.frontends.sql.definitions.steps import Clear, Restart
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.catalog.objects import Action, IndexColumn, Table
from phantomdb.query.catalog.work import (
    BuildIndex,
    DropRange,
    FillColumn,
    RewriteRows,
    ValidateCheck,
    ValidateForeignKey,
    ValidateNotNull,
)
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.values import ANY, BIGINT, INT, JSON, SMALLINT, TEXT, TIMESTAMPTZ, array, decimal, varchar
from tests.support.sql.definitions import Sql

pytestmark = pytest.mark.variants("sharded")


def state_of(sql: Sql, text: str) -> str:
    """The SQLSTATE of the error."""
    with pytest.raises(QueryError) as caught:
        sql.run(text)
    return caught.value.sqlstate


@pytest.fixture
def sql() -> Sql:
    return Sql("""CREATE TABLE customer (id bigint PRIMARY KEY, name text NOT NULL);
        CREATE TABLE item (a int, b text, c timestamptz, doc jsonb);
        CREATE COLLECTION note""")


# -------------------------------------------------------------------- CREATE TABLE


def test_columns_get_their_names_and_types() -> None:
    sql = Sql("""create table "My Table" (id int, "Big Name" varchar(10) collate "C", t timestamp with time zone,
    e int[],
              d double precision not null, n numeric(5,2) null)""")
    made = sql.table("My Table")
    assert [column.name for column in made.columns] == ["id", "Big Name", "t", "e", "d", "n"]
    assert [column.type for column in made.columns][:4] == [INT, varchar(10), TIMESTAMPTZ, array(INT)]
    assert [column.is_nullable for column in made.columns] == [True, True, True, True, False, True]


def test_create_table_refuses_duplicates_unless_told(sql: Sql) -> None:
    assert sql.run("CREATE TABLE x (a int)").tag == "CREATE TABLE"
    again = sql.run("CREATE TABLE IF NOT EXISTS x (b text)")
    assert (again.steps, again.notices) == ([], ['relation "x" already exists, skipping'])
    assert state_of(sql, "CREATE TABLE x (b text)") == "42P07"
    assert state_of(sql, "CREATE TABLE y (a int, a int)") == "42701"


def test_a_declared_length_of_an_array_has_no_effect() -> None:
    made = Sql("create table pay (quarters integer[4], tags text array[5], all_of numeric(5,2)[])").table("pay")
    assert [column.type for column in made.columns] == [array(INT), array(TEXT), array(decimal(5, 2))]


def test_defaults_keep_their_text() -> None:
    sql = Sql(
        "create table t (a int not null default 3 +  4, b text default 'it''s', c timestamptz default now(), d "
        "bigint default -1, e int default case when true then null else 1 end)"
    )
    a, b, c, d, e = sql.table("t").columns
    assert [column.default and column.default.text for column in (a, b, c, d, e)] == [
        "3 +  4",
        "'it''s'",
        "now()",
        "-1",
        "case when true then null else 1 end",
    ]
    assert d.default is not None and d.default.bound.type == BIGINT


def test_keys_get_their_given_or_default_names() -> None:
    sql = Sql("""create table t (a int constraint pk primary key, b int unique, c int, constraint u unique (c, b),
              unique nulls not distinct (c) deferrable initially deferred)""")
    made = sql.table("t")
    assert (made.primary_key, made.primary_key_name) == ((1,), "pk")
    by_name = {index.name: index for index in made.indexes}
    assert set(by_name) == {"t_b_key", "u", "t_c_key"}
    assert not by_name["t_c_key"].nulls_distinct and by_name["t_c_key"].is_deferred
    assert all(index.is_constraint and index.is_unique and index.state == "public" for index in made.indexes)
    assert made.column_by_id(1).is_nullable is False


def test_primary_key_may_span_lines() -> None:
    assert Sql("create table t (a int, primary\n   key (a))").table("t").primary_key == (1,)


def test_foreign_keys_are_bound_or_refused(sql: Sql) -> None:
    sql.run("""create table o (id int primary key, parent int references o, c bigint references customer (id) on delete
            cascade on update set null deferrable initially deferred, d bigint, constraint fk foreign key (d) references
            public.customer match simple on delete set default)""")
    parent, c, fk = sql.table("o").foreign_keys
    assert parent.target == sql.table("o").id
    assert (c.target, c.on_delete, c.on_update, c.is_deferred) == (
        sql.table("customer").id,
        Action.CASCADE,
        Action.SET_NULL,
        True,
    )
    assert (fk.name, fk.columns, fk.on_delete, fk.is_deferrable) == ("fk", (4,), Action.SET_DEFAULT, False)
    assert state_of(sql, "create table p (a int references nix)") == "42P01"
    assert state_of(sql, "create table p (a bigint references customer (name))") == "42830"
    assert (
        state_of(sql, "create table p (a int, b int, foreign key (a, b) references customer match partial)") == "0A000"
    )
    assert state_of(sql, "create table p (a int, b int references customer on delete set null (a))") == "42P10"


def test_checks_are_named_and_bound() -> None:
    sql = Sql("create table t (a int check (a > 0), b int, constraint ordered check (a < b), check (b <> 3))")
    assert [(check.name, check.condition.text) for check in sql.table("t").checks] == [
        ("t_a_check", "a > 0"),
        ("ordered", "a < b"),
        ("t_b_check", "b <> 3"),
    ]
    assert sql.table("t").checks[1].condition.bound == plan.Call(
        sql.table("t").checks[1].condition.bound.type, "<", (plan.Column(INT, 1), plan.Column(INT, 2))
    )


def test_generated_identity_and_serial_columns_are_defined() -> None:
    sql = Sql("""create table t (a int, f int generated always as (a * 2) stored,
    i smallint generated always as identity
              (start with 5 increment by 2 sequence name counter), j bigint generated by default as identity,
    s bigserial)""")
    _, f, i, j, s = sql.table("t").columns
    assert f.generated is not None and f.generated.text == "a * 2"
    assert (i.identity, i.type, j.identity, s.identity, s.type) == ("always", SMALLINT, "by default", "", BIGINT)
    assert (sql.sequence("counter").start, sql.sequence("counter").increment) == (5, 2)
    assert sql.sequence("t_s_seq").owner == (sql.table("t").id, s.id) and not s.is_nullable


@pytest.mark.parametrize(
    ("column", "state"),
    [
        ("a int default (select 1)", "0A000"),
        ("a int default sum(1)", "42803"),
        ("a int default b", "0A000"),
        ("a int default row_number() over ()", "42P20"),
        ("a int default $1", "42P02"),
        ("a int default 'x'", "22P02"),
        ("a int default true", "42804"),
        ("a int default", "42601"),
        ("a int default 1, 2", "42601"),
        ("a int default generate_series(1, 2)", "0A000"),
        ("a int default nix()", "42883"),
        ("a int check (a)", "42804"),
        ("a int check (exists (select 1))", "0A000"),
        ("a int check (nix > 1)", "42703"),
        ("a int check (max(a) > 1)", "42803"),
        ("a int check (a > 0) no inherit", "0A000"),
        ("a int check ()", "42601"),
        ("a timestamptz generated always as (now()) stored", "42P17"),
        ("a int generated always as (b + 1)", "42601"),
        ("a int generated always as (b + 1) virtual", "42601"),
        ("a int generated always as ((select 1)) stored", "0A000"),
        ("a int generated by default as (b) stored", "42601"),
        ("a bool generated always as (b + 1) stored", "42804"),
        ("a date generated always as (t::date) stored", "42P17"),
        ("a text generated always as identity", "22023"),
        ("a int null not null", "42601"),
        ("a serial null", "42601"),
        ("a int default 1 default 2", "42601"),
        ("a serial default 2", "42601"),
        ("a int generated always as identity default 2", "42601"),
        ('a int collate "de_DE"', "42804"),
        ('a text collate "xx_XX"', "42704"),
        ("a nix", "42704"),
        ("a varchar(0)", "22023"),
        ("a", "42601"),
        ("a int b", "42601"),
        ("a int,", "42601"),
        ("select int", "42601"),
        ("a int primary key primary key", "42P16"),
        ("a int check (true) deferrable", "42601"),
        ("a int deferrable", "42601"),
        ("a int unique not deferrable initially deferred", "42601"),
        ("a int, unique (a) include (nix)", "42703"),
        ("a int, primary key (nix)", "42703"),
        ("a int, unique (a, a)", "42701"),
        ("a int check (a > 0) not enforced", "0A000"),
        ("a int, constraint c unique (a) not enforced", "0A000"),
    ],
)
def test_wrong_columns_have_their_sqlstates(column: str, state: str) -> None:
    assert state_of(Sql(), f"create table t (b int, t timestamptz, {column})") == state


@pytest.mark.parametrize(
    "text",
    [
        "create table t () inherits (item)",
        "create table t of x",
        "create extension x",
        "create function f() returns int language plperl as 'x'",
        "create constraint trigger x after insert on item from item for each row execute function f()",
        "create role x superuser",
        "create view v as select 1 with check option",
        "create schema authorization reader",
        "create schema x authorization writer",
        "create database x encoding 'latin1'",
        "alter database main rename to x",
    ],
)
def test_unsupported_ddl_is_refused_and_leaves_the_catalog_unchanged(sql: Sql, text: str) -> None:
    before = sql.catalog
    assert state_of(sql, text) == "0A000"
    assert sql.catalog is before


@pytest.mark.parametrize(
    "text",
    [
        "create",
        "create nix x",
        "create table",
        "create table t",
        "create table t (",
        "create table t (a int) x",
        "create or replace table t (a int)",
        "create unique table t (a int)",
        "drop",
        "drop table",
        "drop table item item",
        "alter table item",
        "alter table item add",
        "alter table item drop b, ",
        "alter table item rename a to x, drop b",
        "alter table item alter a set",
        "truncate",
        "truncate item x",
        "comment on table item",
        "comment on table item is 3",
        "create index on item",
        "create index on item ()",
        "create index if not exists on item (a)",
        "create view v as",
        "create view v as insert into item values (1)",
        "create sequence s cache",
        "alter sequence s",
        "drop table item cascade x",
        "create schema if not s",
        "alter table item add column x",
    ],
)
def test_a_syntax_error_leaves_the_catalog_unchanged(sql: Sql, text: str) -> None:
    sql.run("create sequence s")
    before = sql.catalog
    assert state_of(sql, text) == "42601"
    assert sql.catalog is before


def test_an_error_has_its_position_in_the_whole_text() -> None:
    with pytest.raises(QueryError) as caught:
        Sql().run("create table x (a int); create table y (a nix)")
    assert caught.value.position == "create table x (a int); create table y (a nix)".index("nix") + 1


def test_long_names_are_cut_wherever_they_stand(sql: Sql) -> None:
    long = "subscription_preference_change_history_of_customers_and_partners_v2"
    notices = sql.run(f'create table {long} (id int, constraint "{long.upper()}" unique (id))').notices
    assert notices == [f'identifier "{name}" will be truncated to "{name[:63]}"' for name in (long, long.upper())]
    assert [index.name for index in sql.table(long[:63]).indexes] == [long[:63].upper()]
    sql.run(f"alter table {long} rename id to {long}; create index on {long} ({long})")
    assert sql.run("create table t (a text default '" + "x" * 100 + "')").notices == []


def test_qualified_names_resolve_or_are_refused() -> None:
    sql = Sql("create schema s; create table s.t (a int primary key); create table s.u (a int references s.t)")
    assert sql.table("u", "s").foreign_keys[0].target == sql.table("t", "s").id
    assert state_of(sql, "create table nix.t (a int)") == "3F000"
    assert state_of(sql, "create table other.s.t (a int)") == "0A000"


def test_what_only_says_how_postgresql_stores_a_table_is_passed_over(sql: Sql) -> None:
    for text in (
        "create unlogged table t1 (a int)",
        "create table t2 (a int) with (fillfactor = 70, oids = false)",
        "create table t3 (a int storage plain compression lz4 primary key using index tablespace x)",
        "create table t4 (a int, unique (a) with (fillfactor = 70)) using heap tablespace x",
        "create table t5 using heap with (autovacuum_enabled = off) tablespace x as select 1 as a",
        "alter table item owner to postgres, alter a set statistics 3, set (fillfactor = 70), set unlogged",
        "alter table item replica identity full",
        "alter table item cluster on x",
        "create index i on item (a) with (fillfactor = 70, deduplicate_items = off) tablespace x",
        "alter index i set tablespace x",
        "comment on extension plpgsql is 'x'",
    ):
        notices = sql.run(text).notices
        assert notices and all(notice.endswith("no effect here") for notice in notices), (text, notices)
    assert sql.table("t3").primary_key == (1,) and sql.table("t4").indexes


# -------------------------------------------------------------------- AS and LIKE


def test_create_table_as_takes_the_columns_of_its_query(sql: Sql) -> None:
    made = sql.run("create table t (x) as select id, name, 'z' as z from customer where id > 3")
    assert made.tag == "SELECT"
    table = sql.table("t")
    assert [(column.name, column.type) for column in table.columns] == [("x", BIGINT), ("name", TEXT), ("z", TEXT)]
    (insert,) = sql.others
    assert insert.table == table.id and [item.target for item in insert.assignments] == [1, 2, 3]
    assert sql.run("create table e as select 1 as a with no data").tag == "CREATE TABLE AS"
    assert sql.others == [] and sql.table("e").columns[0].type == INT
    assert sql.run("create table if not exists e as select 2 as b").steps == []
    assert sql.run("create table w as with q as (select 1 as a) select * from q with data").tag == "SELECT"
    assert state_of(sql, "create table f (a, b) as select 1") == "42601"
    assert state_of(sql, "create table f as select 1 as a, 2 as a") == "42701"
    assert state_of(sql, "create table f as select $1 as a") == "42P02"


def test_like_copies_what_it_is_told_to() -> None:
    sql = Sql("""create table p (id int primary key); create table s (a int generated always as identity,
    b int default 7
        check (b > 1), c int generated always as (b + 1) stored, d int references p, unique (b), primary key (a));
        comment on column s.b is 'bee'; create index on s ((b + 1)) where b > 5;
        create table plain (z int, like s); create table whole (z int, like s including all);
        create table some_of (like s including all excluding indexes excluding comments, y int)""")
    plain, whole, some = sql.table("plain"), sql.table("whole"), sql.table("some_of")
    assert [column.name for column in plain.columns] == ["z", "a", "b", "c", "d"]
    assert all(column.default is None and column.generated is None and not column.identity for column in plain.columns)
    assert plain.has_hidden_key and not plain.checks and not plain.columns[1].is_nullable
    assert whole.primary_key == (2,) and whole.columns[1].identity == "always" and whole.columns[2].comment == "bee"
    assert whole.columns[1].sequence not in (None, sql.table("s").columns[0].sequence)
    assert not whole.foreign_keys
    generated = whole.columns[3].generated
    assert generated is not None and generated.bound == plan.Call(INT, "+", (plan.Column(INT, 3), plan.Literal(INT, 1)))
    key, index = whole.indexes
    assert key.columns[0].column == 3 and index.predicate is not None and index.state == "public"
    assert some.has_hidden_key and some.checks and not some.indexes and not some.columns[1].comment
    assert state_of(sql, "create table x (like nix)") == "42P01"


def test_collections_are_created_and_dropped(sql: Sql) -> None:
    note = sql.table("note")
    assert note.is_flexible and [column.type for column in note.columns] == [ANY, JSON]
    assert sql.run("create collection if not exists note").notices
    assert sql.run('create collection v with (validator = \'{"type": "object"}\')').tag == "CREATE COLLECTION"
    assert sql.table("v").validator == '{"$jsonSchema": {"type": "object"}}'
    sql.run('alter collection v set (validator = \'{"$or": [{"a": 1}, {"b": 1}]}\')')
    assert sql.table("v").validator == '{"$or": [{"a": 1}, {"b": 1}]}'
    sql.run("alter table v reset (validator)")
    assert sql.table("v").validator == ""
    assert state_of(sql, "alter table v set (validator = '[]')") == "22023"
    assert state_of(sql, "alter table v add column a int") == "42809"
    assert state_of(sql, "create collection w with (nix = 1)") == "22023"
    assert state_of(sql, "drop collection item") == "42809"
    sql.run("drop collection v")


# -------------------------------------------------------------------- CREATE INDEX


def index_parts(sql: Sql, text: str, table: str = "item") -> tuple[IndexColumn, ...]:
    sql.run(text)
    return sql.table(table).indexes[-1].columns


def test_an_index_records_its_columns_and_their_order(sql: Sql) -> None:
    parts = index_parts(
        sql, 'create index i on only item using btree (a desc, b collate "C" asc nulls first, (c), a desc nulls last)'
    )
    assert [(part.column, part.is_descending, part.nulls_first) for part in parts] == [
        (1, True, True),
        (2, False, True),
        (3, False, False),
        (1, True, False),
    ]
    made = sql.table("item").indexes[0]
    assert made.name == "i" and sql.work == [BuildIndex(sql.table("item").id, made.id)]


def test_an_index_records_its_expressions_and_gets_a_name(sql: Sql) -> None:
    lower, plus, text = index_parts(
        sql,
        "create unique index concurrently on item (lower(b), (a + 1), (doc ->> 'k')) "
        "nulls not distinct where a > 3 and b is not null",
    )
    assert [part.expression and part.expression.text for part in (lower, plus, text)] == [
        "lower(b)",
        "a + 1",
        "doc ->> 'k'",
    ]
    made = sql.table("item").indexes[0]
    assert made.is_unique and not made.nulls_distinct and made.name == "item_lower_expr_expr1_idx"
    assert made.predicate is not None and made.predicate.text == "a > 3 and b is not null"


def test_an_index_may_name_a_path(sql: Sql) -> None:
    assert index_parts(sql, 'create index on item (doc.a."B")') == (IndexColumn(4, path=("a", "B")),)
    assert sql.table("item").indexes[-1].name == "item_doc_a_B_idx"
    assert index_parts(sql, "create index on note (author.name desc, _id)", "note") == (
        IndexColumn(2, path=("author", "name"), is_descending=True, nulls_first=True),
        IndexColumn(1),
    )
    assert sql.table("note").indexes[-1].name == "note_author_name__id_idx"
    assert state_of(sql, "create index on item (b.x)") == "42809"


def test_index_options_are_recorded(sql: Sql) -> None:
    sql.run(
        "create index t on item (c) with (expire_after = '1 hour 0.5 seconds'); "
        "create index m on note (tags) with (multi_key)"
    )
    assert sql.table("item").indexes[0].ttl_s == 3600.5
    assert sql.table("note").indexes[0].is_multi_key
    for change, ttl_s in (("set (expire_after = '1 mon 1 day')", 31 * 86400), ("reset (expire_after)", None)):
        sql.run(f"alter index t {change}")
        assert sql.table("item").indexes[0].ttl_s == ttl_s
    sql.run("create index n on note (tags) with (multi_key = false)")
    assert not sql.table("note").indexes[1].is_multi_key
    assert sql.run("create index if not exists n on note (nix)").notices == ['relation "n" already exists, skipping']


def test_hash_and_brin_indexes_are_ordered_ones(sql: Sql) -> None:
    assert sql.run("create index on item (b text_pattern_ops, lower(b) varchar_pattern_ops)").notices == []
    for method in ("hash (b)", "brin (a int4_minmax_ops)"):
        assert "the index is an ordered one" in sql.run(f"create index on item using {method}").notices[0]
    assert state_of(sql, "create index on item (b no_such_ops)") == "42704"


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("on item (random())", "42P17"),
        ("on item ((c::date))", "42P17"),
        ("on item ((now()))", "42P17"),
        ("on item (((select 1)))", "0A000"),
        ("on item (count(a))", "42803"),
        ("on item (nix)", "42703"),
        ("on nix (a)", "42P01"),
        ("on item (a) where random() > 1", "42P17"),
        ("on item (a) where (select true)", "0A000"),
        ("on item (a) where a", "42804"),
        ("on item (a) with (nix = 1)", "22023"),
        ("on item (a) with (expire_after = '3 s')", "42P16"),
        ("on item (a) include (nix)", "42703"),
        ("on item (a) include ()", "42601"),
        ("on item using nix (a)", "42704"),
        ("on item (b nix)", "42704"),
        ('on item (b collate "nowhere")', "42704"),
        ("on item (a) where $1", "42P02"),
        ("item on item (a)", "42P07"),
    ],
)
def test_wrong_indexes_have_their_sqlstates(sql: Sql, text: str, state: str) -> None:
    assert state_of(sql, "create index " + text) == state


def test_index_of_a_view_is_refused(sql: Sql) -> None:
    assert state_of(sql, "create view v as select 1 as a; create index on v (a)") == "42809"


# -------------------------------------------------------------------- ALTER TABLE


def test_an_added_column_is_filled_only_where_needed(sql: Sql) -> None:
    sql.run(
        "alter table item add n int not null default 5, add column if not exists a text, add column v double "
        "precision default random(), add s serial, add t timestamptz default now()"
    )
    n, v, s, t = sql.table("item").columns[4:]
    assert (n.missing, n.is_nullable, v.missing) == (5, False, None)
    assert t.missing is not None and s.sequence is not None
    item = sql.table("item").id
    assert [work for work in sql.work if isinstance(work, FillColumn)] == [
        FillColumn(item, v.id),
        FillColumn(item, s.id),
    ]


def test_adding_an_existing_column_is_skipped_or_refused(sql: Sql) -> None:
    made = sql.run("alter table item add column if not exists a int unique check (a > 0)")
    assert made.notices == ['column "a" of relation "item" already exists, skipping']
    assert not sql.table("item").indexes and not sql.table("item").checks
    assert state_of(sql, "alter table item add a int") == "42701"


def test_an_added_column_brings_its_constraints(sql: Sql) -> None:
    sql.run("alter table item add owner bigint default 4 references customer unique check (owner > 3)")
    made = sql.table("item")
    assert [key.name for key in made.foreign_keys] == ["item_owner_fkey"]
    assert [type(work) for work in sql.work] == [BuildIndex, ValidateForeignKey, ValidateCheck]


def test_actions_are_done_in_postgresqls_order(sql: Sql) -> None:
    sql.run("alter table item add constraint positive check (z > 0), drop column a, add z int, add primary key (z)")
    made = sql.table("item")
    assert [column.name for column in made.columns] == ["b", "c", "doc", "z"]
    assert made.primary_key == (5,) and made.checks[0].name == "positive"
    assert [type(work) for work in sql.work] == [RewriteRows, ValidateCheck]


def test_columns_are_dropped_and_altered(sql: Sql) -> None:
    sql.run("alter table item alter column a set default 1 + 1, alter b set not null, alter c set default now()")
    a, b, _, _ = sql.table("item").columns
    assert a.default is not None and a.default.text == "1 + 1" and a.missing is None and not b.is_nullable
    assert sql.work == [ValidateNotNull(sql.table("item").id, b.id)]
    sql.run("alter table item alter a drop default, alter b drop not null")
    assert sql.table("item").columns[0].default is None and sql.table("item").columns[1].is_nullable
    assert sql.run("alter table item drop column if exists nix").notices == [
        'column "nix" of relation "item" does not exist, skipping'
    ]
    sql.run("create view v as select a from item")
    assert state_of(sql, "alter table item drop a") == "2BP01"
    sql.run("alter table item drop a cascade")
    assert sql.names.find("v") is None


def test_constraints_are_added_dropped_and_renamed(sql: Sql) -> None:
    sql.run("alter table item add constraint u unique (a), add check (a > 1), add foreign key (a) references customer")
    sql.run("alter table item rename constraint u to v; alter table item validate constraint v")
    assert sql.table("item").indexes[0].name == "v"
    sql.run("alter table item drop constraint v, drop constraint if exists nix, drop constraint item_a_fkey restrict")
    assert not sql.table("item").indexes and not sql.table("item").foreign_keys
    assert state_of(sql, "alter table item drop constraint nix") == "42704"
    assert state_of(sql, "alter table item validate constraint nix") == "42704"
    assert state_of(sql, "alter table item add constraint item_a_check check (a > 0)") == "42710"


def test_renames_check_kind_and_name(sql: Sql) -> None:
    sql.run("alter table item rename to thing; alter table thing rename column a to z; alter table thing rename b to y")
    assert [column.name for column in sql.table("thing").columns] == ["z", "y", "c", "doc"]
    sql.run(
        "create view v as select 1 as a; alter view v rename to w; alter table w rename to x; create sequence q; "
        "alter sequence q rename to r; create index i on thing (z); alter index i rename to j; create schema s; "
        "alter schema s rename to t"
    )
    assert sql.view("x") and sql.sequence("r") and sql.table("thing").indexes[0].name == "j"
    assert state_of(sql, "alter view thing rename to v") == "42809"
    assert state_of(sql, "alter table thing rename to customer") == "42P07"
    assert state_of(sql, "alter table thing rename z to y") == "42701"


def test_alter_if_exists_skips_with_a_notice(sql: Sql) -> None:
    for text in (
        "alter table if exists nix add a int",
        "alter index if exists nix rename to x",
        "alter sequence if exists nix cycle",
        "alter table if exists nix.t rename to x",
        "alter view if exists nix rename to x",
    ):
        made = sql.run(text)
        assert made.steps == [] and made.notices[0].endswith("does not exist, skipping")
    assert state_of(sql, "alter table nix add a int") == "42P01"
    assert state_of(sql, "alter index nix rename to x") == "42704"


@pytest.mark.parametrize(
    ("action", "state"),
    [
        ("alter a type serial", "42704"),
        ("alter nix type bigint", "42703"),
        ("set schema x", "3F000"),
        ("alter a add generated always as identity", "55000"),
        ("set (nix = 3)", "22023"),
        ("enable replica trigger x", "42704"),
        ("inherit x", "0A000"),
        ("alter constraint x deferrable", "42704"),
        ("alter a set default b", "0A000"),
        ("alter nix set default 1", "42703"),
        ("alter a set default 'x'", "22P02"),
        ("drop nix", "42703"),
        ("add constraint u unique using index i", "42704"),
        ("rename constraint nix to x", "42704"),
        ("rename nix to x", "42703"),
    ],
)
def test_wrong_alterations_have_their_sqlstates(sql: Sql, action: str, state: str) -> None:
    assert state_of(sql, "alter table item " + action) == state


# -------------------------------------------------------------------- sequences


def test_sequence_options_are_recorded(sql: Sql) -> None:
    sql.run(
        "create sequence if not exists q as smallint increment by -2 minvalue -10 no maxvalue start with -1 cache "
        "5 cycle owned by item.a"
    )
    made = sql.sequence("q")
    assert (made.increment, made.minimum, made.maximum, made.start, made.cache, made.is_cyclic) == (
        -2,
        -10,
        -1,
        -1,
        5,
        True,
    )
    assert made.owner == (sql.table("item").id, 1)
    sql.run("alter sequence q no cycle increment 1 maxvalue 50 start 7 restart with 9 owned by none")
    made = sql.sequence("q")
    assert (made.increment, made.minimum, made.maximum, made.start, made.is_cyclic, made.owner) == (
        1,
        -10,
        50,
        7,
        False,
        None,
    )
    assert sql.others == [Restart(made.id, 9)]
    sql.run("alter sequence q restart")
    assert sql.others == [Restart(made.id, None)]
    assert sql.run("create sequence if not exists q").notices


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("create sequence q increment 0", "22023"),
        ("create sequence q minvalue 1 minvalue 2", "42601"),
        ("create sequence q as text", "22023"),
        ("create sequence q as smallint maxvalue 40000", "22023"),
        ("create sequence q owned by nix.a", "42P01"),
        ("create sequence q owned by item.nix", "42703"),
        ("create sequence item", "42P07"),
        ("create sequence q restart", "42601"),
        ("alter sequence item cycle", "42809"),
        ("alter sequence nix cycle", "42P01"),
        ("create sequence q start with 1.5", "42601"),
    ],
)
def test_wrong_sequences_have_their_sqlstates(sql: Sql, text: str, state: str) -> None:
    assert state_of(sql, text) == state


# -------------------------------------------------------------------- views


def test_a_view_records_its_names_and_types(sql: Sql) -> None:
    sql.run("create view v (x) as select a, b from item where a > 3 ")
    made = sql.view("v")
    assert (made.column_names, made.column_types) == (("x", "b"), (INT, TEXT))
    assert made.text == "select a, b from item where a > 3" and made.depends_on == (sql.table("item").id,)
    sql.run("create view over as select x from v")
    assert sql.view("over").depends_on == tuple(sorted((sql.table("item").id, made.id)))
    assert state_of(sql, "create view v as select 1 as a") == "42P07"
    assert state_of(sql, "create view w (a, b) as select 1") == "42P10"
    assert state_of(sql, "create view w as select $1") == "42P02"
    assert state_of(sql, "create or replace view item as select 1 as a") == "42809"


def test_a_recursive_view_is_a_recursive_query(sql: Sql) -> None:
    sql.run('create recursive view "V" (n) as values (1) union all select n + 1 from "V" where n < 4')
    assert sql.view("V").column_names == ("n",)
    sql.run("create view again as " + sql.view("V").text)
    assert sql.view("again").query == sql.view("V").query


def test_replacing_a_view_updates_dependent_views_or_is_refused(sql: Sql) -> None:
    sql.run(
        "create schema s; create view s.v as select a from item; create view s.w as select a + 1 as a from s.v; "
        "create or replace view s.v as select a * 100 as a, b from item"
    )
    found = sql.names.find("w", "s")
    assert found is not None and sql.work == []
    assert "'*'" in repr(found) and "'+'" in repr(found)
    assert state_of(sql, "create or replace view s.v as select b as a from item") == "42P16"
    assert state_of(sql, "create or replace view s.v as select a from s.w") == "42P16"


# -------------------------------------------------------------------- DROP, COMMENT, TRUNCATE


def test_several_tables_are_dropped_together(sql: Sql) -> None:
    sql.run("create table o (c bigint references customer)")
    assert state_of(sql, "drop table customer") == "2BP01"
    sql.run("drop table o, customer restrict")
    made = sql.run("drop table if exists nix, nix.t, item cascade")
    assert made.notices == ['table "nix" does not exist, skipping', 'schema "nix" does not exist, skipping']
    assert [type(work) for work in sql.work] == [DropRange, DropRange]  # its rows, and their large values
    assert state_of(sql, "drop table nix") == "42P01"


def test_a_drop_of_the_wrong_kind_is_refused(sql: Sql) -> None:
    sql.run("create view v as select 1 as a; create sequence q; create index i on item (a)")
    for text in ("drop table v", "drop view item", "drop sequence v", "drop table q", "drop index item", "drop view q"):
        assert state_of(sql, text) == "42809"
    assert state_of(sql, "drop index customer_pkey") == "2BP01"
    sql.run("drop view v; drop sequence q; drop index concurrently if exists i, nix")
    assert not sql.table("item").indexes


def test_schemas_and_databases_are_created_and_dropped(sql: Sql) -> None:
    sql.run("create schema s; create table s.t (a int)")
    assert sql.run("create schema if not exists s").notices == ['schema "s" already exists, skipping']
    assert state_of(sql, "create schema s") == "42P06"
    assert state_of(sql, "create schema pg_mine") == "42939"
    assert state_of(sql, "drop schema s") == "2BP01"
    assert state_of(sql, "drop schema nix") == "3F000"
    assert sql.run("drop schema if exists nix, s cascade").notices == ['schema "nix" does not exist, skipping']
    assert sql.catalog.schema(1, "s") is None
    sql.run("create database d")
    assert sql.run("create database if not exists d").notices
    assert state_of(sql, "create database d") == "42P04"
    assert state_of(sql, "drop database main") == "2BP01"
    sql.run("drop database d; drop database if exists d")
    assert sql.catalog.database("d") is None


def test_comments_are_recorded_or_refused(sql: Sql) -> None:
    sql.run(
        "comment on table item is 'it''s'; comment on column public.item.b is 'bee'; comment on collection note is 'n'"
    )
    assert (sql.table("item").comment, sql.table("item").columns[1].comment) == ("it's", "bee")
    sql.run("comment on table item is null; comment on column item.b is ''")
    assert (sql.table("item").comment, sql.table("item").columns[1].comment) == ("", "")
    assert state_of(sql, "comment on column item.nix is 'x'") == "42703"
    assert state_of(sql, "comment on column item is 'x'") == "42809"


def test_truncate_clears_the_tables_that_it_reaches(sql: Sql) -> None:
    sql.run("create table o (id serial primary key, c bigint references customer); create table p (o int references o)")
    ids = {name: sql.table(name).id for name in ("customer", "o", "p", "item")}
    assert sql.run("truncate item").tag == "TRUNCATE TABLE"
    assert sql.others == [Clear((ids["item"],))]
    assert state_of(sql, "truncate customer") == "0A000"
    assert state_of(sql, "truncate table customer, only o") == "0A000"
    sql.run("truncate customer, o, public.p continue identity restrict")
    assert sql.others == [Clear((ids["customer"], ids["o"], ids["p"]))]
    made = sql.run("truncate table customer restart identity cascade")
    assert made.notices == ['truncate cascades to table "o"', 'truncate cascades to table "p"']
    assert sql.others == [Clear((ids["customer"], ids["o"], ids["p"])), Restart(sql.sequence("o_id_seq").id, None)]
    assert state_of(sql, "truncate nix") == "42P01"


def test_catalog_objects_are_decoded_as_they_were_encoded(sql: Sql) -> None:
    """The objects are what the store can keep."""
    from phantomdb.query.catalog.codec import decode, encode

    sql.run("""create table t (a int generated always as identity, b int default 7 check (b between 1 and 9),
    c text unique,
        d timestamptz default now()); create index on t (lower(c)) where b in (1, 2); create view v as
        with q as (select a, count(*) over (partition by b) from t) select * from q order by 1 limit 3""")
    for item in sql.catalog.objects.values():
        assert decode(encode(item), type(item)) == item
    assert any(isinstance(item, Table) for item in sql.catalog.objects.values())


# -------------------------------------------------------------------- with rows


@pytest.mark.slow
def test_ddl_fills_copies_truncates_and_checks_the_stored_rows() -> None:
    from tests.support.sql.database import sql_database

    with sql_database() as session:

        def values(query: str) -> list[tuple[object, ...]]:
            return [tuple(row) for row in session.execute(query)]

        session.execute(
            "alter table item add n int not null default 7, add s serial; create table copy as select id, "
            "n, s from item where id < 3; create view v as select id from copy"
        )
        assert values("select n, s from item order by id") == [(7, 1), (7, 2), (7, 3)]
        assert values("select * from copy order by id") == [(1, 7, 1), (2, 7, 2)]
        own = "relnamespace = 'public'::regnamespace"
        assert values(f"select relname from pg_class where relkind in ('r', 'v') and {own} order by relname") == [
            ("copy",),
            ("item",),
            ("v",),
        ]
        session.execute("truncate item, copy restart identity; insert into item (id) values (9)")
        assert values("select s from item") == [(1,)]
        assert values("select * from v") == []
        session.execute("alter sequence item_s_seq restart with 40; insert into item (id) values (10)")
        assert values("select s from item where id = 10") == [(40,)]
        assert state_of_session(session, "alter table item add check (n > 7)") == "23514"
        assert values("select count(*) from item") == [(2,)]


def state_of_session(session: SqlSession, text: str) -> str:
    with pytest.raises(QueryError) as caught:
        session.execute(text)
    return caught.value.sqlstate
