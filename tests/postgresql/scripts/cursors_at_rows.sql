create table t (id int primary key, n int);
create temp table t (id int primary key, n int);
create table u (id int primary key, of_t int, step int);
insert into public.t values (1, 0), (2, 0);
insert into pg_temp.t values (1, 5), (2, 5);
insert into u values (1, 2, 10), (2, 1, 20);
-- another table of the same name
begin;
declare c cursor for select * from public.t;
fetch c;
delete from pg_temp.t where current of c;
rollback;
do $$ declare c cursor for select * from public.t; begin
  for r in c loop delete from t where current of c; end loop; end $$;
select * from t order by id;
drop table pg_temp.t;
-- the locked table of a join
begin;
declare c cursor for select * from u join t as x on x.id = u.of_t order by u.id for update of x;
fetch c;
update t set n = 7 where current of c;
select * from t order by id;
delete from u where current of c;
rollback;
do $$ declare c cursor for select step from t, u where t.id = u.of_t for update of t; begin
  for r in c loop update t set n = r.step where current of c; end loop; end $$;
select * from t order by id;
begin;
declare c cursor for select a.id from t a, t b where a.id < b.id for share of b;
fetch c;
delete from t where current of c returning id;
rollback;
begin;
declare c cursor for select a.id from t a, t b where a.id < b.id for update of a, b;
fetch c;
delete from t where current of c;
rollback;
begin;
declare c cursor for select * from u, (select * from t) s where s.id = u.id order by u.id for update of s;
fetch c;
update missing set n = 1 where current of c;
rollback;
