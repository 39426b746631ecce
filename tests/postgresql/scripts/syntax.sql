create table m(k int, v text);
insert into m values (1,'a'),(2,'b'),(3,'c');
select * from m tablesample system (100) order by k;
select k from m where k in (select generate_series(1,2)) order by k;
select * from m, lateral (select m.k*2 as d) x where d>2 order by k;
select (m).v from m order by k;
select m.*::text from m order by k;
select count(m.*), count(m) from m;
select k, (select v from m m2 where m2.k=m.k+1) nxt from m order by k;
select string_agg(v, '' order by k desc) from m;
select max(v), min(v), max(k::text) from m;
select k, v from m order by case when v='b' then 0 else 1 end, v;
select k from m order by -k;
select k+1 as k from m order by k;
select k as x from m order by x+0;
select v, k from m order by 2 desc limit all;
select k from m limit (select 2) offset 1;
select distinct k%2 from m order by 1;
select distinct v from m order by k;
select k%2 as g, sum(k) from m group by g having sum(k)>2 order by g;
select k, sum(k) from m group by 1 order by sum(k) desc;
select sum(k) from m having count(*) > 5;
select 1 having true;
select count(*) from m where exists (select 1 where m.k>1);
select * from m where (k,v) = (1,'a');
select * from m where k = any(values (1),(2)) order by k;
select * from m natural join (values (1,'a')) z(k,v);
select a.k from m a left join m b on a.k=b.k+1 where b.k is null;
select * from (m a join m b on a.k=b.k) j(x,y,z,w) order by x;
select * from m a join m b using (k) order by k;
select a.k, b.k from m a, m b where a.k<b.k order by 1,2;
with a as materialized (select 1 x), b as not materialized (select x+1 y from a) select * from a,b;
with recursive f(a,b) as (values (0,1) union all select b,a+b from f where b<50) select a from f;
with recursive t(n) as (select 1 union select (n*2)%7 from t) select * from t order by n;
with recursive r as (select k, v, 1 d from m where k=1 union all select m.k, r.v||m.v,
    d+1 from m join r on m.k=r.k+1) select * from r order by d;
select * from m where v > all(select 'a') order by k;
select 'it''s', 'a' 'b';
select 'a'
'b';
select 1 --comment
, 2 /* c /* nested */ */;
select 1e-3, .5, 5., 1.e2;
select -2^2, -2::int^2, 2^3^2, not true = false, 1 = 1 is true, 1 < 2 = true;
select 7 / 2 * 2, 7 % 4 * 2, 2 + 3 || 'x', 'x' || 2 + 3;
select 5 & 3 | 8, 1 << 3, ~5, 5 # 1, 17 >> 2;
select '10' + 5, '10'::text || 5, 10 || '5';
select true > false, 'a' between 'a' and 'b', null between 1 and 2;
select cast(null as int) is null, cast('  12  ' as int), cast(12.5 as int), cast(13.5 as int), cast(true as text),
    cast('yes' as bool), cast(0 as bool);
select current_date = now()::date, current_time is not null, localtime is not null, current_timestamp = now(),
    statement_timestamp() >= now(), clock_timestamp() >= now(), timeofday() is not null;
select date '2024-01-01' < timestamp '2024-01-01 00:00:01', date '2024-01-01' = '2024-01-01',
    timestamp '2024-01-01' = date '2024-01-01';
select extract(epoch from '2024-01-01 00:00+01'::timestamptz), to_timestamp(0),
    '2024-07-01 12:00'::timestamptz at time zone 'Europe/Paris';
set timezone to 'America/New_York';
select * from pg_timezone_names where name='Europe/Berlin';
reset timezone;
prepare p(int) as select * from m where k=$1;
execute p(2);
deallocate p;
create table arr(a int[3], b text[]);
insert into arr values ('{1,2,3,4}', array['x','y,z','"q"',null,'null','']);
select * from arr;
select b[2], b[4] is null, b[5] from arr;
select a[2:3], a[-1], a[:2] from arr;
select 1 in (select 2), 1 not in (select null::int), not exists(select);
values (1,2),(3);
select case 1 when 1.0 then 'same' end, case when null then 1 end, case when false then 1 else 2.5 end;
select pg_typeof(1), pg_typeof(1.5), pg_typeof('a'), pg_typeof('a'::text), pg_typeof(null), pg_typeof(array[1]),
    pg_typeof(now()), pg_typeof(1::bigint+1), pg_typeof(1/2.0::real), pg_typeof(current_date - 1), pg_typeof(sum(1)),
    pg_typeof(avg(1)), pg_typeof(count(*));
CREATE TABLE left_side (k int, a text);
CREATE TABLE right_side (k int, b text);
INSERT INTO left_side VALUES (1, 'one'), (2, 'two');
INSERT INTO right_side VALUES (2, 'zwei'), (3, 'drei');
SELECT shared.k, shared.*, left_side.k, * FROM left_side FULL JOIN right_side USING (k) AS shared ORDER BY 1;
SELECT row_to_json(shared)::jsonb FROM left_side JOIN right_side USING (k) AS shared;
SELECT shared.k, shared IS NULL FROM right_side r LEFT JOIN (left_side JOIN right_side USING (k) AS shared) ON r.k = shared.k ORDER BY r.k;
SELECT shared.a FROM left_side JOIN right_side USING (k) AS shared;
SELECT * FROM left_side JOIN right_side USING (k) AS left_side;
SELECT shared.k FROM (left_side JOIN right_side USING (k) AS shared) AS hiding;
