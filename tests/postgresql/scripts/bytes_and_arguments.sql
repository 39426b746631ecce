-- in both executors: functions of bytes, and arrays as arguments
select 'abc'::bytea like '_b_', 'abc'::bytea not like 'a%'::bytea, 'a_c'::bytea like 'a$__' escape '$'::bytea, '\xff00'::bytea ~~ '__', 'a'::bytea !~~ 'b';
select boolsend(true), int2send(1::int2), int4send(-2), int8send(3), float4send(1.5), float8send(0.1), numeric_send(12.50), textsend('é');
select unistr('\db99');
select unistr('\+2FFFFF');
select array[1, 'NaN', null]::float8[], array[1, 'x']::text[];
select float4send('7038531e-32'), float4send('82381273e-35'), float4send(7038531e-32), float4send('16777217'), float4send('16777217.000000001');
create table listed (id int, tags text[], numbers int[]);
insert into listed values (1, '{a,b}', '{1,null,3,4}'), (2, '{}', '{}'), (3, null, null);
select concat(variadic numbers), concat_ws('-', variadic tags), jsonb_build_array(variadic numbers), jsonb_build_object(variadic tags),
  json_build_array(variadic tags)::text, jsonb_extract_path_text('{"a": {"b": 5}}', variadic tags), num_nulls(variadic numbers),
  format('x', variadic tags) from listed order by id;
select format('%s+%s', variadic array[1, 2]), concat(variadic array[[1, 2], [3, 4]]), jsonb_extract_path('{"a": 1}', variadic array['a']);
select concat(variadic 10);
select upper(variadic array['a']);
select array_fill(7, array[2, 3]), array_fill(null::text, array[1, 2]), array_fill(1, array[2, 0]), array_fill(1, array[0, 2]);
select timestamptz(date '1994-01-01', timetz '11:00-5'), timestamptz(date '1994-01-01', time '11:00');
select timestamptz(1, 2);
-- a subscript is rounded
select (array['a', 'b', 'c'])[floor(n::float8 / 2) + 1], (array[7, 8, 9])[n * 0.5] from generate_series(1, 7) n;
