create extension if not exists citext;
select name, exists(select * from pg_proc where proname = 'lower' and proargtypes = array[name::regtype]::oidvector)
    or exists(
        select * from pg_proc join pg_cast on array[casttarget]::oidvector = proargtypes
        where proname = 'lower' and castsource = name::regtype
    )
from unnest(array['character varying(255)', 'text', 'character(2)', 'citext', 'integer', 'bytea', 'uuid', 'date']) name;
select count(*) from pg_proc where proname = 'lower' and proargtypes = array['text'::regtype]::oidvector;
create table pair (a int, b int, primary key (b, a));
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey = '2 1';
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey = '1 2';
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey = '2 1';
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey in ('1', '2 1');
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey = '2 1'::pg_catalog.int2vector;
select count(*) from pg_index where indrelid = 'pair'::regclass and indkey::int2[] @> '{1}';
select indkey::int2vector::text, (indkey::int2vector)[0] from pg_index where indrelid = 'pair'::regclass;
select count(*) from pg_proc where proname = 'now' and proargtypes = '';
select ' 23  25 '::oidvector::text, ('23 25'::oidvector)[0], oidvectortypes('23 25'::oidvector), ''::oidvector::text;
select pg_typeof('1'::int2vector)::text, null::oidvector is null, array[23, 25]::oidvector::text;
select written::int2vector::text from (values ('1 2'), (null)) as t (written);
select '1 x'::int2vector;
select '40000'::int2vector;
create function first_of(oidvector) returns oid language sql as 'select $1[0]';
select first_of('23 25'::oidvector), first_of(proargtypes) from pg_proc where proname = 'first_of';
