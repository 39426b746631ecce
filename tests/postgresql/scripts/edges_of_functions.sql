SELECT x, tand(x)::text, cotd(x)::text FROM generate_series(-360, 360, 45) x ORDER BY x;
SELECT round(7e3000, -3001) = 1e3001, trunc(7e3000, -3001), round(3e-2500, 2500) = 3e-2500, trunc(3e-2500, 9999999) > 0;
SELECT sqrt(1.000000000000005)::text, sqrt(99999999999999999900000000000000000)::text, sqrt(2.0)::text, sqrt(0.0)::text;
SELECT to_char('infinity'::real, '999.99'), to_char('nan'::real, '999.9999'), to_char('-infinity'::float8, '99.99');
SELECT (interval '3 4:05' minute to second)::text, (interval '3 -4:05' minute to second)::text;
SELECT (interval '4:05:06' minute to second)::text, (interval '4:05.5')::text, (interval '1 day -4:05.25')::text;
SELECT day, zone, (day AT TIME ZONE zone AT TIME ZONE 'UTC')::text, (day AT TIME ZONE 'UTC' AT TIME ZONE zone)::text,
    ((day || ' ' || zone)::timestamptz AT TIME ZONE 'UTC')::text
FROM unnest('{2005-01-01, 2005-07-01, 2011-03-27 02:30, 2012-07-01, 2014-10-26 01:30, 2020-07-01}'::timestamp[]) day,
    unnest('{MSK, msd, VET, YEKT, CLT, EST}'::text[]) zone;
SELECT (timestamptz '2020-01-01 12:00 UTC+3')::text, (timestamptz '2020-01-01 12:00 est-01:30')::text;
SELECT regexp_match('forest', 'for|forest'), substring('forest' from 'fo?(?:ores)?'), regexp_match('ab', 'a|ab|[|]');
SELECT regexp_replace('a<=b<c', '<|<=', '.', 'g'), regexp_split_to_array(e'a\r\nb', '\r|\r\n'), 'ab' ~ '^(a|ab)$';
SELECT regexp_match('<a><b>', '<.*?>');
SELECT '2001:db8::'::inet - '::1'::inet;
SELECT '{10:30+00}'::timetz[]::text, '{10:30+00}'::timetz[] < '{11:00+00}', '{10.0.0.1/32}'::inet[] = '{10.0.0.1}';
SELECT (date '-infinity' + timetz '10:30+00')::text, to_char(1.5, ''), to_char(1.5::real, ''), to_char(1, '');
SELECT regexp_instr('ab', 'c*', 3), regexp_instr('ab', 'c*', 4), regexp_count('ab', 'c*', 4), regexp_substr('ab', 'c*', 9);
SELECT convert_to('a', 'hex');
SET search_path = pg_catalog;
SELECT current_schema::text;
RESET search_path;
BEGIN ISOLATION LEVEL REPEATABLE READ, DEFERRABLE;
COMMIT AND CHAIN;
SHOW transaction_deferrable;
SAVEPOINT a;
SET TRANSACTION READ ONLY;
ROLLBACK TO a;
SHOW transaction_read_only;
SET TRANSACTION READ ONLY;
RELEASE a;
SHOW transaction_read_only;
COMMIT;
SHOW transaction_deferrable;
select to_timestamp('00:00:00', 'HH24:MI:SS')::time, to_timestamp('10:30 PM', 'HH12:MI AM')::time;
select extract(month from to_date('March', 'Month')), to_char(to_date('11', 'MM'), 'Mon'), to_char(to_date('24.12.', 'DD.MM.'), 'MM-DD');
select to_date('13', 'MM');
