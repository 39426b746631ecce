create table author(id serial primary key, name varchar(50) not null, born date);
create table book(id serial primary key, title text not null, author_id int references author(id), isbn char(13),
    price numeric(8,2) default 9.99, unique(title,author_id));
create index book_price on book(price);
create view cheap as select * from book where price<10;
select c.relname, c.relkind from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid=c.relnamespace where
    n.nspname='public' and c.relkind in ('r','v') order by 1;
select a.attname, pg_catalog.format_type(a.atttypid,a.atttypmod),
    a.attnotnull from pg_catalog.pg_attribute a where a.attrelid='book'::regclass and a.attnum>0 and not
    a.attisdropped order by a.attnum;
select pg_get_expr(d.adbin,d.adrelid) from pg_attrdef d join pg_attribute a on a.attrelid=d.adrelid and
    a.attnum=d.adnum where d.adrelid='book'::regclass and a.attname='price';
select conname, pg_get_constraintdef(oid) from pg_constraint where conrelid='book'::regclass order by conname;
select tc.constraint_name, tc.constraint_type, kcu.column_name, ccu.table_name,
    ccu.column_name from information_schema.table_constraints tc join information_schema.key_column_usage kcu on
    tc.constraint_name=kcu.constraint_name join information_schema.constraint_column_usage ccu on
    ccu.constraint_name=tc.constraint_name where tc.table_name='book' and tc.constraint_type='FOREIGN KEY';
select table_name, table_type from information_schema.tables where table_schema='public' order by 1;
select column_name, udt_name, character_maximum_length, numeric_precision, numeric_scale,
    column_default from information_schema.columns where table_name='book' order by ordinal_position;
select indexname, indexdef from pg_indexes where tablename='book' order by 1;
select tablename from pg_tables where schemaname='public' order by 1;
select viewname, definition is not null from pg_views where schemaname='public';
select sequencename, last_value from pg_sequences order by 1;
select pg_get_serial_sequence('book','id');
select setval(pg_get_serial_sequence('book','id'), coalesce(max(id),1), max(id) is not null) from book;
select typname, typtype from pg_type where typname in ('int4','text','bool') order by 1;
select oid::int, typname from pg_type where oid = 'int8'::regtype;
select current_setting('server_version_num')::int >= 150000, current_setting('TimeZone'), current_setting('nope',true);
select 'book'::regclass::oid = (select oid from pg_class where relname='book');
select has_table_privilege('book','select'), pg_table_is_visible('book'::regclass);
select relname, reltuples >= -1 from pg_class where relname='book';
select rolname is not null from pg_roles where rolname=current_user;
select nspname from pg_namespace where nspname='public';
select "author"."id", "author"."name" from "author" where upper("author"."name"::text) like upper('%a%') order by
    "author"."id" asc limit 21;
select (1) as "a" from "author" where "author"."id" = 1 limit 1;
select count('*') as "__count" from "author";
select count(*) from (select "author"."id" as "col1" from "author" group by "author"."id") subquery;
insert into "author" ("name","born") values ('A', '1990-01-01'::date), ('B', null) returning "author"."id";
insert into author default values;
insert into author (name) values (default);
select "author"."id", extract('year' from "author"."born" at time zone 'UTC') from author order by 1;
select (date_trunc('day', "author"."born"::timestamp at time zone 'UTC'))::date from author order by 1;
select "author"."name" from "author" where "author"."id" in (1,2) for update;
select "author"."name" from "author" where not ("author"."born" is null) and "author"."id" in (select u0."id" from
    "author" u0 where u0."name" = 'A');
update "author" set "name" = case when ("author"."id" = 1) then 'x' else "author"."name" end where "author"."id" in
    (1,2);
select name from author order by id;
select distinct on (name) name, id from author order by name, id;
select exists(select 1 as "a" from author where id=1 limit 1);
savepoint s1;
select coalesce(sum(price),0), 'a' in (select name from author) from book;
select array_agg(id) from author where name = any(array['x','B']);
select t.oid::regclass::text from pg_class t where t.relname='cheap';
select obj_description('book'::regclass,'pg_class'), col_description('book'::regclass,1);
set client_encoding to 'UTF8';
set standard_conforming_strings to on;
set datestyle to iso;
set application_name = 'x';
select set_config('search_path','public',false);
set local statement_timeout = 1000;
select 'a'::citext;
create table owning (id int generated always as identity primary key, name text);
create view owning_view as select id from owning;
create materialized view owning_copy as select id from owning;
create type owning_pair as (id int);
select pg_get_serial_sequence('owning', 'id'), pg_get_serial_sequence('owning_view', 'id'),
    pg_get_serial_sequence('owning_copy', 'id'), pg_get_serial_sequence('owning_pair', 'id'),
    pg_get_serial_sequence('owning_pkey', 'id'), pg_get_serial_sequence('owning_id_seq', 'is_called'),
    pg_get_serial_sequence('pg_class', 'oid'), pg_get_serial_sequence('information_schema.tables', 'table_name');
select pg_get_serial_sequence('owning_view', 'name');
select pg_get_serial_sequence('owning_pkey', 'name');
select pg_get_serial_sequence('pg_class', 'name');
