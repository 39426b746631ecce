-- fuzzystrmatch, uuid-ossp and tsm_system_rows
create table word (w text);
insert into word values (''), ('kitten'), ('sitting'), ('Ashcraft'), ('Pfister'), (' o''Neil-l'), ('Müller'), (null);
select soundex('a');
create extension fuzzystrmatch;
select w, soundex(w), text_soundex(w) from word where w <> 'Müller';
select a.w, b.w, levenshtein(a.w, b.w), levenshtein(a.w, b.w, 2, 3, 4) from word a, word b;
select a.w, b.w, least(levenshtein_less_equal(a.w, b.w, 3), 4) from word a, word b;
select difference('Anne', 'Ann'), difference('Anne', 'Andrew'), difference('Anne', 'Margaret');
select levenshtein(repeat('a', 256), 'b');
create extension "uuid-ossp";
select uuid_nil(), uuid_ns_oid(), uuid_ns_x500();
select uuid_generate_v3(uuid_ns_dns(), w), uuid_generate_v5(uuid_ns_url(), w) from word;
select count(distinct uuid_generate_v1()), min(substr(uuid_generate_v1mc()::text, 15, 1)) from word;
select * from word tablesample system_rows (3);
create extension tsm_system_rows;
select count(*) from word tablesample system_rows (3);
select * from word x tablesample system_rows (100) where x.w > 'a';
select * from word tablesample system_rows (3) repeatable (1);
