-- in both executors
create extension hstore;
select ''::hstore, ' b => 1 ,"a a"=>"x\"y\\", a=>NULL, a=>2, c=>"NULL",'::hstore, 'é=>1, zz=>2, y=>3'::hstore;
create table item (id integer primary key, tags hstore);
insert into item values (1, 'colour=>red, size=>9'), (2, 'colour=>blue, gone=>NULL'), (3, ''), (4, null), (5, 'size=>9, colour=>red');
select id, tags -> 'colour', tags['size'], tags -> array['size', 'none'], tags ? 'gone', defined(tags, 'gone') from item order by id;
select id, tags ?| '{size,gone}', tags ?& '{size,colour}', tags ?& '{}', tags ?| '{}' from item order by id;
select id from item where tags @> 'colour=>red' order by id;
select id from item where tags <@ 'colour=>blue, gone=>NULL, more=>1' order by id;
select id, tags || 'size=>10', tags - 'size'::text, tags - array['colour', 'gone'], tags - 'colour=>red'::hstore from item order by id;
select id, delete(tags, 'size'), slice(tags, '{size,none}'), akeys(tags), avals(tags), %% tags, %# tags from item order by id;
select id, key, value from item, each(tags) order by 1, 2;
select skeys(tags), svals(tags) from item where id = 1;
select count(distinct tags) from item;
select id from item where tags = 'colour=>red,size=>9' order by id;
update item set tags['size'] = '1', tags['new'] = null where id in (1, 4) returning tags;
update item set tags[null] = '1';
select hstore('a', null), hstore(null, 'b'), hstore(array['a', 'b'], array['1', null]), hstore(array['a', '1']), array[['a', '1']]::hstore;
select hstore(array['a']);
select hstore(array['a'], array['1', '2']);
select hstore(array[null, '1']);
select hstore(item) from item where id = 2;
select (populate_record(null::item, 'id=>7, other=>1')).id, (item #= 'id=>8').id from item where id = 3;
select populate_record(null::item, 'id=>x');
select 'a=>1, b=>NULL'::hstore::jsonb, hstore_to_jsonb_loose('a=>1, b=>t, c=>01, d=>1.50, e=>x');
select to_jsonb(item), jsonb_build_array(tags) from item where id = 2;
create index on item using gin (tags);
insert into item select n, hstore('n', n::text) from generate_series(10, 400) as n;
select id from item where tags @> 'n=>77';
select id from item where tags @> 'gone=>NULL';
select id from item where tags ? 'size' order by id;
select id from item where tags ?| '{gone,new}' order by id;
select id from item where tags ?& '{size,colour}' order by id;
select count(*) from item where tags @> '' and tags ?& '{}';
select hstore(''), hstore('a=>1'), hstore('a=>1'::text), int4multirange('{[1,3)}')::text, int4range('[1,4)'::text)::text;
select hstore(1);
select objsubid, refclassid::regclass::text from pg_depend where classid = 'pg_class'::regclass and objid = 'item'::regclass
    order by 1, 2;
SELECT k, h -> k, h ? k FROM unnest(ARRAY['a', 'b', 'c', '', ', ', '=>', '=>b', 'a"=>"b', 'NULL']) k,
    unnest(ARRAY['a=>b, b=>NULL, ""=>c', '"=>b"=>"a, ", a=>"=>", c=>""', 'b=>"\"a\"=>\"c\"", c=>a']::hstore[]) h
    ORDER BY h::text COLLATE "C", k COLLATE "C";
