-- in both executors
create type pair as (a int, b text);
create table t (id int primary key, p pair[]);
insert into t values (1, array[(1, 'a'), (2, 'b')]::pair[]);
select array[[(1, 'a'), (2, 'b c')], [(3, null), null]]::pair[]::text;
select array[array[row(1, 2)], array[row(3, 4)]]::pair[][]::text;
select array[[[(id, 'x')]]]::pair[]::text, (array[[(id, 'x')]]::pair[])[1][1].b from t;
select array[['(1,a)', '(2,b)']]::pair[]::text;
select array[p, p]::pair[]::text, array[p, array[(5, 'e'), (6, 'f')]]::pair[]::text from t;
select array[(1, 'a')]::pair[][]::text, array[]::pair[]::text;
select array[[(1, 'a')], [(2, 'b'), (3, 'c')]]::pair[]::text;
select array[[(1, 'a', 3)]]::pair[]::text;
select array[[1, 'NaN'], [2, 3]]::float8[]::text, array[[1], ['x']]::text[]::text;
select array[[1, 'x']]::int[]::text;
select ARRAY['{NULL,NULL}', ARRAY[1, NULL]]::int[], ARRAY[ARRAY[1, '2'], '{3,4}']::int[];
