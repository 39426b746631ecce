-- One object of each kind that clients describe and dump. PostgreSQL takes it as it is.
CREATE SCHEMA stock;
COMMENT ON SCHEMA stock IS 'what is on the shelves';
CREATE TYPE mood AS ENUM ('sad', 'ok', 'it''s fine');
COMMENT ON TYPE mood IS 'how a customer feels';
CREATE TYPE pair AS (left_part integer, right_part varchar(8));
CREATE DOMAIN year AS integer NOT NULL DEFAULT 2000 CONSTRAINT year_range CHECK (VALUE > 1900 AND VALUE < 2200);
CREATE DOMAIN stock.code AS varchar(12) CHECK (VALUE ~ '^[A-Z]+$');
CREATE SEQUENCE ticket AS integer START 100 INCREMENT 5 CACHE 1 CYCLE;

CREATE FUNCTION twice(n integer, plus integer DEFAULT 0) RETURNS integer LANGUAGE sql IMMUTABLE STRICT
    AS 'SELECT 2 * n + plus';
COMMENT ON FUNCTION twice(integer, integer) IS 'doubles';
CREATE FUNCTION stock.split(whole numeric, OUT units bigint, OUT cents integer) LANGUAGE plpgsql STABLE
    SET search_path = stock, public AS $$ BEGIN units := floor(whole); cents := (whole - units) * 100; END $$;
CREATE FUNCTION total(VARIADIC parts integer[]) RETURNS bigint LANGUAGE sql AS 'SELECT sum(p) FROM unnest(parts) p';
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.changed := '2020-02-02'; RETURN NEW; END $$;
CREATE PROCEDURE nothing(INOUT n integer, label varchar DEFAULT 'x') LANGUAGE plpgsql AS $$ BEGIN n := n + 1; END $$;

CREATE TABLE customer (
    id serial PRIMARY KEY,
    name varchar(40) NOT NULL,
    email varchar UNIQUE,
    born year,
    feels mood DEFAULT 'ok',
    felt mood[],
    tags text[] DEFAULT '{}',
    extra jsonb DEFAULT '{"a": 1}',
    raw json,
    active boolean NOT NULL DEFAULT true,
    changed timestamp(3) with time zone DEFAULT now(),
    CONSTRAINT named CHECK (length(name) > 0 AND name <> 'nobody')
);
COMMENT ON TABLE customer IS 'who buys';
COMMENT ON COLUMN customer.name IS 'as on the door';
CREATE TABLE stock.item (
    code stock.code PRIMARY KEY,
    "Label" text DEFAULT 'new',
    price numeric(8, 2) NOT NULL DEFAULT 0 CHECK (price >= 0),
    doubled numeric GENERATED ALWAYS AS (price * 2) STORED,
    grade char(1) CHECK (grade IN ('a', 'b')),
    weight real,
    picture bytea,
    key uuid DEFAULT gen_random_uuid(),
    keeps interval DEFAULT '1 day',
    made date DEFAULT CURRENT_DATE
);
CREATE TABLE "order" (
    id bigint GENERATED ALWAYS AS IDENTITY (START 10),
    line smallint DEFAULT -1,
    customer integer REFERENCES customer ON DELETE CASCADE,
    item varchar(12),
    number integer DEFAULT nextval('ticket'),
    amount integer DEFAULT twice(1) CHECK (amount BETWEEN 1 AND 1000),
    note text,
    PRIMARY KEY (id, line),
    CONSTRAINT of_item FOREIGN KEY (item) REFERENCES stock.item (code) ON UPDATE SET NULL DEFERRABLE INITIALLY DEFERRED,
    CONSTRAINT once UNIQUE (customer, number) DEFERRABLE
);
CREATE TABLE log (at timestamp, gone integer, what text, address inet, flags bit(3));
ALTER TABLE log DROP COLUMN gone;
CREATE INDEX customer_lower ON customer (lower(name), born DESC NULLS LAST) WHERE active AND email IS NOT NULL;
CREATE UNIQUE INDEX order_note ON "order" (note text_pattern_ops) INCLUDE (amount);
CREATE INDEX order_twice ON "order" (twice(amount, 1), (amount + 1));
CREATE INDEX customer_tags ON customer USING gin (tags);
CREATE INDEX customer_extra ON customer USING gin (extra);
CREATE INDEX log_at ON log USING brin (at);
COMMENT ON INDEX order_note IS 'for searches';
COMMENT ON CONSTRAINT named ON customer IS 'no ghosts';
CREATE TRIGGER touch BEFORE INSERT OR UPDATE OF name, email ON customer FOR EACH ROW WHEN (NEW.active)
    EXECUTE FUNCTION touch('a', 'b c');

CREATE VIEW happy AS SELECT id, name FROM customer WHERE feels = 'ok' WITH LOCAL CHECK OPTION;
COMMENT ON VIEW happy IS 'content people';
CREATE VIEW stock.sold AS
    SELECT i.code, h.name, sum(twice(o.amount)) AS amount
    FROM stock.item i JOIN "order" o ON o.item = i.code LEFT JOIN happy h ON h.id = o.customer
    GROUP BY i.code, h.name;
CREATE MATERIALIZED VIEW counted AS SELECT feels, count(*) AS n FROM customer GROUP BY feels;
CREATE UNIQUE INDEX counted_feels ON counted (feels);
CREATE FUNCTION named_like(pattern text) RETURNS SETOF customer LANGUAGE sql STABLE
    AS 'SELECT * FROM public.customer WHERE name LIKE pattern';
CREATE FUNCTION pairs(n integer) RETURNS TABLE (a integer, b text) LANGUAGE sql AS $$ SELECT n, 'x' $$;
CREATE FUNCTION ones(OUT one integer) RETURNS SETOF integer LANGUAGE sql AS 'SELECT 1';

INSERT INTO customer (name, email, felt, tags, raw)
    VALUES ('Ann', 'a@example.org', '{sad,ok}', '{"a b",c}', '{"k": [1, 2]}'), (E'B\tob\\', NULL, NULL, NULL, NULL);
INSERT INTO stock.item (code, price, grade, weight, picture, key, made)
    VALUES ('CUP', 5.5, 'a', 0.1, '\x00ff', '00000000-0000-0000-0000-000000000001', '2021-03-04');
INSERT INTO "order" (customer, item, note) VALUES (1, 'CUP', E'two\nlines'), (2, NULL, 'é');
INSERT INTO log VALUES ('2022-01-01 10:00', 'start', '10.0.0.1/8', '101');
REFRESH MATERIALIZED VIEW counted;
