CREATE TABLE person (name text PRIMARY KEY);
CREATE TABLE login (token_hash text PRIMARY KEY, name text NOT NULL REFERENCES person);
CREATE TABLE issue (
    id serial PRIMARY KEY,
    title text NOT NULL,
    state text NOT NULL DEFAULT 'open',
    assignee text REFERENCES person
);
CREATE INDEX ON issue (assignee, state);
CREATE TABLE comment (id serial PRIMARY KEY, issue_id integer NOT NULL REFERENCES issue, body text NOT NULL);
CREATE INDEX ON comment (issue_id);
CREATE TABLE notice (
    person text REFERENCES person,
    comment_id integer REFERENCES comment ON DELETE CASCADE,
    PRIMARY KEY (person, comment_id)
);

CREATE ROLE member;
GRANT SELECT ON person, issue, comment, notice TO member;
GRANT INSERT (title, assignee) ON issue TO member;
GRANT INSERT (issue_id, body) ON comment TO member;
GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO member;
ALTER TABLE notice ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notice USING (person = current_setting('request.jwt.claims')::jsonb ->> 'sub');
