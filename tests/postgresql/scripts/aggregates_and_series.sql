create table g(k int, v text, n numeric, d date, j jsonb);
insert into g values (1,'b',1.50,'2024-01-02','{"a":1}'),(1,'a',2.0,'2024-01-01','[1]'),(2,null,null,null,null),(2,
    'c',0.25,'2024-03-01','"x"'),(3,'a',5,null,'null');
select k, array_agg(v order by v desc), array_agg(n order by d nulls first), string_agg(v,',' order by n desc),
    json_agg(n order by n), jsonb_agg(v order by k,v) from g group by k order by k;
select array_agg(v), array_agg(distinct v), string_agg(distinct v,'-'), count(distinct n),
    array_agg(distinct k order by k desc) from g;
select string_agg(v, ',' order by v), string_agg(n::text,' ' order by n nulls first), array_agg(d order by d),
    jsonb_agg(j order by k) from g;
select jsonb_object_agg(k::text||coalesce(v,''), n) from g;
select json_object_agg(k, v order by v) from g where k<>2;
select percentile_cont(0.5) within group (order by n), percentile_disc(0.5) within group (order by v),
    mode() within group (order by v), percentile_cont(array[0.1,0.9]) within group (order by k) from g;
select k, bool_or(v is null), every(n>0), corr(k,n), regr_count(n,k), stddev(n), var_pop(n), max(v), min(d),
    max(j::text) from g group by k order by k;
select array_agg(x order by x desc) from generate_series(1,5) x;
select x, x*1.50 as y, (x*1.50)::text from generate_series(1,3) x;
select string_agg(x::text, ',') from generate_series(0.5,2.0,0.5) x;
select g.k, s.x from g, generate_series(1,g.k) s(x) order by g.k, s.x;
select g.k, s.x from g left join lateral generate_series(2,g.k) s(x) on true order by g.k, s.x;
select d::date from generate_series(date '2024-01-30', date '2024-02-02', interval '1 day') d;
select t.d::date, count(g.k), coalesce(sum(n),0) from generate_series(timestamp '2024-01-01','2024-01-04',
    '1 day') t(d) left join g on g.d=t.d group by 1 order by 1;
select * from unnest(array['x','y']) with ordinality t(v,i) where i=2;
select key, value from jsonb_each('{"a":1.50,"b":null}');
select * from jsonb_array_elements('[1,null,{"a":2}]') with ordinality;
select k, e from g, jsonb_array_elements(case when jsonb_typeof(j)='array' then j else '[]' end) e;
select regexp_matches('a1b2','([a-z])(\d)','g');
select * from regexp_split_to_table('a b c',' ') w order by w desc;
select * from string_to_table('a,b',',') x;
select generate_series(1,3), 'x';
select count(*) from generate_series(1,100000);
select sum(x) from generate_series(1,10) x where x%2=0;
select a.x, b.y from generate_series(1,2) a(x), generate_series(1,2) b(y) order by 1,2;
select array(select x*x from generate_series(1,4) x);
select * from generate_series(1,0);
select * from generate_series(null,3);
select * from generate_series(1,3,0);
select k from g where k in (select generate_series(2,5)) order by k;
select exists(select 1 from generate_series(1,3) x where x=2);
insert into g(k) select x from generate_series(10,12) x returning k;
update g set v='new' from generate_series(10,11) x where g.k=x returning k;
delete from g where k in (select x from generate_series(10,20) x);
select json_agg(t order by t.v) from (select k, v from g where k=1) t;
select string_agg(v, ',' order by v collate "C") filter (where k=1) from g;
select k, array_agg(n) over (order by n) from g where n is not null order by n;
create table h(g int, x int, t text);
insert into h values (1,1,'a'),(1,3,'b'),(1,3,'a'),(1,5,null),(2,null,'c'),(2,2,'a'),(2,2,'b');
select rank(3) within group (order by x), dense_rank(3) within group (order by x), percent_rank(3) within group (order by x), cume_dist(3) within group (order by x) from h;
select g, rank(3) within group (order by x desc), dense_rank(4) within group (order by x desc nulls last), percent_rank(2) within group (order by x nulls first), cume_dist(2) within group (order by x desc) from h group by g order by g;
select rank(3, 'b') within group (order by x, t desc), dense_rank(3, 'b') within group (order by x, t), cume_dist(3, 'b') within group (order by x, t) from h;
select rank(null) within group (order by x), dense_rank(null) within group (order by x desc) from h;
select rank(3) within group (order by x) filter (where t = 'a'), percent_rank(9) within group (order by x) filter (where g = 7) from h;
select rank('b') within group (order by t), rank(1, 2) within group (order by x) from h;
select g from h group by g having rank(2) within group (order by x) > 1 order by 1;
create table many as select x as id, 'a'::char(3) as code, array[x] as list from generate_series(1, 15000) x;
select min(code) over w, max(list) over w from many window w as (order by id rows 1 preceding) order by id limit 2;
