-- in both executors
create extension citext;
create table member (name citext primary key, mail citext unique, team citext, note text);
insert into member values ('Ada', 'ADA@example.com', 'Red', 'ada'), ('bob', 'bob@example.com', 'RED', 'Bob'),
  ('Cy', null, 'blue', 'Cy'), ('Émile', 'e@example.com', 'Blue', null);
insert into member (name) values ('ADA');
insert into member (name, mail) values ('dan', 'Ada@Example.com');
insert into member (name, note) values ('BOB', 'again') on conflict (name) do update set note = excluded.note returning name, note;
select name from member order by name;
select name from member where name = 'ada';
select name from member where name = 'ÉMILE';
select name from member where mail in ('ada@EXAMPLE.com', 'none');
select name from member where name = any ('{CY,BOB}') order by 1;
select name from member where name between 'B' and 'cz' order by 1;
select name, name = note, name = note::citext from member order by 1;
select lower(team), count(*) from member group by team order by 1;
select count(distinct team), min(name), max(name) from member;
select count(*) from (select team from member union select 'BLUE') as teams;
select count(*) from member as a join member as b using (team);
select name, rank() over (partition by team order by name desc) from member order by 1;
select name from member where name like 'a%' or name ~ '^C' order by 1;
select name from member where name not like '%B' and name !~ 'Y$' order by 1;
select name, name like any ('{a%,Z}'), name not like all (array['B%']), name ~ any (array['Y$']), name ilike any ('{A%}') from member order by 1;
select name from member where name like any (select 'AD%'::citext) or name ~ any (select '^c') order by 1;
select count(distinct (team, 1)), count(distinct (team, note)) from member;
select name from member where name similar to '(A|B)%' order by 1;
select strpos(name, 'D'), replace(name, 'A', 'o'), split_part(name, 'D', 2), translate(name, 'a', 'x') from member where name = 'ada';
select regexp_replace(name, 'a', 'o'), regexp_replace(name, 'a', 'o', 'g'), regexp_replace(name, 'a', 'o', 'c') from member where name = 'ada';
select regexp_match('Hello'::citext, 'h(E)'), regexp_split_to_array('aXb'::citext, 'x');
select regexp_matches('aA'::citext, 'a', 'g');
select length(name), upper(name), name || '!', name::text = 'ada' from member where name = 'ada';
select 4::citext, 'true'::citext::boolean, '2020-02-29'::citext::date, 'ab '::char(4)::citext, 'abc'::citext::varchar(2);
select nullif('a'::citext, 'A'), greatest('a'::citext, 'B'), array['a']::citext[] @> '{A}', array_position('{b,A}'::citext[], 'a');
create table post (author citext references member on delete cascade);
insert into post values ('aDa');
insert into post values ('nobody');
delete from member where name = 'ADA';
select count(*) from post;
update member set name = 'BOB' where name = 'bob' returning name;
create domain address as citext check (value ~ '^[a-z]+@');
select 'ADA@x'::address = 'ada@X';
-- A reference to a text compares as texts do.
CREATE TABLE plain_parent (name text PRIMARY KEY);
CREATE TABLE blind_child (name citext REFERENCES plain_parent ON DELETE CASCADE ON UPDATE CASCADE);
CREATE INDEX ON blind_child (name);
INSERT INTO plain_parent VALUES ('Ada'), ('ADA');
INSERT INTO blind_child VALUES ('ada');
INSERT INTO blind_child VALUES ('Ada'), ('ADA');
UPDATE plain_parent SET name = 'Eve' WHERE name = 'Ada';
DELETE FROM plain_parent WHERE name = 'ADA';
SELECT name::text FROM blind_child;
select 'Ada'::citext in (values ('ADA')), 'Ada'::citext in (select 'ADA'), 'Ada'::citext in (values ('Ada'));
-- a parameter that is declared as text is one
CREATE TABLE spelled (word citext PRIMARY KEY);
INSERT INTO spelled VALUES ('Ann');
PREPARE as_text (text, varchar, text[]) AS SELECT word = $1, $2 = word, word IN ($1, $2), word = ANY ($3), word LIKE $1,
    word LIKE ANY ($3), $1 = ANY (ARRAY[word]), $1 IN (TABLE spelled), word BETWEEN $1 AND $1, (word, 1) = ($1, 1),
    coalesce(word, $1) = 'ann', nullif(word, $1), strpos(word, $1), CASE word WHEN $1 THEN 1 END, word = $1::citext,
    word = 'ann' FROM spelled;
EXECUTE as_text ('ann', 'ann', '{ann}');
EXECUTE as_text ('Ann', 'Ann', '{Ann}');
PREPARE by_key (text) AS SELECT * FROM spelled WHERE word = $1;
EXECUTE by_key ('Ann');
EXECUTE by_key ('ann');
PREPARE undeclared AS SELECT * FROM spelled WHERE word = $1;
EXECUTE undeclared ('ann');
