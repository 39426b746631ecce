"""What an expression costs for each row in the row executor, against PostgreSQL.

    python -m asv_bench.postgresql.expressions [REGEX]

It prints microseconds of processor time, the scan included, for the expressions that match. It needs Linux.
"""

from __future__ import annotations

import re
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import psycopg

from asv_bench.support.clocks import own_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import postgres
from phantomdb import dbapi

RUNS = 5
SETUP = """
CREATE EXTENSION hstore;
CREATE EXTENSION ltree;
CREATE TYPE e AS ENUM ('a', 'b', 'c');
CREATE TABLE x (n int PRIMARY KEY, s text, d numeric(10, 2), f float8, t timestamptz, day date, i interval, u uuid,
    j jsonb, a int[], e e);
INSERT INTO x SELECT n, 'name ' || n, n / 7.0, n / 7.0, now() - n * interval '1 min', current_date - n,
    n * interval '1 s', gen_random_uuid(), jsonb_build_object('a', n, 'b', jsonb_build_object('c', 'x')), ARRAY[n, 2],
    'b' FROM generate_series(1, {rows}) n;
CREATE TABLE y AS SELECT n, f, t, day::text AS ymd, to_char(t, 'DD Mon YYYY HH24:MI:SS') AS clock, d::money AS m,
    ('top.a' || n % 10 || '.b' || n || '.leaf')::ltree AS l, int4range(n, n + 9) AS r, numrange(d, d + 1) AS nr,
    tstzrange(t, t + i) AS tr, hstore(ARRAY['a', n::text, 'name', s, 'colour', 'red']) AS h FROM x"""
SCALARS = """
    lower(s); upper(s); s||'x'; s||n; concat(s,'-',n); concat_ws(',',s,n); format('%s-%s',s,n); substr(s,2,3);
    left(s,3); length(s); trim(s); replace(s,'a','b'); split_part(s,' ',2); lpad(n::text,8,'0'); md5(s);
    s like '%12%'; s ilike '%AB%'; s ~ '1+2'; regexp_replace(s,'1','x'); position('1' in s); n::text;
    (n::text)::int; d::text; d::float8; d::int; f::numeric; f::text; u::text; (u::text)::uuid; t::text; t::date;
    t::timestamp; (t::text)::timestamptz; d+1; d*d; d/3; round(d,1); round(f); abs(n); greatest(n,5);
    least(t,now()); nullif(n,3); power(2,n%10); floor(f); n&4; -n; t+interval '1 day'; t+i; t-now();
    n*interval '1 second'; (n||' seconds')::interval; make_interval(secs=>n); i>interval '1 hour';
    extract(epoch from t); extract(year from t); date_trunc('day',t); to_char(t,'YYYY-MM-DD'); to_timestamp(n);
    t at time zone 'UTC'; day+1; day<t; age(t); j->>'a'; (j->>'a')::int; j->'b'->>'c'; j#>>'{b,c}'; j @> '{"a":5}';
    j ? 'a'; j||'{"z":1}'; j-'a'; jsonb_set(j,'{a}','1'); j::text; (j::text)::jsonb; jsonb_typeof(j);
    jsonb_build_object('a',n,'s',s,'t',t); json_build_object('a',n,'s',s,'t',t); jsonb_build_array(n,s);
    to_jsonb(x); row_to_json(x); to_jsonb(s); array[n,1]; a[1]; 5=any(a); a@>array[5]; a&&array[5]; cardinality(a);
    array_length(a,1); a||n; array_to_string(a,','); e<'c'; e::text; gen_random_uuid(); random();
    clock_timestamp(); row(n,s); (n,s)>(5,'a'); n between 3 and 7; s::varchar(50); n::bigint; n::numeric(12,2)"""
AGGREGATES = """
    sum(d); avg(n); max(t); array_agg(n); string_agg(s,','); json_agg(x); jsonb_agg(x); json_agg(s order by n);
    jsonb_object_agg(s,n); count(distinct u); bool_or(n>3)"""
OF_OTHER_TYPES = """
    to_date(ymd,'YYYY-MM-DD'); to_timestamp(clock,'DD Mon YYYY HH24:MI:SS'); l ~ '*.a5.*'; l ~ 'top.*{1}.b1*.!x';
    l <@ 'top.a5'; m+m; m*3; m*1.19; m*f; m/3; m/1.19; r @> 5; r && '[5,50)'; r -|- '[5,50)'; r * '[5,5000)'; lower(r);
    int4range(n,n+1); tr @> now(); tr && tr; tstzrange(t,null); nr @> 5.0; h->'name'; h ? 'a'; h @> 'a=>5';
    h ?| '{a,b}'; h||'z=>1'; h-'a'::text; akeys(h)"""
QUERIES = {
    expression.strip(): template.format(expression)
    for expressions, template in (
        (SCALARS, "SELECT count({}) FROM x"),
        (AGGREGATES, "SELECT {} IS NULL FROM x"),
        (OF_OTHER_TYPES, "SELECT count({}) FROM y"),
    )
    for expression in expressions.split(";")
}


def microseconds(execute: Callable[[str], object], clock: Callable[[], float], query: str, rows: int) -> float:
    """For each row, in the fastest run."""
    times = []
    for _ in range(RUNS):
        start = clock()
        execute(query)
        times.append(clock() - start)
    return min(times) / rows * 1e6


def main(wanted: str, rows: int) -> None:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        server = postgres(stack, Path(folder, "postgres"), False)
        peer = stack.enter_context(psycopg.connect(server.target, autocommit=True))
        peer_clock = partial(own_s, peer.info.backend_pid)
        db = dbapi.connect(f"{folder}/phantomdb", autocommit=True, durability="none")
        stack.callback(db.close)
        peer.execute(SETUP.format(rows=rows))
        db.execute(SETUP.format(rows=rows))
        db.execute("SET phantomdb.executor = row")
        print("PhantomDB PostgreSQL ratio")
        for expression, query in QUERIES.items():
            if re.search(wanted, expression):
                ours = microseconds(db.execute, time.thread_time, query, rows)
                theirs = microseconds(peer.execute, peer_clock, query, rows)
                print(f"{ours:9.1f} {theirs:10.2f} {ours / theirs:5.1f}  {expression}", flush=True)


if __name__ == "__main__":
    parser = Parser(__doc__, tiny="--rows 20")
    parser.add_argument("regex", nargs="?", default="")
    parser.add_argument("--rows", type=int, default=10_000)
    options = parser.parse_args()
    main(options.regex, options.rows)
