-- The definitions behind schema-*.graphql.xz. Some have the names that later kinds of fields and types would want.
CREATE TYPE address AS (street text, zip integer);
CREATE TYPE issue_field AS ENUM ('title', 'due');
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL UNIQUE);
CREATE TABLE issue (id integer PRIMARY KEY, sorted_by issue_field, author_id integer REFERENCES person,
    assignee_id integer REFERENCES person, due date, created_at timestamptz);
CREATE TABLE hotel (id bigint PRIMARY KEY, address address NOT NULL, branches address[], open daterange, stars real);
CREATE TABLE hotel_person (hotel_id bigint REFERENCES hotel, person_id integer REFERENCES person,
    PRIMARY KEY (hotel_id, person_id));
CREATE TABLE note (body jsonb NOT NULL, tags text[]);
CREATE VIEW draft AS SELECT id, author_id FROM issue;
CREATE FUNCTION person_issue(person) RETURNS integer STABLE LANGUAGE sql AS 'SELECT 7';
CREATE FUNCTION hotel_address_object(hotel) RETURNS integer STABLE LANGUAGE sql AS 'SELECT 8';
CREATE FUNCTION insert_draft(id integer) RETURNS integer LANGUAGE sql AS 'SELECT id';
CREATE FUNCTION update_issue_many() RETURNS integer LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION ship(target address) RETURNS integer LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION ship(zip integer) RETURNS address LANGUAGE sql AS 'SELECT NULL::address';
CREATE FUNCTION notes(distinct_on text) RETURNS SETOF note STABLE LANGUAGE sql AS 'SELECT * FROM note';
INSERT INTO person VALUES (1, 'Ada');
INSERT INTO hotel VALUES (1, ('High Street', 12));
