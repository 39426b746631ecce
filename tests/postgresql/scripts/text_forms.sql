-- in both executors: the texts of values, read and written at their edges
CREATE TABLE m (id serial PRIMARY KEY, t timestamptz);
INSERT INTO m (t) VALUES ('0002-01-01 00:00Z'), ('1850-01-31 12:00:00.5Z'), ('1969-12-30 23:59:59.999999Z'), (NULL),
    ('2024-03-30 01:30:00Z'), ('2024-10-27 00:30:00Z'), ('2024-10-27 01:30:00 +00'), ('2024-11-03 04:00:00.01-00:30');
SET TimeZone = 'Europe/Berlin';
SELECT t::text, to_jsonb(m)::text, row_to_json(m)::text, t::date::timestamptz::text, t::time::text FROM m ORDER BY id;
SELECT (t + interval '1 day')::text, (t + interval '1 mon -1 day 1 us')::text, date_trunc('hour', t)::text FROM m ORDER BY id;
SET TimeZone = 'America/St_Johns';
SELECT to_json(t)::text, to_char(t, 'YYYY-MM-DD DDDth FMMM OF TZ'), date_trunc('second', t)::text FROM m ORDER BY id;
SELECT (t AT TIME ZONE 'Australia/Lord_Howe')::text, t::timestamp::timestamptz::text FROM m ORDER BY id;
SELECT floor(extract(epoch FROM t) / 3600)::text, extract(epoch FROM t)::text, extract(ms FROM t)::text,
    (extract(epoch FROM t) * 1000)::text, extract(epoch FROM t::date)::text, extract(timezone FROM t)::text,
    round(extract(year FROM t) / 7, 12)::text, div(extract(epoch FROM t), 0.7)::text FROM m ORDER BY id;
SELECT sum(extract(second FROM t))::text, round(avg(extract(epoch FROM t)), 4)::text FROM m;
RESET TimeZone;
SELECT jsonb_build_array('infinity'::date, '-infinity'::timestamptz, 'NaN'::numeric, 1.5e20::float8, 1e-7::real, NULL,
    ARRAY['null'::jsonb, NULL], 5::oid, '\x01'::bytea, jsonb_build_object(1.50, true, false, ROW(1, '')))::text;
SELECT json_build_array('infinity'::timestamp, interval '-13 mon 2 days -1 us', time '01:00:10.10')::text;
SELECT ROW('', NULL, 'a b', 'a"\')::text;
SELECT array_to_json('{ a b , "" ,null,"null",nul\l,a\ ,a\\ , "\"" }'::text[])::text;
SELECT '{a,}'::text[];
SELECT '{"a}'::text[];
SELECT '{a\'::text[];
SELECT '{A0EEBC99-9c0b4ef8-bb6d6bb9-bd38-0a11}'::uuid::text, gen_random_uuid()::text ~ '^.{14}4.{4}[89ab].{16}$';
SELECT 'a0eebc999c0b4ef8bb6d6bb9bd380a11-'::uuid;
SELECT '{a0eebc999c0b4ef8bb6d6bb9bd380a11'::uuid;
SELECT s::interval::text FROM unnest(ARRAY['999999999 s', '-2 days 01:02:03.04', '-14 mons', '2 w', '100:00:00']) s;
SELECT '1 hour 01:00:00'::interval;
SELECT '2023-02-29'::date;
SELECT f::float8::text, f::real::text FROM unnest('{0,-0,1e-5,1e-40,100000,1234567,1e15,9007199254740994,1e23}'::text[]) f;
SELECT (1 / 3.0)::text, (-0.00000002 / 3)::text, (0.00 / -5)::text, (9999 / 10000.0)::text, div(-0.1, 3)::text;
SELECT format('%%%2$-4s|%1$L|%*3$I%%', true, 'A', 5), concat_ws(',', NULL, '', true, 1.50), 'a' || true;
SELECT to_char(t, 'SSSS'), to_char(t, 'DDDD'), to_char(t, 'YYYYMMDD HH24MISS') FROM m ORDER BY id;
SELECT '00:00:01hour'::interval::text, '1 day 02:00 minutes'::interval::text;
