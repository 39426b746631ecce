-- a constant keeps meaning the relation that it named in the definition
CREATE SEQUENCE number START 900;
CREATE SCHEMA shop;
SET search_path = shop;
CREATE SEQUENCE number;
CREATE SEQUENCE number2 START 500;
CREATE DOMAIN code AS text DEFAULT 'D' || nextval('number'::regclass);
CREATE TABLE receipt (id serial, own text DEFAULT 'number' || nextval('number'), other code,
    label text DEFAULT 'L' || currval('receipt_id_seq'));
CREATE TABLE late (own text DEFAULT 'R' || nextval('number'::text));
CREATE VIEW next AS SELECT nextval('number'), 'receipt'::regclass::text AS name, 'receipt' AS word;
CREATE VIEW computed AS SELECT nextval('number' || count(*)) FROM receipt;
RESET search_path;
INSERT INTO shop.receipt DEFAULT VALUES RETURNING receipt::text;
INSERT INTO shop.late DEFAULT VALUES RETURNING own;
SELECT * FROM shop.next;
DROP SEQUENCE shop.number;
ALTER SEQUENCE shop.number RENAME TO "Counter";
ALTER TABLE shop.receipt RENAME TO bill;
ALTER SCHEMA shop RENAME TO store;
INSERT INTO store.bill DEFAULT VALUES RETURNING bill::text;
SELECT * FROM store.next;
SELECT pg_get_expr(adbin, adrelid) LIKE '%store."Counter"%' FROM pg_attrdef WHERE adrelid = 'store.bill'::regclass;
SET search_path = store;
SELECT * FROM computed;
RESET search_path;
DROP SCHEMA store CASCADE;
