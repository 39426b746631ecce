create table t(id int primary key, a int[], m int[][], j jsonb, b text, n numeric(8,2), ts timestamptz, iv interval,
    u uuid, by bytea, bo bool);
insert into t values (1,'{1,2,3}','{{1,2},{3,4}}','{"a":{"b":[1,2,{"c":"x"}]},"k":null}','Hello World',12.5,
    '2024-03-10 08:00+01','1 day 02:00','a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11','\xdeadbeef',true),(2,null,null,
    '[1,"two",null,true]','',null,null,null,null,null,null),(3,'{}','{}','"str"','ümlaut',-0.01,
    '1999-12-31 23:59:59.999999+00','-3 months','00000000-0000-0000-0000-000000000000','',false);
select a[1], a[2:], a[:2], a[5], m[1][2], m[2:2][1:1], array_dims(m), array_ndims(m), array_upper(a,1),
    array_lower(a,1) from t order by id;
update t set a[2]=20, j['a']['z']='9' where id=1 returning a, j;
update t set a[5]=50 where id=1 returning a;
update t set j=j||'{"n":5}' where jsonb_typeof(j)='object' returning j->'n';
select j['a']['b'][0], j#>'{a,b,2,c}', j@?'$.a.b[*] ? (@ > 1)', jsonb_path_query_array(j,'$.a.b[*]'),
    j->-1 from t order by id;
select jsonb_path_query(j,'$.a.b[*]') from t where id=1;
select id from t where j @@ '$.a.b[0] == 1';
select jsonb_object_keys(j) from t where id=1 order by 1;
select jsonb_strip_nulls(j), jsonb_insert(j,'{a,b,1}','"new"'), j#-'{a,b}' from t where id=1;
select jsonb_array_elements('[1,{"a":2},"x"]'), jsonb_array_elements_text('[1,{"a":2},"x"]');
select json_build_array(1,'a',null,true,1.5), json_object('{a,b}','{1,2}'), json_object('{a,1,b,2}'),
    jsonb_build_object('k',array[1,2]), to_jsonb(row(1,'a')), array_to_json(array[[1,2],[3,4]]);
select jsonb_object_agg(id,b order by id), json_object_agg(b,id order by id) from t where id<>2;
select '{"a":1}'::jsonb = '{"a":1.0}'::jsonb, '[1,2]'::jsonb @> '[2]', '{"a":[1,2]}'::jsonb ?| array['a','x'],
    '{"a":1}'::jsonb ?& array['a','b'], '1'::jsonb::int, '"x"'::jsonb #>> '{}';
select * from jsonb_to_record('{"a":1,"b":[1,2],"c":"2024-01-01"}') as x(a int, b int[], c date);
select * from jsonb_populate_record(null::t, '{"id":9,"b":"z"}');
select id, extract(epoch from iv), iv*2, -iv, ts+iv, ts at time zone 'UTC' from t order by id;
select u, u::text, u > '00000000-0000-0000-0000-000000000001' from t order by id;
select by, length(by), encode(by,'hex'), encode(by,'base64'), by||'\x00', get_byte(by,0), sha256(by) from t where id=1;
select convert_from('\xc3bc','UTF8'), convert_to('ü','UTF8'), octet_length('ü'), char_length('ü'), bit_length('ü');
select bo::text, not bo, bo is true, bo is not false, bo is unknown, bo::int from t order by id;
select 'a' < 'B', 'a' < 'B' collate "C", 'abc' like 'a_c', 'abc' not like '%d', 'a\b' like 'a\\b', 'ABC' ilike 'a%';
select format('%s is %I and %L, %%, %5s|%-5s|%2$s','a','B c','d''e'), quote_ident('select'),
    quote_literal(E'a\'b\\'), quote_nullable(null);
select string_agg(x::text,'' order by x) from unnest(array[3,1,2]) x;
select unnest(array[1,2]), unnest(array['a','b','c']);
select * from unnest(array[1,2],array['a','b','c']) with ordinality as t(x,y,n);
select id, x from t, unnest(a) x order by id, x;
select id, x from t left join lateral unnest(a) with ordinality u(x,i) on true order by id, i;
select id, (select sum(x) from unnest(a) x) from t order by id;
select array(select id from t order by id desc), array[]::int[], array_fill(0,array[3]), array_cat(array[1],array[2,
    3]), array_prepend(0,array[1]), array_remove(array[1,2,1],1), array_replace(array[1,2,1],1,9),
    array_positions(array[1,2,1],1);
select array[1,2,3]=array[1,2,3], array[1,2]<array[1,3], array[1,null]=array[1,null], '{1,2}'::int[] <@ '{1,2,3}',
    2 = any('{1,2}'), 5 <> all('{1,2}'), 1 = all(array[]::int[]);
select row(1,2)=row(1,2), (1,2)<(1,3), (1,null) is null, row(null,null) is null, row(1,null) is not null, (1,
    2) in ((1,2),(3,4));
select case id when 1 then 'one' when 2 then 'two' end, case when id>2 then 'big' end from t order by id;
select 1 as "Weird Name", 2 as "select", 3 "x y", 4 as выбор;
select t.* from t where id=2;
select count(*), count(a), count(distinct b), sum(n), avg(n), max(ts), min(b) from t;
select id from t order by n desc nulls last, id;
select id from t order by b collate "C" desc;
select b, length(b), substr(b,1,3), position('o' in b), left(b,-1), lower(b), upper(b) from t order by id;
select n, n::int, n::text, n*2, n/3, round(n,1), n::float, -n, abs(n), to_char(n,'FM9990.00'), to_char(n,
    'L9990.00') is not null from t order by id;
select interval '1 day' + time '10:00', date '2024-01-01' + time '10:00', time '10:00' - time '08:30',
    time '23:00' + interval '2 hours', date '2024-01-01' + 5, 5 + date '2024-01-01';
select timestamp '2024-01-31' + interval '1 month' * 2, (timestamp '2024-03-31' - interval '1 month')::date,
    interval '1 day' / 2, interval '10:30' * 3;
select extract(century from date '2024-01-01'), extract(decade from date '2024-01-01'),
    extract(millennium from date '2024-01-01'), extract(microseconds from time '00:00:01.5'),
    extract(milliseconds from time '00:00:01.5'), extract(julian from date '2024-01-01'),
    extract(timezone from timestamptz '2024-01-01 00:00+02');
select to_char(timestamp '2024-11-05 03:04:05','YYYY-MM-DD"T"HH24:MI:SS'), to_char(timestamp '2024-11-05 03:04:05',
    'FMHH:MI am'), to_char(timestamp '2024-11-05','Month|MON|mon|D|DD|J|W'), to_char(timestamp '2024-11-05',
    'YY Y,YYY CC BC'), to_char(1e6,'FM9,999,999'), to_char(0,'FM999'), to_char(-0.5,'0.9'), to_char(123,'999D99'),
    to_char(15,'XX');
select make_time(8,15,23.5), make_timestamp(2013,7,15,8,15,23.5), make_interval(years=>1,mins=>5),
    make_timestamptz(2013,7,15,8,15,23.5,'UTC');
select greatest('a','b'), least(date '2024-01-01','2023-01-01'), greatest(1,2.5,null);
select bool_or(id>2), bit_and(id), bit_xor(id), array_agg(id order by id) filter (where id>1), string_agg(b,
    '|' order by id desc), every(id>0) from t;
select regr_slope(y,x), regr_intercept(y,x), covar_pop(y,x), corr(y,x) from (values (1,2),(2,4),(3,7)) v(x,y);
select id, sum(id) over (order by id rows between 1 preceding and 1 following),
    avg(id) over (order by id rows unbounded preceding), count(*) over (), lead(id,1,99) over (order by id),
    nth_value(id,2) over (order by id), percent_rank() over (order by id), cume_dist() over (order by id),
    dense_rank() over (order by id/2) from t order by id;
select id, sum(id) over (order by id range between 1 preceding and current row),
    sum(id) over (order by id groups between 1 preceding and current row exclude current row) from t order by id;
select sum(distinct x), count(distinct x), avg(distinct x) from (values (1),(1),(3)) v(x);
select x, count(*) from (values (1),(1),(3)) v(x) group by x having count(*)>1;
select 1 where false union all select 2;
select * from (values (1,2)) v(a,b) natural join (values (1,3)) w(a,c);
select * from (values (1),(2)) v(a) full join (values (2),(3)) w(a) using (a) order by a;
select * from (values (1),(2)) v(a) cross join (values ('x')) w(b) order by a;
table t order by id limit 1;
select 1.0/0;
select 2147483647+1;
select 9223372036854775807+1;
select 'x'::int[];
select '{1,2'::int[];
select ''::jsonb;
select '2024-02-30'::date;
select '25:00'::time;
select array[1,2][1:1][1];
select nonesuch(1);
select 1 +;
select a.b from t;
select id from t where id = 'x';
select * from t order by 99;
select 1 group by 2;
select sum(sum(id)) from t;
select id, max(id) from t;
select (select id from t);
insert into t(id) values (1);
insert into t(id,n) values (8,1234567.891);
insert into t(id) values (null);
drop table nope;
drop table if exists nope;
