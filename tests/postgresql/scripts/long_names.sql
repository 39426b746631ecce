-- A value of the type name is cut at 63 characters, and so is a literal that is compared with it.
create table entry (title name);
insert into entry values (repeat('x', 70)), ('short');
select length(title) from entry order by 1;
select count(*) from entry where title = 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx';
select count(*) from entry where title in ('xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', 'short');
select count(*) from entry where title = repeat('x', 70);
