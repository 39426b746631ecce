-- Notes with owners, sharing and live lists. This file is the whole backend; README.md says how to run it.

CREATE ROLE visitor;                     -- has not logged in
CREATE ROLE member;

-- The person whose token came with the request.
CREATE FUNCTION me() RETURNS uuid LANGUAGE sql STABLE
    AS $$ SELECT (current_setting('request.jwt.claims', true)::jsonb ->> 'sub')::uuid $$;
GRANT EXECUTE ON FUNCTION me TO member;

-- -------------------------------------------------------------------- tables

CREATE TABLE person (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    name text NOT NULL UNIQUE CHECK (length(name) BETWEEN 1 AND 40),
    password_hash text NOT NULL);

CREATE TYPE colour AS ENUM ('yellow', 'green', 'blue', 'pink');

CREATE TABLE note (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    owner_id uuid NOT NULL DEFAULT me() REFERENCES person ON DELETE CASCADE,
    title text NOT NULL CHECK (length(title) BETWEEN 1 AND 200),
    body text NOT NULL DEFAULT '' CHECK (length(body) <= 10000),
    colour colour NOT NULL DEFAULT 'yellow',
    created_at timestamptz NOT NULL DEFAULT now(),
    UNIQUE (owner_id, id));

-- A share repeats the note's owner. So its policies need not read note, whose own policies read share; and the foreign
-- key lets nobody share another's note.
CREATE TABLE share (
    note_id uuid,
    person_id uuid REFERENCES person ON DELETE CASCADE,
    owner_id uuid NOT NULL DEFAULT me() CHECK (owner_id <> person_id),
    may_edit boolean NOT NULL DEFAULT false,
    PRIMARY KEY (note_id, person_id),
    FOREIGN KEY (owner_id, note_id) REFERENCES note (owner_id, id) ON DELETE CASCADE);
CREATE INDEX ON share (person_id);
CREATE INDEX ON share (owner_id, note_id);

-- -------------------------------------------------------------------- who may do what

GRANT SELECT (id, name) ON person TO member;
GRANT SELECT, INSERT (title, body, colour), UPDATE (title, body, colour), DELETE ON note TO member;
GRANT SELECT, INSERT (note_id, person_id, may_edit), UPDATE (may_edit), DELETE ON share TO member;

ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note TO member USING (owner_id = me());
CREATE POLICY read_shared ON note FOR SELECT TO member
    USING (id IN (SELECT note_id FROM share WHERE person_id = me()));
CREATE POLICY edit_shared ON note FOR UPDATE TO member
    USING (id IN (SELECT note_id FROM share WHERE person_id = me() AND may_edit));

ALTER TABLE share ENABLE ROW LEVEL SECURITY;
CREATE POLICY given ON share TO member USING (owner_id = me());
CREATE POLICY received ON share FOR SELECT TO member USING (person_id = me());
CREATE POLICY declined ON share FOR DELETE TO member USING (person_id = me());

-- A mutation. It has the caller's rights, so the policies hold inside it.
CREATE FUNCTION share_note(note uuid, with_name text, may_edit boolean DEFAULT false) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    other uuid := (SELECT id FROM person WHERE name = with_name AND id <> me());
BEGIN
    IF other IS NULL THEN
        RAISE EXCEPTION 'There is nobody else called %.', with_name;
    END IF;
    INSERT INTO share (note_id, person_id, may_edit) VALUES (note, other, share_note.may_edit)
        ON CONFLICT (note_id, person_id) DO UPDATE SET may_edit = excluded.may_edit;
END $$;

-- A computed field: Note.isMine.
CREATE FUNCTION note_is_mine(n note) RETURNS boolean LANGUAGE sql STABLE AS $$ SELECT n.owner_id = me() $$;

GRANT EXECUTE ON FUNCTION share_note, note_is_mine TO member;

-- -------------------------------------------------------------------- logging in

-- With an identity provider this part falls away: give its URL to --jwt-keys. Here the database signs the tokens
-- itself. No role has USAGE on this schema.
CREATE SCHEMA private;
CREATE TABLE private.secret AS SELECT gen_random_bytes(32) AS key;

CREATE FUNCTION private.base64url(data bytea) RETURNS text LANGUAGE sql IMMUTABLE
    AS $$ SELECT translate(encode(data, 'base64'), E'+/=\n', '-_') $$;

-- The key as a JWK, for --jwt-keys.
CREATE VIEW private.signing_key AS SELECT 'oct' AS kty, 'HS256' AS alg, private.base64url(key) AS k FROM private.secret;

CREATE FUNCTION private.token(person uuid) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT signed || '.' || private.base64url(hmac(convert_to(signed, 'utf8'), key, 'sha256'))
    FROM private.secret, (SELECT private.base64url('{"alg":"HS256"}') || '.' || private.base64url(convert_to(
        jsonb_build_object('sub', person, 'role', 'member', 'exp', extract(epoch FROM now())::bigint + 8 * 3600)::text,
        'utf8')) AS signed) AS parts $$;

CREATE FUNCTION sign_up(name text, password text) RETURNS text LANGUAGE plpgsql
    SECURITY DEFINER SET search_path = public AS $$
DECLARE
    new_id uuid;
BEGIN
    IF length(password) < 8 THEN
        RAISE EXCEPTION 'A password needs 8 characters.';
    END IF;
    INSERT INTO person (name, password_hash) VALUES (sign_up.name, crypt(password, gen_salt('bf', 10)))
        ON CONFLICT DO NOTHING RETURNING id INTO new_id;
    IF new_id IS NULL THEN
        RAISE EXCEPTION 'This name is taken.';
    END IF;
    RETURN private.token(new_id);
END $$;

-- VOLATILE, so that it is a mutation, and no password can be sent in a URL.
CREATE FUNCTION log_in(name text, password text) RETURNS text LANGUAGE plpgsql
    SECURITY DEFINER SET search_path = public AS $$
DECLARE
    known person;
BEGIN
    SELECT * INTO known FROM person WHERE person.name = log_in.name;
    IF known.id IS NULL OR crypt(password, known.password_hash) <> known.password_hash THEN
        RAISE EXCEPTION 'The name or the password is wrong.';
    END IF;
    RETURN private.token(known.id);
END $$;

GRANT EXECUTE ON FUNCTION sign_up, log_in TO visitor;
