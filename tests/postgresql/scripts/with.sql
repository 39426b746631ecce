create table e(id int primary key, boss int, name text, pay numeric);
insert into e values (1,null,'a',10.50),(2,1,'b',5),(3,1,'c',7.25),(4,2,'d',1.0),(5,4,'e',2);
with s as (select boss, sum(pay) p from e group by boss) select a.boss, a.p,
    b.p from s a left join s b on b.boss=a.boss+1 order by 1 nulls first;
with s as (select id, pay from e) select (select max(pay) from s) mx,
    count(*) from s where pay > (select avg(pay) from s);
with recursive t as (select id, name, 0 lvl from e where boss is null union all select e.id, e.name,
    lvl+1 from e join t on e.boss=t.id) select * from t order by lvl, id;
with recursive t(id,total) as (select id, pay from e where id=5 union all select e.id,
    t.total+e.pay from t join e c on c.id=t.id join e on e.id=c.boss) select id, total::text from t order by total;
with recursive t(n) as (select 1.0 union all select n*1.5 from t where n<10) select n, n::text from t;
with recursive t(n) as (select 1 union select (n*3)%10 from t) select n from t order by n;
with recursive t(n) as (select 1 union all select n+1 from t) select n from t limit 5;
with recursive a(n) as (select 1 union all select n+1 from a where n<3), b as (select n*10 m from a) select * from a,
    b order by 1,2;
with recursive t(n, path) as (select 1, array[1] union all select n+1,
    path||n+1 from t where n<4) select * from t order by n;
with recursive r as (select 1 i union all select i+1 from r where i<5) select a.i,
    b.i from r a join r b on a.i=b.i*2 order by 1;
with recursive r as (select 1 i, 1::bigint f union all select i+1, f*(i+1) from r where i<15) select max(f) from r;
with x as (select 1 a), y as (select a+1 b from x), z as (select a, b from x, y) select * from z, x order by 1;
with x as materialized (select random() r) select a.r=b.r from x a, x b;
with recursive months as (select date '2024-01-01' m union all select (m+interval '1 month')::date from months where
    m<'2024-04-01') select m, (select count(*) from e where id=extract(month from m)) from months order by m;
with recursive t as (select id, boss from e where id=5 union select e.id, e.boss from e,
    t where e.id=t.boss) select string_agg(id::text,'>' order by id) from t;
select id, (with recursive u as (select e.id x union all select x-1 from u where x>1) select sum(x) from u) from e
    order by id;
with recursive f(a,b) as (select 0::numeric,1::numeric union all select b,
    a+b from f where b<1e20) select max(a) from f;
with d as (select * from e where pay>2) update e set pay=0 where id in (select id from d) and exists(select 1 from
    d) returning id;
with recursive bom as (select 1 as part, 2.50 as qty union all select part+1,
    qty*0.5 from bom where part<4) select part, qty, sum(qty) over (order by part) from bom order by part;
create table log1(id int, a int);
create table log2(id int);
insert into log2 with c as (insert into log1 values (1, 2) returning id) select id from c;
with c as (insert into log1 values (1, 2) returning id) insert into log2 select id from c returning id;
insert into log2 with c as (select id from log1) select id + 1 from c returning id;
select mode(id) from log1;
select id from log1 order by null;
-- a subquery of all columns has the name of its only one
WITH n(own) AS (SELECT 1) SELECT (TABLE n), (SELECT * FROM (SELECT 2 AS two) AS s), (SELECT 1), (VALUES (1)),
    (SELECT own + 1 FROM n), (SELECT count(*) + 1 FROM n), (SELECT 1 UNION SELECT 1), (SELECT 'a');
