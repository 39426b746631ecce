-- in both executors: character(n), its blanks, and the other members of the family of text
create table c(id int primary key, a char(5), b char(3), v varchar(6), t text, u bpchar, w varchar, ac char(3)[], av
  varchar(4)[], aw varchar[], q "char", n name);
insert into c values (1,'ab','ab','ab ','ab ','ab  ','ab ','{a,"b "}','{a,"b "}','{x}','abc','nm'),(2,'ab  ','a','ab','ab','ab','ab','{"a ",b}','{a,b}','{}','','ab'),(3,'',' ','','',' ',null,null,null,null,null,null),(4,e'ab\t',' a',e'ab\t','é','é ','é','{}','{}','{}','z','x');
select * from c order by id;
select id, a=b, a=v, a=t, v=t, a=u, u=t, u=v, a=w, a=n, a='ab   ', v='ab', u='ab' from c order by id;
select id, a<b, a<v, a<t, a>'ab', a between 'ab' and 'ab ' from c order by id;
select id, length(a), char_length(a), octet_length(a), bit_length(a), length(u), octet_length(u), length(v) from c
  order by id;
select id, a like 'ab', a like 'ab%', a like 'ab   ', a like '_____', a ilike 'AB   ', a ~ 'b$', a ~ ' $', a similar to 'ab', a not like 'ab', a ~* 'B ', t like a, a like any('{ab}'), a like all(array['ab   ']) from c order by id;
select id, a||b, a||'x', 'x'||a||1, concat(a,b,'|'), concat_ws('|',a,b), format('%s|%L|%I',a,a,a), upper(a), reverse(a), left(a,4), rpad(a,4,'x'), position(' ' in a), substr(a,1,4), md5(a), quote_literal(a), ascii(a), replace(a,' ','x') from c order by id;
select a, count(*) from c group by a order by a;
select count(*) from (select distinct u from c) x;
select count(distinct u), count(distinct a), count(distinct ac), min(a), max(a), string_agg(a,'|' order by id), array_agg(a order by id), array_agg(v order by id), array_agg(w order by id), max(v), max(w) from c;
select x.id,y.id from c x join c y on x.a=y.b order by 1,2;
select x.id,y.id from c x join c y on x.a=y.v order by 1,2;
select x.id,y.id from c x join c y on x.a=y.t order by 1,2;
select x.id,y.id from c x join c y on x.u=y.u order by 1,2;
select id from c where a in (select v from c where id=1) order by 1;
select id from c where a in (select b from c) order by 1;
select id from c where a in ('ab ','x') order by 1;
select id from c where a = any(array['ab ','x']::char(4)[]) order by 1;
select id from c where a = any('{"ab ",x}') order by 1;
select id from c where a = any(array['ab ','x']) order by 1;
select id from c where v = any(array['ab','x']) order by 1;
select a::text from (select a from c union select b from c) x order by x.a;
select a from c where id=1 union all select t from c where id=1;
select t from c where id=1 union all select a from c where id=1;
select a from c where id=1 union all select v from c where id=1;
select v from c where id=1 union all select a from c where id=1;
select count(*) from (select a from c intersect select b from c) x;
select id, coalesce(a,b), coalesce(a,t), coalesce(a,v), coalesce(v,a), coalesce(a,'x'), case when id=1 then a else 'x ' end, nullif(a,'ab'), greatest(a,b), least(a,'ab'), coalesce(v,w), coalesce(v,t), coalesce(t,v), coalesce(v,'x') from c order by id;
select id, ac, av, ac='{a,b}', av='{a,b}', ac @> '{a}', 'a'=any(ac), ac[1], av[1], array_position(ac,'b'), array_to_string(ac,'|'), ac::text, ac::text[], av::text[], av||'c'::varchar, ac||'c'::char(2), array_remove(ac,'a'), av[1:1] from c order by id;
select array[a], array[v], array[w], array[a,b], array[v,w], array[v,t], array(select v from c where id=1), array[n],
  array[q] from c where id=1;
select unnest(ac), unnest(av), unnest(aw) from c where id=1;
select to_jsonb(a), to_jsonb(ac), row(a,b)::text, jsonb_build_object('a',a) from c where id=1;
select row(a,b)=row('ab','ab '), a is distinct from 'ab ', case a when 'ab ' then 1 end from c order by id;
select id, rank() over (order by u), count(*) over (partition by u) from c order by id;
create table k(a char(4) primary key, u bpchar unique);
insert into k values ('a','a');
insert into k values ('a ','b');
insert into k values ('b','a ');
insert into k values ('abcde','c');
insert into k values ('abcd   ','c  ');
select * from k where a='a  ';
select * from k where a='a'::text;
select * from k where a='a '::text;
select * from k where a='a '::varchar;
select * from k where u='c';
select * from k where a like 'a%' order by a;
select * from k where a like 'a %' order by a;
select * from k where a like 'a' order by a;
create table f(a char(6) references k, v varchar references k);
insert into f values ('a', 'a');
insert into f values ('a', 'a ');
insert into f values ('b', null);
delete from k where a='a';
insert into k values ('a  ','z') on conflict (a) do update set u=excluded.u returning *;
alter table c alter a type char(7);
alter table c alter b type text;
alter table c alter t type char(4);
select a,b,t from c order by id;
select column_name, data_type, udt_name, character_maximum_length, character_octet_length from information_schema.columns where table_name='c' order by ordinal_position;
select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid='c'::regclass and attnum>0 order by
  attnum;
select 'ab'::char, char 'abc', 'a'::character(3), 1::char(3), '12 '::char(4)::int, true::char(2), N'ab ', 'a '::bpchar='a'::bpchar, bpchar('a '::text);
insert into c(id,q) values (9,'\377');
select q from c where id=9;
select c from c where id=1;
select id, a::text, a::varchar(4), a::char(2), a::char(7), a::bpchar, t::bpchar, v::char(4), a::name, u::text from c
  where id < 9 order by id;
select 65::"char", 'A'::"char"::int, ''::"char", '\101'::"char", '\377'::"char", '\000'::"char", 'ab'::text::"char", 'a'::"char"::text;
select pg_typeof(av), pg_typeof(array[v]), pg_typeof(array[a, b]), pg_typeof(array[[t]]::varchar[]),
  pg_typeof(coalesce(v, w)), pg_typeof('{a}'::_text) from c where id = 1;
select array_agg(distinct a order by a) from c;
