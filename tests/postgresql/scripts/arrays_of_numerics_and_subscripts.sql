-- in both executors
create table item (id bigint, list int[], at point);
insert into item select x, array[x, 2], '(1,2)' from generate_series(1, 4) x;
select count(*) from item where (array[1.5, 100])[1 + id % 2]::text = '100';
select sum((array[1.5, 100])[1 + id % 2])::text, sum((array[1.5, 2.5])[1 + id % 2])::text from item;
select array_to_string(array[1.5, 100], id::text), concat(id, array[1.5, 2.5]) from item order by id;
create table price as select id, (array[1.5, 100])[1 + id % 2] as amount from item;
select amount::text from price order by id;
select list[id], list[id:id], list[1::oid], at[id], (array[[1, 2], [3, 4]])[id][id] from item order by id;
select (array[10, 20])[ordinality] from unnest('{a,b,c}'::text[]) with ordinality order by ordinality;
select list[5000000000] from item;
update item set list[id] = list[id] + 1, at[id % 2] = 7;
select list, at from item order by id;
create function raised(n bigint) returns int[] language plpgsql as $$ declare a int[] = '{1,2}'; begin a[n] := a[n] + 1; return a; end $$;
select raised(2);
