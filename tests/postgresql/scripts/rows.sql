create table m(k int, v text, b bool, d date, n numeric(5,2));
insert into m values (1,'a',true,'2024-01-01',1.5),(2,'b c',false,null,null),(3,'','t',null,2),(4,'q"x\y',null,null,
    0),(5,null,null,null,null),(6,'(a,b)',true,null,1);
select m::text from m order by k;
select m.*::text from m order by k;
select md5(m::text) from m order by k;
select row(k, m.*) is null from m order by k;
select count(m.*), count(m), count(distinct m) from m;
select a, b from m a left join m b on a.k=b.k+1 order by a.k;
select string_agg(m::text, ';' order by k) from m;
select to_json(row(m.*)) from m where k=1;
select * from m tablesample system (100) order by k;
select count(*) from m tablesample bernoulli (0);
select count(*) <= 6 from m tablesample bernoulli (50);
select current_time is not null, current_time(2) is not null;
select x from (select 1 as x) x;
select row() = row();
