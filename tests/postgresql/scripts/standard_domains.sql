create table columns (id int primary key);
select relname::information_schema.sql_identifier, relkind::information_schema.character_data, 'YES'::text::information_schema.yes_or_no, relnatts::information_schema.cardinal_number, null::integer::information_schema.cardinal_number from pg_class where oid = 'columns'::regclass;
select '2020-01-01 10:00:00.126+00'::information_schema.time_stamp, null::information_schema.yes_or_no, 'YESTERDAY'::information_schema.yes_or_no;
select 'no'::information_schema.yes_or_no;
select (-1)::information_schema.cardinal_number;
create view numbered as select id::information_schema.cardinal_number from columns;
insert into columns values (1);
select * from numbered;
