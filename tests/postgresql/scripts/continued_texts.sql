create function f() returns text language plpgsql as $$ declare x text := 'a' -- one
  'b'; begin x := x || 'c' -- it's the sécond
  -- and another
  'd' --
  'e'; return x || E'\t' -- more
  '\n' || '-- kept
' || ' -- too'; end $$;
select f();
create function g() returns text language plpgsql as $$ declare place text; begin raise exception 'a' -- one
  'b %', 'c' -- two

  'd'; exception when others then get diagnostics place = pg_context; return sqlerrm || place; end $$;
select g();
create function h() returns text language plpgsql as $$ declare x text; begin execute 'select ' -- one
  '1' into x; select x || 'a' -- two
  'b' into x; return x; end $$;
select h();
do $$ begin perform 'a' /* not this kind */
  'b'; end $$;
