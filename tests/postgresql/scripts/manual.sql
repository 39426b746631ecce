select 'Post'||'greSQL', 'Value: '||42, 'text' is normalized, U&'\0061\0308bc' is nfd normalized, bit_length('jose'),
    char_length('josé'), lower('TOM'), normalize(U&'\0061\0308bc', nfc), octet_length('josé'),
    overlay('Txxxxas' placing 'hom' from 2 for 4), position('om' in 'Thomas'), substring('Thomas' from 2 for 3),
    substring('Thomas' from 3), substring('Thomas' for 2), substring('Thomas' from '...$'),
    substring('Thomas' similar '%#"o_a#"_' escape '#'), trim(both 'xyz' from 'yxTomxx'), trim(leading from '  a'),
    trim('  a  '), upper('tom');
select btrim('xyxtrimyyx','xyz'), concat('abcde',2,null,22), concat_ws(',','abcde',2,null,22),
    format('Hello %s, %1$s','World'), initcap('hi THOMAS'), left('abcde',2), length('jose'), lpad('hi',5,'xy'),
    ltrim('zzzytest','xyz'), md5('abc'), parse_ident('"SomeSchema".someTable'), quote_ident('Foo bar'),
    quote_literal(E'O\'Reilly'), quote_literal(42.5), quote_nullable(null), regexp_count('123456789012','\d\d\d',2), regexp_instr('ABCDEF','c(.)(..)',1,1,0,'i'), regexp_instr('ABCDEF','c(.)(..)',1,1,0,'i',2);
select format('Testing %s, %s, %s, %%','one','two','three'), format('INSERT INTO %I VALUES(%L)','Foo bar',
    E'O\'Reilly'), format('|%10s|','foo'), format('|%-10s|','foo'), format('|%*s|',10,'foo'), format('|%*s|',-10,'foo'), format('|%-*s|',10,'foo'), format('Testing %3$s, %2$s, %1$s','one','two','three'), format('|%*2$s|','foo',10,'bar'), format('|%1$*2$s|','foo',10,'bar'), format('Testing %3$s, %2$s, %s','one','two','three');
select '\x123456'::bytea || '\x789a00bcde'::bytea, btrim('\x1234567890'::bytea,'\x9012'::bytea),
    overlay('\x1234567890'::bytea placing '\002\003'::bytea from 2 for 3),
    position('\x5678'::bytea in '\x1234567890'::bytea), substring('\x1234567890'::bytea from 3 for 2),
    bit_count('\x1234567890'::bytea), get_bit('\x1234567890'::bytea,30), get_byte('\x1234567890'::bytea,4),
    length('\x1234567890'::bytea), set_bit('\x1234567890'::bytea,30,0), set_byte('\x1234567890'::bytea,4,64),
    sha224('abc'::bytea), convert('text_in_utf8','UTF8','LATIN1'), encode('123\000\001','escape'), decode('MTIzAAE=',
    'base64'), encode('\x1234','hex');
select 'abc' like 'abc', 'abc' like 'a%', 'abc' like '_b_', 'abc' like 'c', 'abc' similar to 'abc',
    'abc' similar to 'a', 'abc' similar to '%(b|d)%', 'abc' similar to '(b|c)%', '-abc-' similar to '%\mabc\M%',
    'xabcy' similar to '%\mabc\M%', 'abcd' ~ 'a.*d', 'abcd' !~* 'X', 'abcd' ~ '(b|d)';
select to_char(timestamp '2002-04-20 17:31:12.66','HH12:MI:SS'), to_char(interval '15h 2m 12s','HH24:MI:SS'),
    to_char(125,'999'), to_char(125.8::real,'999D9'), to_char(-125.8,'999D99S'), to_date('05 Dec 2000',
    'DD Mon YYYY'), to_number('12,454.8-','99G999D9S'), to_timestamp('05 Dec 2000','DD Mon YYYY');
select to_char(-0.1,'99.99'), to_char(-0.1,'FM9.99'), to_char(-0.1,'FM90.99'), to_char(0.1,'0.9'), to_char(12,
    '9990999.9'), to_char(12,'FM9990999.9'), to_char(485,'999'), to_char(-485,'999'), to_char(485,'9 9 9'),
    to_char(1485,'9,999'), to_char(1485,'9G999'), to_char(148.5,'999.999'), to_char(148.5,'FM999.999'),
    to_char(148.5,'FM999.990'), to_char(3148.5,'9G999D999'), to_char(-485,'999S'), to_char(-485,'999MI'),
    to_char(485,'999MI'), to_char(485,'FM999MI'), to_char(485,'PL999'), to_char(485,'SG999'), to_char(-485,'SG999'),
    to_char(-485,'9SG99'), to_char(-485,'999PR'), to_char(485,'L999'), to_char(485,'RN'), to_char(485,'FMRN'),
    to_char(5.2,'FMRN'), to_char(482,'999th'), to_char(485,'"Good number:"999'), to_char(485.8,
    '"Pre:"999" Post:" .999'), to_char(12,'99V999'), to_char(12.4,'99V999'), to_char(12.45,'99V9'),
    to_char(0.0004859,'9.99EEEE');
select date '2001-09-28'+7, date '2001-09-28'+interval '1 hour', date '2001-09-28'+time '03:00',
    interval '1 day'+interval '1 hour', timestamp '2001-09-28 01:00'+interval '23 hours',
    time '01:00'+interval '3 hours', -interval '23 hours', date '2001-10-01'-date '2001-09-28', date '2001-10-01'-7,
    date '2001-09-28'-interval '1 hour', time '05:00'-time '03:00', time '05:00'-interval '2 hours',
    timestamp '2001-09-28 23:00'-interval '23 hours', interval '1 day'-interval '1 hour',
    timestamp '2001-09-29 03:00'-timestamp '2001-07-27 12:00', interval '1 second'*900, interval '1 day'*21,
    interval '1 hour'*3.5, interval '1 hour'/1.5;
select age(timestamp '2001-04-10',timestamp '1957-06-13'), date_bin('15 minutes',timestamp '2001-02-16 20:38:40',
    timestamp '2001-02-16 20:05:00'), date_part('hour',timestamp '2001-02-16 20:38:40'), date_part('month',
    interval '2 years 3 months'), date_trunc('hour',timestamp '2001-02-16 20:38:40'), date_trunc('day',
    timestamptz '2001-02-16 20:38:40+00','Australia/Sydney'), date_trunc('hour',
    interval '2 days 3 hours 40 minutes'), extract(hour from timestamp '2001-02-16 20:38:40'),
    extract(month from interval '2 years 3 months'), isfinite(date '2001-02-16'), justify_days(interval '35 days'),
    justify_hours(interval '27 hours'), justify_interval(interval '1 mon -1 hour'), make_date(2013,7,15),
    make_interval(days=>10), make_time(8,15,23.5), make_timestamp(2013,7,15,8,15,23.5), to_timestamp(1284352323);
select (date '2001-02-16', date '2001-12-21') overlaps (date '2001-10-30', date '2002-10-30'), (date '2001-02-16',
    interval '100 days') overlaps (date '2001-10-30', date '2002-10-30'), (date '2001-10-29',
    date '2001-10-30') overlaps (date '2001-10-30', date '2001-10-31');
select extract(century from timestamp '2000-12-16 12:21:13'), extract(day from interval '40 days 1 minute'),
    extract(decade from timestamp '2001-02-16'), extract(dow from timestamp '2001-02-16'),
    extract(epoch from timestamptz '2001-02-16 20:38:40.12-08'), extract(epoch from interval '5 days 3 hours'),
    extract(isodow from timestamp '2001-02-18'), extract(isoyear from date '2006-01-01'),
    extract(julian from timestamp '2006-01-01 12:00'), extract(microseconds from time '17:12:28.5'),
    extract(millennium from timestamp '2001-02-16'), extract(milliseconds from time '17:12:28.5'),
    extract(second from time '17:12:28.5');
select timestamp '2001-02-16 20:38:40' at time zone 'America/Denver',
    timestamptz '2001-02-16 20:38:40-05' at time zone 'America/Denver',
    timestamptz '2001-02-16 20:38:40-05' at time zone 'Asia/Tokyo' at time zone 'America/Chicago',
    timestamp '2001-02-16 20:38:40' at time zone interval '-08:00';
select case when true then 1 else 1/0 end, coalesce(null,null,'x'), nullif('value','(none)'), greatest(1,5,3),
    least(null,2), num_nonnulls(1,null,2), num_nulls(1,null,2);
select 5 <==> 3;
select array_position(array['sun','mon','tue'],'mon'), array_positions(array['A','A','B','A'],'A'), array_prepend(1,
    array[2,3]), array_remove(array[1,2,3,2],2), array_replace(array[1,2,5,4],5,3), array_to_string(array[1,2,3,null,
    5],',','*'), array_upper(array[1,8,3,7],1), cardinality(array[[1,2],[3,4]]), trim_array(array[1,2,3,4,5,6],2),
    unnest(array[['foo','bar'],['baz','quux']]);
select '[{"a":"foo"},{"b":"bar"},{"c":"baz"}]'::json->2, '[{"a":"foo"},{"b":"bar"},{"c":"baz"}]'::json->-3,
    '{"a":{"b":"foo"}}'::json->'a', '[1,2,3]'::json->>2, '{"a":1,"b":2}'::json->>'b',
    '{"a":{"b":["foo","bar"]}}'::json#>'{a,b,1}', '{"a":{"b":["foo","bar"]}}'::json#>>'{a,b,1}';
select '{"a":1,"b":2}'::jsonb@>'{"b":2}'::jsonb, '{"b":2}'::jsonb<@'{"a":1,"b":2}'::jsonb,
    '{"a":1,"b":2}'::jsonb?'b', '["a","b","c"]'::jsonb?'b', '{"a":1,"b":2,"c":3}'::jsonb?|array['b','d'],
    '["a","b","c"]'::jsonb?&array['a','b'], '["a","b"]'::jsonb||'["a","d"]'::jsonb,
    '{"a":"b"}'::jsonb||'{"c":"d"}'::jsonb, '[1,2]'::jsonb||'3'::jsonb, '{"a":"b"}'::jsonb||'42'::jsonb,
    '[1,2]'::jsonb||jsonb_build_array('[3,4]'::jsonb), '{"a":"b","c":"d"}'::jsonb-'a',
    '["a","b","c","b"]'::jsonb-'b', '{"a":"b","c":"d"}'::jsonb-'{a,c}'::text[], '["a","b"]'::jsonb-1,
    '["a",{"b":1}]'::jsonb#-'{1,b}', '{"a":[1,2,3,4,5]}'::jsonb@?'$.a[*] ? (@ > 2)',
    '{"a":[1,2,3,4,5]}'::jsonb@@'$.a[*] > 2';
select * from json_array_elements('[1,true,[2,false]]');
select * from json_array_elements_text('["foo","bar"]');
select json_array_length('[1,2,3,{"f1":1,"f2":[5,6]},4]'), jsonb_array_length('[]');
select * from json_each('{"a":"foo","b":"bar"}');
select json_extract_path('{"f2":{"f3":1},"f4":{"f5":99,"f6":"foo"}}','f4','f6'),
    json_extract_path_text('{"f2":{"f3":1},"f4":{"f5":99,"f6":"foo"}}','f4','f6');
select * from json_object_keys('{"f1":"abc","f2":{"f3":"a","f4":"b"}}');
select * from json_to_recordset('[{"a":1,"b":"foo"},{"a":"2","c":"bar"}]') as x(a int,b text);
select jsonb_set('[{"f1":1,"f2":null},2,null,3]','{0,f1}','[2,3,4]',false), jsonb_set('[{"f1":1,"f2":null},2]',
    '{0,f3}','[2,3,4]'), jsonb_set_lax('[{"f1":1,"f2":null},2,null,3]','{0,f1}',null),
    jsonb_set_lax('[{"f1":99,"f2":null},2]','{0,f3}',null,true,'return_target'), jsonb_insert('{"a":[0,1,2]}',
    '{a,1}','"new_value"'), jsonb_insert('{"a":[0,1,2]}','{a,1}','"new_value"',true),
    json_strip_nulls('[{"f1":1,"f2":null},2,null,3]');
select jsonb_path_exists('{"a":[1,2,3,4,5]}','$.a[*] ? (@ >= $min && @ <= $max)','{"min":2,"max":4}'),
    jsonb_path_match('{"a":[1,2,3,4,5]}','exists($.a[*] ? (@ >= $min && @ <= $max))','{"min":2,"max":4}'),
    jsonb_path_query_array('{"a":[1,2,3,4,5]}','$.a[*] ? (@ >= $min && @ <= $max)','{"min":2,"max":4}'),
    jsonb_path_query_first('{"a":[1,2,3,4,5]}','$.a[*] ? (@ >= 3)'), json_typeof('-123.4'),
    json_typeof('null'::json), jsonb_typeof('[]');
select jsonb_path_query('{"a":[1,2,3]}','$.a[*] ? (@ >= 2)'), jsonb_path_query('[1,2,3]','$[last]'),
    jsonb_path_query('{"x":[2.85,-14.7]}','$.x[*].abs()'), jsonb_path_query('{"a":"b"}','$.keyvalue()') is not null,
    jsonb_path_query('[1,"1.5"]','$[1].double()'), jsonb_path_query('{"h":1.7}','$.h.floor()'),
    jsonb_path_query('["abc","abd"]','$[*] ? (@ like_regex "^ab.*c")'), jsonb_path_query('["John Smith","Mary"]',
    '$[*] ? (@ starts with "John")'), jsonb_path_query('{"m":[11,15]}','$.m.size()'), jsonb_path_query('[1,2]',
    '$[*] + 3');
select 2^10, 2.0^3, |/25.0, ||/64.0, @-5.0, 91&15, 32|3, 17#5, ~1, 1<<4, 8>>2, 5%4, 4/2, 5.0/2;
select abs(-17.4), cbrt(64.0), ceil(42.2), ceil(-42.8), degrees(0.5), div(9,4), exp(1.0), factorial(5), floor(-42.8),
    gcd(1071,462), lcm(1071,462), ln(2.0), log(100), log(2.0,64.0), min_scale(8.4100), mod(9,4), pi(), power(9,3),
    radians(45.0), round(42.4), round(42.4382,2), round(1234.56,-1), scale(8.4100), sign(-8.4), sqrt(2),
    trim_scale(8.4100), trunc(42.8), trunc(42.4382,2), width_bucket(5.35,0.024,10.06,5), width_bucket(now(),
    array['yesterday','today','tomorrow']::timestamptz[]);
select acos(1), acosd(0.5), asin(1), asind(0.5), atan(1), atand(1), atan2(1,0), atan2d(1,0), cos(0), cosd(60),
    cot(0.5), cotd(45), sin(1), sind(30), tan(1), tand(45), sinh(1), cosh(0), tanh(1), asinh(1), acosh(1), atanh(0.5);
select 2 between 1 and 3, 2 not between symmetric 3 and 1, 1 is distinct from null, null is not distinct from null,
    1.5 is null, true is true, null::boolean is true, null::boolean is not unknown;
select true and null, null and false, null or true, not null::boolean;
create table weather(city varchar(80), temp_lo int, temp_hi int, prcp real, date date);
insert into weather values ('San Francisco',46,50,0.25,'1994-11-27'),('San Francisco',43,57,0.0,'1994-11-29'),
    ('Hayward',37,54,null,'1994-11-29');
select city, (temp_hi+temp_lo)/2 as temp_avg, date from weather order by city, date;
select city, count(*), max(temp_lo) from weather where city like 'S%' group by city having max(temp_lo) > 40;
select city, count(*) filter (where temp_lo < 45), max(temp_lo) from weather group by city order by city;
select distinct city from weather order by city;
select w1.city, w1.temp_lo as low, w2.city, w2.temp_lo from weather w1 join weather w2 on w1.temp_lo < w2.temp_lo
    and w1.temp_hi > w2.temp_hi order by 1,2;
select city, prcp, prcp::text, prcp*2, sum(prcp) over () from weather order by date, city;
select 'foo' 'bar';
select dollar.$1 from (select 1) dollar;
select timestamp 'January 8, 1999', '1999-01-08'::date, 'January 8, 1999'::date, '1/8/1999'::date,
    '1999-Jan-08'::date, '08-Jan-1999'::date, '19990108'::date, '990108'::date, '1999.008'::date, 'J2451187'::date,
    '04:05:06.789'::time, '040506'::time, '04:05 PM'::time, '1999-01-08 04:05:06 -8:00'::timestamptz,
    'January 8 04:05:06 1999 PST'::timestamptz, 'allballs'::time;
select '1.5e3'::numeric, '0x1A' is not null, 'NaN'::numeric = 'NaN'::numeric, 'Infinity'::float8, '-inf'::float8,
    1e400::numeric > 0, (-1.5)::int, 1.5::int, 2.5::int, 2.5::float8::int, round(2.5::numeric), round(2.5::float8);
select 'yes'::boolean, 'off'::boolean, '1'::boolean, 'f'::boolean, 'tru'::boolean;
select e'\\xDEADBEEF'::bytea, 'abc \153\154\155 \052\251\124'::bytea;
select array[1,2,3+4], array[array[1,2],array[3,4]], array[1,2,22.7]::integer[],
    array(select 2*x from generate_series(1,3) x), '{{1,2,3},{4,5,6}}'::int[], '{"breakfast", consulting}'::text[];
select '{{1,2,3},{4,5,6}}'::int[], array_to_json('{{1,5},{99,100}}'::int[]), ' { {a} }'::text[],
    array_dims('{{{1}}}'::int[]), ('{{1,2},{3,4}}'::int[])[2][1], '{}'::int[], array_length('{{1,2},{3,4}}'::int[],2);
select unnest('{{1,2},{3,4}}'::int[]);
select * from (values ('a.b'),('a1b')) t(v) where v similar to 'a[.]b';
