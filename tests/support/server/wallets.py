"""An application that keeps its helpers in a schema `private`, which its role must be allowed to use."""

WALLETS = """
CREATE ROLE member; CREATE ROLE visitor IN ROLE member;
CREATE SCHEMA private;
CREATE TYPE private.tier AS ENUM ('gold');
CREATE TABLE private.plan (id integer PRIMARY KEY, tier private.tier);
CREATE TABLE wallet (id integer PRIMARY KEY, credits integer, plan_id integer REFERENCES private.plan);
CREATE TABLE private.entry (id serial PRIMARY KEY, wallet_id integer REFERENCES wallet);
CREATE VIEW private.rich AS SELECT id FROM wallet;
INSERT INTO private.plan VALUES (1, 'gold'); INSERT INTO wallet VALUES (1, 0, 1), (2, 0, NULL);

CREATE FUNCTION private.pay(amount integer) RETURNS integer LANGUAGE sql SECURITY DEFINER
    AS 'UPDATE public.wallet SET credits = credits + amount WHERE id = 1 RETURNING credits';
CREATE FUNCTION private.twice(wallet) RETURNS integer LANGUAGE sql STABLE AS 'SELECT $1.credits * 2';
CREATE FUNCTION bonus() RETURNS integer LANGUAGE sql AS 'SELECT private.pay(1)';
CREATE FUNCTION plans() RETURNS integer LANGUAGE sql STABLE AS 'SELECT count(*)::integer FROM private.plan';
CREATE FUNCTION history() RETURNS SETOF private.entry LANGUAGE sql STABLE AS 'SELECT * FROM private.entry';
CREATE VIEW paid WITH (security_invoker) AS SELECT id FROM private.entry;
CREATE FUNCTION private.log() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO private.entry (wallet_id) VALUES (new.id); RETURN new; END';
CREATE TRIGGER log AFTER UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION private.log();
ALTER TABLE wallet ENABLE ROW LEVEL SECURITY;
CREATE POLICY planned ON wallet USING (plan_id IN (SELECT id FROM private.plan));

GRANT USAGE ON SCHEMA private TO member;
GRANT ALL ON ALL TABLES IN SCHEMA public, private TO member;
GRANT ALL ON ALL SEQUENCES IN SCHEMA private TO member;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public, private TO member;"""
