CREATE TYPE method AS ENUM ('card', 'cash');
CREATE TABLE slot (id integer PRIMARY KEY, during tstzrange NOT NULL, seats integer NOT NULL, price numeric NOT NULL);
CREATE TABLE booking (
    slot_id integer PRIMARY KEY REFERENCES slot,
    customer text NOT NULL,
    guests integer NOT NULL,
    method method NOT NULL,
    note text
) PARTITION BY HASH (slot_id);
INSERT INTO slot VALUES (1, '[2030-05-01 18:00Z, 2030-05-01 20:00Z)', 4, 25);

CREATE ROLE member;
GRANT SELECT ON slot TO member;
GRANT SELECT, INSERT, UPDATE ON booking TO member;
ALTER TABLE booking ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON booking TO member USING (customer = current_setting('request.jwt.claims')::jsonb ->> 'sub');
