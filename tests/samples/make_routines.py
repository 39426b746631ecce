"""Makes the sample of the functions and triggers that release 799e944 stored, in each of its forms.

python make_routines.py db && tar cJf routines-799e944.tar.xz db          with that release
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("""
CREATE FUNCTION tax(n int) RETURNS int LANGUAGE sql IMMUTABLE AS $$ SELECT n * 19 / 100 $$;
CREATE FUNCTION larger(a int, b int DEFAULT 0) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
    IF a > b THEN RETURN a; END IF; RETURN b; END $$;
CREATE TABLE sale (id int PRIMARY KEY, net int, tax int, fee int DEFAULT tax(100), CHECK (tax(net) < 100));
CREATE INDEX by_larger ON sale (larger(net, 150));
CREATE TABLE log (n serial PRIMARY KEY, what text);
CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.tax := tax(NEW.net); RETURN NEW; END $$;
CREATE TRIGGER fill BEFORE INSERT OR UPDATE ON sale FOR EACH ROW EXECUTE FUNCTION fill();
CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO log (what) VALUES (TG_OP || TG_ARGV[0] || OLD.id); RETURN NULL; END $$;
CREATE TRIGGER tell AFTER DELETE ON sale FOR EACH ROW WHEN (OLD.id > 0) EXECUTE FUNCTION tell(' of ');
CREATE FUNCTION cancel(id int) RETURNS int LANGUAGE sql AS $$ SELECT 1; DELETE FROM sale WHERE id = $1 RETURNING net $$;
CREATE FUNCTION clear() RETURNS void LANGUAGE sql AS $$ DELETE FROM log $$;
CREATE FUNCTION sales(least_net int) RETURNS SETOF sale LANGUAGE sql STABLE AS $$
    SELECT * FROM sale WHERE net >= least_net $$;
CREATE FUNCTION squares(top int) RETURNS TABLE (n int, square int) LANGUAGE plpgsql AS $$ BEGIN
    FOR i IN 1..top LOOP n := i; square := i * i; RETURN NEXT; END LOOP; END $$;
CREATE FUNCTION digits(top int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE t text := ''; BEGIN
    FOR i IN 1..top LOOP t := t || i; END LOOP; RETURN t; END $$;
CREATE PROCEDURE add_fee(INOUT amount int, fee int) LANGUAGE plpgsql AS $$ BEGIN amount := amount + fee; END $$;
CREATE VIEW taxed AS SELECT id, tax(net) FROM sale;
CREATE VIEW computed AS SELECT digits(n), square FROM squares(2);
CREATE MATERIALIZED VIEW total AS SELECT sum(tax(net)) FROM sale;
INSERT INTO sale (id, net) VALUES (1, 100), (2, 200)""")
