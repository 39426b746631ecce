CREATE TABLE sale (id integer PRIMARY KEY, amount integer, note text);
INSERT INTO sale VALUES (1, 2, 'a'), (2, 3, NULL);
CREATE FUNCTION keep_first(anyelement, anyelement) RETURNS anyelement LANGUAGE sql IMMUTABLE STRICT AS 'SELECT $1';
CREATE FUNCTION listed(VARIADIC items anycompatiblearray) RETURNS anycompatiblearray LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION or_else(a anyelement, b anyelement DEFAULT NULL) RETURNS anyelement LANGUAGE sql AS 'SELECT coalesce(a, b)';
CREATE FUNCTION sales() RETURNS SETOF record LANGUAGE sql STABLE AS 'SELECT id, note FROM public.sale';
CREATE FUNCTION opened(c refcursor) RETURNS refcursor LANGUAGE plpgsql AS 'BEGIN OPEN c FOR SELECT 1; RETURN c; END';
CREATE AGGREGATE first(anyelement) (SFUNC = keep_first, STYPE = anyelement, COMBINEFUNC = keep_first);
COMMENT ON AGGREGATE first(anyelement) IS 'the first that is not NULL';
CREATE AGGREGATE total(integer) (SFUNC = int4pl, STYPE = integer, INITCOND = '0', SSPACE = 8,
    MSFUNC = int4pl, MINVFUNC = int4mi, MSTYPE = integer, MINITCOND = '0');
CREATE AGGREGATE total(text) (SFUNC = textcat, STYPE = text, FINALFUNC = md5, FINALFUNC_MODIFY = SHAREABLE);
CREATE AGGREGATE counted(*) (SFUNC = int8inc, STYPE = bigint, INITCOND = '0');
CREATE VIEW summary AS
    SELECT first(note ORDER BY id), total(amount), counted(*), listed(1, 2.5), or_else(7) FROM sale;
CREATE VIEW named AS SELECT * FROM sales() AS s (id integer, note text);
CREATE FUNCTION passed() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER earlier BEFORE INSERT OR DELETE ON sale EXECUTE FUNCTION passed();
CREATE TRIGGER compared AFTER UPDATE ON sale REFERENCING OLD TABLE AS was NEW TABLE AS "Became" EXECUTE FUNCTION passed();
CREATE TRIGGER unchanged BEFORE UPDATE ON sale FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON sale INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.amount > 0)
    EXECUTE FUNCTION passed();
ALTER TABLE sale ENABLE REPLICA TRIGGER earlier, ENABLE ALWAYS TRIGGER compared;
CREATE TRIGGER instead INSTEAD OF INSERT OR UPDATE ON named FOR EACH ROW EXECUTE FUNCTION passed('x');
COMMENT ON TRIGGER instead ON named IS 'does nothing';
CREATE FUNCTION newest() RETURNS SETOF integer LANGUAGE sql COST 2.5 ROWS 1 AS 'SELECT max(id) FROM public.sale';
CREATE PROCEDURE halved(whole integer, OUT half integer) LANGUAGE plpgsql AS 'BEGIN half := whole / 2; END';
COMMENT ON PROCEDURE halved IS 'rounds down';
