-- in both executors
create table pay (id int primary key, price money, tips money[]);
insert into pay values (1, '$1,234.5', '{1,"$2,000"}'), (2, 3.305, null), (3, '(7)', '{}'), (4, null, null), (5, 2, null);
select id, price, price::text, price::numeric, tips from pay order by price;
select sum(price), min(price), max(price), count(distinct price) from pay;
select price + '1', price - price, price * 3, 2 * price, coalesce(price, '0') from pay order by id;
select id from pay where price > '3' and price < 2000::money order by id;
select '92233720368547758.07'::money, '-92233720368547758.08'::money, ' $ -1 '::money, '1-'::money, '.5'::money;
select '92233720368547758.08'::money;
select '92233720368547758.07'::money + '0.01';
select '1e3'::money;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'pay'::regclass and attnum > 1 order by attnum;
create table rule (id int, path jsonpath);
insert into rule values (1, 'lax $.a[*] ? (@ > 1 && !(@ == 5))'), (2, 'strict $.b."c d"[0 to last, 1]'), (3, '$.**{2}');
insert into rule values (4, 'no path at all');
insert into rule values (4, '@.a');
insert into rule values (4, '');
select id, path::text from rule order by id;
select jsonb_path_query_array('{"a": [1, 2, 5]}', path) from rule where id = 1;
select x::jsonpath::text from (values ('1 + 2 * -3'), ('(1 + 2).type()'), ('$ ? (@.a like_regex "x" flag "si")'), ('-$.a - 1.50'),
    ('$ ? (exists (@.x) || (@ != $y) is unknown)'), ('$.* ? (@ starts with "a")'), ('1 - (2 - 3)'), ('$.a == null')) t(x);
create table span (id int, y interval year, ym interval year to month, dh interval day to hour, ms interval minute to second(1),
    s interval(0), hours interval hour[]);
insert into span values (1, '3', '1-2', '1 12', '2:03.26', '1.5 s', '{"90 min"}');
insert into span select 2, v, v, v, v, v, array[v] from (values (interval '-1 year -14 mons 3 days -04:05:06.55')) t(v);
select * from span order by id;
update span set dh = dh + interval '90 minutes' returning dh;
select id from span where ms = '00:02:03.3';
select interval '5' hour, interval '1.26' second(1), '1 day 01:02'::interval day, s::interval minute from span order by id;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'span'::regclass and attnum > 1 order by attnum;
select interval_type, datetime_precision from information_schema.columns where table_name = 'span' order by ordinal_position;
select '::ffff:10.1.2.3'::inet::text, '::1'::inet::text, '10.0.0.1/8'::inet::text;
create type state as enum ('open', 'closed');
create type door as enum ('closed', 'open');
select 'open'::state < 'open'::door;
create table login (who name);
insert into login values (repeat('x', 70)) returning length(who);
select '"pg_catalog"."int4"'::regtype::text, '"pg_catalog"."_text"'::regtype::text;
