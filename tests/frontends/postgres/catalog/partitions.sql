-- Tables partitioned in each way, with things that are declared on single partitions.
CREATE TABLE city (id integer PRIMARY KEY, name text);
CREATE TABLE seen (what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO public.seen VALUES (TG_OP || ' ' || coalesce(NEW.id, OLD.id)); RETURN NULL; END $$;

CREATE TABLE reading (
    id serial,
    city integer,
    day date NOT NULL,
    degrees numeric(4, 1) DEFAULT 0 CHECK (degrees < 100),
    label text,
    PRIMARY KEY (id, day)
) PARTITION BY RANGE (day);
CREATE INDEX reading_city ON reading (city);
CREATE TABLE reading_old PARTITION OF reading FOR VALUES FROM (MINVALUE) TO ('2020-01-01');
CREATE TABLE reading_2020 PARTITION OF reading (CONSTRAINT warm CHECK (degrees > -50), label NOT NULL)
    FOR VALUES FROM ('2020-01-01') TO ('2021-01-01');
CREATE TABLE reading_2022 PARTITION OF reading FOR VALUES FROM ('2022-01-01') TO ('2023-01-01');
CREATE UNIQUE INDEX reading_2020_label ON reading_2020 (lower(label));
ALTER TABLE reading_2022 ADD CONSTRAINT known FOREIGN KEY (city) REFERENCES city ON DELETE CASCADE;
CREATE TRIGGER note AFTER INSERT OR DELETE ON reading_2022 FOR EACH ROW EXECUTE FUNCTION note();
COMMENT ON TABLE reading_old IS 'before the new instruments';

CREATE TYPE size AS ENUM ('small', 'medium', 'large');
CREATE TABLE sale (region text, size size, amount integer, city integer REFERENCES city) PARTITION BY LIST (region);
CREATE TABLE sale_north PARTITION OF sale FOR VALUES IN ('no', 'se', NULL) PARTITION BY RANGE (size, amount);
CREATE TABLE a_small PARTITION OF sale_north FOR VALUES FROM ('small', MINVALUE) TO ('medium', 10);
CREATE TABLE z_large PARTITION OF sale_north FOR VALUES FROM ('medium', 10) TO (MAXVALUE, MAXVALUE);
CREATE TABLE sale_other PARTITION OF sale DEFAULT;
CREATE INDEX north_amount ON sale_north (amount);
ALTER TABLE sale_other ADD PRIMARY KEY (region, amount);
CREATE VIEW other_sum AS SELECT sum(amount) AS amount FROM sale_other;

CREATE TABLE word (text text, n bigint, UNIQUE (n, text)) PARTITION BY LIST (n);
CREATE TABLE words PARTITION OF word FOR VALUES IN (1, -2) PARTITION BY HASH (text, n);
CREATE TABLE words_0 PARTITION OF words FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE words_1 PARTITION OF words FOR VALUES WITH (MODULUS 4, REMAINDER 1);
CREATE TABLE words_3 PARTITION OF words FOR VALUES WITH (MODULUS 4, REMAINDER 3);

CREATE TABLE event (at timestamp, who uuid, what text) PARTITION BY HASH (at, who);
CREATE TABLE event_0 PARTITION OF event FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE event_1 PARTITION OF event FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE name (name text) PARTITION BY LIST (lower(left(name, 1)));
CREATE TABLE name_a PARTITION OF name FOR VALUES IN ('a');

INSERT INTO city VALUES (1, 'Oslo'), (2, 'Rome');
INSERT INTO reading (city, day, degrees, label)
    VALUES (7, '1999-05-05', -60, NULL), (7, '2020-01-01', 3.5, 'a'), (1, '2022-12-31', 4, 'a'), (2, '2022-02-02', 5, 'A');
INSERT INTO sale VALUES ('no', 'small', 50, 1), (NULL, 'medium', 9, 1), ('se', 'medium', 10, 1), ('it', 'large', 1, 1);
INSERT INTO word SELECT repeat('w', n), 1 - 3 * (n % 2) FROM generate_series(0, 20) n;
INSERT INTO event SELECT timestamp '1999-12-25' + n * interval '1 day', nullif(md5(n::text), md5('3'))::uuid, n::text
    FROM generate_series(1, 12) n;
INSERT INTO name VALUES ('Ann');
