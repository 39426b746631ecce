-- in both executors
create table deed (id serial primary key, xact xid8 not null default pg_current_xact_id(), unique (xact));
insert into deed (xact) values ('10'), ('9'), ('0');
insert into deed (xact) values ('9');
select id, xact::text, pg_typeof(xact)::text from deed order by deed.xact;
select min(xact)::text, max(xact)::text, count(distinct xact) from deed;
select id from deed where (xact, id) > ('9'::xid8, 1) order by xact;
select id from deed where xact = any ('{9,0}') order by id;
select to_jsonb(deed), xact::text::bigint + 1 from deed order by id;
select xact + 1 from deed;
select sum(xact) from deed;
select xact::bigint from deed;
select data_type::text, udt_name::text from information_schema.columns where table_name = 'deed' order by 2;
delete from deed;
begin;
insert into deed default values;
insert into deed (xact) values (pg_current_xact_id()) on conflict (xact) do nothing;
select count(*) from deed where xact = pg_current_xact_id();
commit;
create function is_older(xid8) returns boolean language plpgsql as $$
declare own xid8 := pg_current_xact_id(); begin return $1 < own; end $$;
select is_older(xact), is_older(pg_current_xact_id()) from deed;
select pg_typeof(coalesce(pg_current_xact_id(), xact))::text, pg_current_xact_id() > xact from deed;
select from deed where xact = 1.5;
