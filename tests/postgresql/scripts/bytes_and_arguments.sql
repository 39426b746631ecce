-- in both executors: functions of bytes, and arrays as arguments
select 'abc'::bytea like '_b_', 'abc'::bytea not like 'a%'::bytea, 'a_c'::bytea like 'a$__' escape '$'::bytea, '\xff00'::bytea ~~ '__', 'a'::bytea !~~ 'b';
select boolsend(true), int2send(1::int2), int4send(-2), int8send(3), float4send(1.5), float8send(0.1), numeric_send(12.50), textsend('é');
select unistr('\db99');
select unistr('\+2FFFFF');
select array[1, 'NaN', null]::float8[], array[1, 'x']::text[];
select float4send('7038531e-32'), float4send('82381273e-35'), float4send(7038531e-32), float4send('16777217'), float4send('16777217.000000001');
