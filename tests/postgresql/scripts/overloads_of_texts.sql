create function f(name, name, text default null) returns text as $$ select 'three' $$ language sql;
create function f(name, text default null) returns text as $$ select 'two' $$ language sql;
select f('a'), f('a', 'b'), f('a', 'b'::name), f('a', 'b'::text), f('a', 'b'::varchar), f('a', 'b', 'c');
