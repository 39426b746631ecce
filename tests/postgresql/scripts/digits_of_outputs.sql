-- only a stored column or a cast gives the column of a view or a new table its digits
CREATE TABLE line (id int PRIMARY KEY, price numeric(10, 2), rate numeric(5, 3));
CREATE VIEW totals AS SELECT price, sum(price), max(rate), price * rate AS product, rate::numeric(8, 1) AS rounded,
    sum(price) OVER () AS running, 1.5 AS constant FROM line GROUP BY id;
CREATE VIEW common AS WITH kept AS MATERIALIZED (SELECT price, price * 2 AS doubled FROM line) TABLE kept;
CREATE VIEW joined AS SELECT price, rate FROM line UNION SELECT price, price FROM line;
CREATE VIEW listed AS VALUES (1.5), (2.25);
CREATE VIEW chosen AS SELECT coalesce(price, price) AS same, coalesce(price, 0) AS other, nullif(price, 0),
    greatest(price, price),
    CASE WHEN id = 1 THEN price ELSE price END AS either, (SELECT rate FROM line LIMIT 1) FROM line;
CREATE TABLE copied AS SELECT running, doubled FROM totals, common;
SELECT relname || '.' || attname || ' ' || format_type(atttypid, atttypmod)
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE relnamespace = 'public'::regnamespace AND attnum > 0 AND atttypmod > 0 ORDER BY 1;
SELECT column_name::text, numeric_precision::int FROM information_schema.columns WHERE table_name = 'totals';
-- a table that is made of choices rounds nothing
CREATE TABLE loose AS SELECT price, coalesce(rate::numeric, rate) FROM line UNION ALL SELECT NULL, rate FROM line;
INSERT INTO loose VALUES (1.23456, 1.23456) RETURNING *;
-- nor does one whose query lifts the digits
INSERT INTO line VALUES (1, 1.5, 0.25), (2, 1.5, 0.5);
CREATE TABLE lifted AS SELECT DISTINCT price AS kept, price::numeric, rate, 1.5::numeric(3, 1)::numeric AS constant
    FROM (SELECT price, CAST(rate AS decimal) AS rate FROM line) inside ORDER BY price::numeric, rate;
INSERT INTO lifted VALUES (1.23456, 1.23456, 1.23456, 1.23456);
SELECT kept::text, price::text, rate::text, constant::text FROM lifted ORDER BY 1, 2, 3;
SELECT price::numeric, count(*) INTO grouped FROM line WHERE rate::numeric > 0 GROUP BY price::numeric;
INSERT INTO grouped VALUES (1.23456, 1);
SELECT price::text, count FROM grouped ORDER BY 1;
create table priced (id int primary key, price numeric(8, 2));
insert into priced values (1, 1.5);
create view lifted as select id, price::numeric, (select price::numeric from priced) as inner_one, price as same from priced;
create view over_lifted as select price from lifted;
create materialized view kept_lifted as select price::numeric from priced;
create table from_lifted as select price from lifted;
select relname, attname, format_type(atttypid, atttypmod) from pg_attribute join pg_class c on c.oid = attrelid where attnum > 0 and relname like '%lifted' order by 1, 2;
select price::text from lifted where price = 1.5;
