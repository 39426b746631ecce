create table a (n int) partition by list (n);
create table b partition of a for values in (1, 2) partition by list (n);
create table c partition of b for values in (1);
with recursive below as (
    select 'a'::regclass as id union all select inhrelid from pg_inherits, below where inhparent = id
) select id::text from below order by 1;
