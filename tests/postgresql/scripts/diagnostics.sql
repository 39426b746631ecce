create domain positive as int not null check (value > 0);
create table t (id int primary key, p positive);
create function bodies(context text) returns text[] language sql as $$ select array(select line from unnest(string_to_array(context, E'\n')) line where line like 'PL/pgSQL%') $$;
create function here(a int, b varchar) returns text as $$
declare
  s text; other int; begin

  get diagnostics s = pg_context; return s; end $$ language plpgsql;
create function caller() returns setof text[] as $$ begin
  return next bodies(here(1, 'a')); for i in 1..4 loop
    if i > 0 then
      return next
        bodies(here(1, 'a')); end if; end loop; declare
    s text; begin
    s := here(1, 'a'); return next bodies(s); end; end $$ language plpgsql;
select * from caller();
select bodies(here(1, 'a')) from generate_series(1, 5);
create function caught(statement text) returns text[] as $$ declare c text; s text; d text; begin
  execute statement; return null; exception when others then
  get stacked diagnostics c = pg_exception_context, s = schema_name, d = pg_datatype_name; return bodies(c) || s || d; end $$ language plpgsql;
select caught('select 1 / 0');
select caught('insert into t values (1, 1), (1, 1)');
select caught('insert into t values (1, 0)');
select caught('insert into t values (1, null)');
select caught('select 0::positive');
select caught($a$ do $$ begin
  raise 'no' using schema = 's', datatype = 'd'; end $$ $a$);
select caught($a$ do $$ declare n int := 2; begin
  while 1 / n >= 0 loop
    n := n - 1; end loop; end $$ $a$);
select caught($a$ do $$ begin
  perform 1 / 0; exception when others then
  raise; end $$ $a$);
select caught($a$ do $$ declare n int := 1 / 0; begin end $$ $a$);
select caught($a$ do $$ begin for i in 1..2 loop continue when i / 0 = 1; end loop; end $$ $a$);
select caught($a$ do $$ declare p positive := 1; begin begin perform 1 / 0; exception when others then end; p
  := 0; end $$ $a$);
create function refuse() returns trigger as $$ begin
  assert new.id < 5; raise 'no'; end $$ language plpgsql;
create trigger refuse before insert on t for each row execute function refuse();
select caught('insert into t values (1, 1)') from generate_series(1, 4);
select bodies(here(1, 'a'));
