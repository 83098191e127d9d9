-- One statement in each line. Rows are compared in order if it ends with "order by". Both sides must refuse a line that begins with !.

-- Constants
select 1 + 2 * 3, (1 + 2) * 3, 2 - 3 - 4, 2 ^ 3 ^ 2, -2 ^ 2, 7 / 2, -7 / 2, 7 % 3, -7 % 3
select 7.0 / 2, 1 / 3.0, 2 / 3.0, 1000000 / 7.0, 0.000001 / 7
select 0.1 + 0.2, 0.1 + 0.2 = 0.3, 1.10 * 1.10, 5.5 % 2
select 9223372036854775807::numeric + 1, 9223372036854775807::numeric * 9223372036854775807, -9223372036854775808::numeric - 1
select 123456789012345678901234567890.123 + 0.877, 123456789012345678901234567890 % 97
select round(2.5), round(-2.5), round(3.5), round(2.567, 2), round(1234.5, -2), round(1.2, 3)
select trunc(2.9), trunc(-2.9), trunc(2.567, 1), floor(-2.1), ceil(-2.1), ceiling(2.1), floor(2)
select round(2.5::float8), round(3.5::float8), 2.5::int, 2.5::float8::int, (-2.5)::int
select abs(-3), abs(-0.5), abs(0), sign(-4.2), sign(0), mod(9, 4), power(2, 10), sqrt(2), exp(1), ln(10), log(1000)
select null and true, null and false, null or true, null or false, not null::boolean
select null::int is null, 1 is not null, null::boolean is true, null::boolean is not false, (1 = 1) is true
select 1 is distinct from null, null::int is distinct from null, 1 is not distinct from 1.0
select 1 in (1, null), 2 in (1, null), 2 not in (1, null), 2 not in (1, 3), null::int in (1)
select 2 between 1 and 3, 2 not between 3 and 1, 2 between null and 1, 2 between 1 and null
select not 1 = 2, not true and false, true or true and false, 1 < 2 is true
select 'it''s', 'a' || 'b' || 1, 'a' || null, concat('a', null, 2), concat_ws('-', 'a', null, 'b')
select length('Käse'), octet_length('Käse'), char_length(''), upper('abc'), lower('ABC')
select substr('abcdef', 2, 3), substr('abcdef', 0, 3), substr('abcdef', -5, 3), substr('abcdef', 9), substring('Käse' from 2 for 2)
select left('abcdef', 2), left('abcdef', -2), left('ab', -9), right('abcdef', 2), right('abcdef', -2), right('ab', 9), right('ab', 0)
select split_part('a,b,c', ',', 2), split_part('a,b,c', ',', 4), split_part('a,b,c', ',', -1), split_part('a,b', ',', -3), split_part('ab', '', 1)
select trim('  a '), ltrim('xxaxx', 'x'), rtrim('xxaxx', 'x'), btrim('xyaxy', 'yx')
select replace('banana', 'an', 'AN'), replace('abc', '', 'x'), strpos('Käse', 's'), position('z' in 'abc'), strpos('abc', '')
select 'abc' like 'a_c', 'abc' like 'a%', 'abc' like '%', '' like '%', 'abc' like 'ab', 'a%c' like 'a\%c', 'abc' like 'a\%c', 'a.c' like 'a.c', 'abc' like 'a.c'
select 'ABC' ilike 'a%', 'ABC' not like 'a%', 'abc' ~ '^a.c$', 'ABC' ~* 'b', 'abc' !~ 'b', 'abc' !~* 'X', 'ä' like '_'
select 'a' < 'b', 'B' < 'a', 'a' < 'ab', '10' < '9', 10 < '9', false < true
select coalesce(null, 2, 3), nullif(1, 1), nullif(1, 2), greatest(1, null, 3), least(2, 1.5), greatest('a', 'b')
select case when 1 > 2 then 'a' when 2 > 1 then 'b' end, case 3 when 1 then 'a' end, case 1 when 1 then 'x' else 'y' end
select '12'::int, ' 12 '::int, '1.5'::numeric, '1e3'::float8, 12::text, 1.50::text, true::text, 'yes'::boolean, 0::boolean, true::int
select cast(1.005 as numeric(10, 2)), cast(12 as decimal(5, 1)), cast('7' as bigint), cast(1 as double precision) / 3
select timestamptz '2026-03-01 10:00:00+01', '2026-03-01T10:00:00.25Z'::timestamptz, '2026-03-01 10:00'::timestamptz, '2026-03-01 10:00:00-0530'::timestamptz
select date '2026-01-31' + 1, date '2026-03-01' - 1, date '2026-03-01' - date '2025-03-01', '2026-03-01 23:59:59'::timestamptz::date
select timestamptz '2026-01-31 12:00' + interval '1 month', timestamptz '2024-02-29 12:00' + interval '1 year', timestamptz '2026-03-31' - interval '1 month'
select timestamptz '2026-01-01' + interval '1 day 2 hours 3 minutes 4.5 seconds', interval '1 week' + timestamptz '2026-01-01'
select timestamptz '2026-03-05 10:00' - timestamptz '2026-03-01 08:30', timestamptz '2026-03-01 08:30' - timestamptz '2026-03-05 10:00'
select interval '90 minutes', interval '1' hour, interval '01:30:05', interval '14 months', interval '1 hour' * 2.5, interval '1 hour' / 4, -interval '1 hour'
select interval '1 day' = interval '24 hours', interval '1 month' > interval '29 days', interval '1 hour' + interval '1 minute', 3 * interval '2 seconds'
select extract(epoch from interval '1 day 1 second'), extract(epoch from interval '1 year'), extract(hour from interval '5 hours 3 minutes')
select to_timestamp(1767225600), to_timestamp(1767225600.5), extract(epoch from timestamptz '1969-12-31 23:59:58.5')
select date_trunc('day', timestamptz '2026-03-29 22:30Z', 'Europe/Berlin'), date_trunc('hour', timestamptz '2026-03-29 22:10Z', 'Asia/Kolkata')
select date_trunc('day', timestamptz '1969-12-31 10:00'), date_trunc('minute', timestamptz '1969-12-31 10:00:30'), extract(hour from timestamptz '1960-01-01 05:00')
select '{"a": {"b": [1, "x", null]}}'::jsonb -> 'a' -> 'b' ->> 1, '[1, 2, 3]'::jsonb ->> -1, '[1]'::jsonb ->> 5, '{"a": null}'::jsonb ->> 'a'
select '{"a": 1, "a": 2}'::jsonb ->> 'a', '{"\u00e4": "\ud83d\ude00\n"}'::jsonb ->> 'ä', jsonb_typeof('[]'::jsonb), jsonb_array_length('[1, [2, 3]]'::jsonb)
select now() > timestamptz '2020-01-01', now() = current_timestamp, current_date = now()::date
select 1 where false
select count(*)
!select 1 / 0
!select 1.0 % 0
!select 'x'::int
!select 'soon'::timestamptz
!select '2026-02-30'::date
!select 1000::numeric(4, 2)
!select sqrt(-1)
!select ln(0)
!select substr('a', 1, -1)
!select split_part('a', ',', 0)
!select 'a' ~ '('
!select date_trunc('fortnight', now())
!select nothing(1)
!select lower()
!select 1 +

-- Columns and conditions
select * from customers
select c.* from customers c where vip
select id, customer, region, amount, qty, paid, note, created, ratio, big from orders
select id, address, tags from orders
select key, rowtime, rowpartition, rowoffset from orders
select ID, Region from orders o where O.Amount > 500
select orders.id, "region" from orders where orders.qty = 3
select id as "Order Number", amount total from orders where id <= 5
select id from orders where id = 47
select id from orders where id = '47'
select id from orders where key = 'order-47'
select id from orders where region = 'eu'
select id from orders where region <> 'eu'
select id from orders where region != 'us' and paid
select id from orders where not paid
select id from orders where paid is not true
select id from orders where paid is false or paid is null
select id from orders where paid = 'true'
select id from orders where region is null
select id from orders where amount is not null and qty is null
select id from orders where region is distinct from 'eu'
select id from orders where qty is not distinct from customer
select id from orders where amount > 100.5
select id from orders where 100.5 >= amount
select id from orders where amount < 0
select id from orders where qty = 0
select id from orders where amount between 100 and 200
select id from orders where amount not between 100 and 900
select id from orders where region in ('eu', 'apac')
select id from orders where region not in ('eu', 'apac')
select id from orders where qty not in (1, 2, null)
select id from orders where qty in (customer, id, 4)
select id from orders where note like 'gift%'
select id from orders where note like '%wrap'
select id from orders where note like '%a%'
select id from orders where note like '_ift%'
select id from orders where note like '%\%%'
select id from orders where note ilike '%RUSH%'
select id from orders where note not ilike 'g%'
select id from orders where note ~ '^[a-z]+ [a-z]+$'
select id from orders where note ~* 'rush|gift'
select id from orders where note = ''
select id from orders where note = 'say "hi"'
select id from orders where note > 'g'
select id from orders where note like region || '%'
select id from orders where region = 'eu' or region = 'us' and amount > 500
select id from orders where (region = 'eu' or region = 'us') and amount > 500
select id from orders where not (region = 'eu' or amount > 500)
select id from orders where not (region = 'eu' and amount > 500)
select id from orders where amount * qty > 2000
select id from orders where id % 7 = 0
select id from orders where ratio > 0.5
select id from orders where ratio < amount
select id from orders where big > 9223372036854775807
select id from orders where big % 2 = 1
select id from orders where true
select id from orders where null
select id from orders where 1 = 2 and id > 0
select id from orders where coalesce(qty, 0) = 0
select id from orders where case when qty <> 0 then amount / qty > 100 else false end
select id from orders where length(note) > 8
select id from orders where starts_with(note, 'gi')
select id from orders where address ->> 'city' = 'Köln'
select id from orders where (address ->> 'zip')::int > 50000
select id from orders where address is null
select id from orders where tags ->> 0 = 'red'
select id from orders where jsonb_array_length(tags) > 1
select id from orders where value ->> 'region' = 'eu'
select id from orders where (value -> 'address' ->> 'zip')::numeric < 30000

-- Bounds
select id from orders where rowpartition = 1
select id from orders where rowpartition in (0, 2)
select id from orders where rowpartition <> 0 and rowoffset < 5
select id from orders where rowpartition = 7
select id from orders where rowpartition % 2 = 0 or id < 5
select id from orders where rowoffset = 10
select id from orders where rowoffset > 10
select id from orders where rowoffset >= 10.5
select id from orders where rowoffset <= 10.5
select id from orders where 10 > rowoffset
select id from orders where rowoffset between 5 and 8
select id from orders where rowoffset > 8 and rowoffset < 5
select id from orders where rowoffset < 0
select id from orders where rowoffset > 100000
select id from orders where rowoffset < 3 or rowoffset > 50
select id from orders where not rowoffset > 3
select id from orders where rowoffset > qty
select id from orders where rowtime > '2026-01-05'
select id from orders where rowtime >= '2026-01-05 04:00:00+00'
select id from orders where rowtime > '2026-01-05 04:00:00+00'
select id from orders where rowtime = '2026-01-05 04:00:00+00'
select id from orders where rowtime < '2026-01-03'
select id from orders where '2026-01-03' <= rowtime
select id from orders where rowtime between '2026-01-03' and '2026-01-04 12:00'
select id from orders where rowtime > timestamptz '2026-01-09' - interval '36 hours'
select id from orders where rowtime > date '2026-01-06' and rowpartition = 2
select id from orders where rowtime > '2030-01-01'
select id from orders where rowtime > '1960-01-01'
select id from orders where rowtime < now()
select id from orders where rowtime::date = '2026-01-04'
select id from orders where created > '2025-12-20 18:00'
select id from orders where created < timestamptz '2025-11-01'
select id from orders where created between '2025-11-01' and '2025-12-01'
select id from orders where created + interval '30 days' > rowtime
select id from orders where rowtime - created > interval '60 days'

-- Expressions
select id, amount + qty, amount - qty, amount * qty, -amount from orders
select id, amount / nullif(qty, 0), id / 7, amount % 7 from orders
select id, rowoffset / 7, rowoffset % 7, qty::int / 2 from orders
select id, big + 1, big * big, big - amount, big / 3 from orders
select id, ratio * 2, ratio + amount, sqrt(ratio), power(ratio, 2) from orders
select id, round(amount), round(amount, 1), round(amount, -2), trunc(amount), floor(amount), ceil(amount) from orders
select id, abs(amount), sign(amount), mod(id, 5) from orders
select id, amount::int, amount::numeric(8, 1), amount::float8, qty::text, paid::text, paid::int from orders
select id, greatest(amount, qty, 100), least(amount, qty), nullif(region, 'eu'), coalesce(region, note, 'none') from orders
select id, upper(region), length(note), octet_length(note), trim(note) from orders
select id, left(note, 3), right(note, 3), substr(note, 2, 4), substring(note from 3) from orders
select id, replace(note, ' ', '_'), split_part(note, ' ', 2), strpos(note, 'r') from orders
select id, region || '-' || id, concat(region, '/', qty), concat_ws(', ', region, note) from orders
select id, case region when 'eu' then 1 when 'us' then 2 else 0 end from orders
select id, case when amount > 500 then 'large' when amount > 100 then 'medium' end from orders
select id, amount > 100, region = 'eu' and paid, region = 'eu' or paid, not paid from orders
select id, address ->> 'city', address ->> 'zip', address ->> 'none', tags ->> 1, tags ->> -1 from orders
select id, nullif(jsonb_typeof(address), 'null'), nullif(jsonb_typeof(tags), 'null'), jsonb_array_length(tags) from orders
select jsonb_typeof('null'::jsonb), jsonb_typeof('[null]'::jsonb -> 0), jsonb_typeof('[]'::jsonb -> 0)
select id, date_trunc('hour', created), date_trunc('day', created), date_trunc('week', created) from orders
select id, date_trunc('month', created), date_trunc('quarter', created), date_trunc('year', created), date_trunc('second', created) from orders
select id, date_trunc('day', created, 'America/New_York'), date_trunc('month', created, 'Asia/Tokyo') from orders
select id, date_bin('15 minutes', created, '2025-01-01'), date_bin('7 days', rowtime, '2030-01-07') from orders
select id, extract(year from created), extract(month from created), extract(day from created), extract(quarter from created) from orders
select id, extract(hour from created), extract(minute from created), extract(second from created), extract(epoch from created) from orders
select id, extract(dow from created), extract(isodow from created), extract(doy from created), extract(week from created), date_part('day', rowtime) from orders
select id, created::date, created::date + 10, rowtime::date - created::date from orders
select id, rowtime - created, created + interval '1 month', created - interval '1 year 2 days' from orders
select id, extract(epoch from rowtime - created), to_timestamp(id * 1000) from orders
!select id / (qty - qty) from orders
!select id from orders where region > 5
!select id from orders where amount = 'much'
!select id from orders where amount
!select id from orders where paid = 1
!select region + 1 from orders
!select note::numeric from orders

-- Aggregates
select count(*) from orders
select count(region), count(amount), count(address), count(1), count(null) from orders
select count(distinct region), count(distinct customer), count(distinct amount), count(distinct paid) from orders
select sum(amount), sum(qty), sum(big), sum(ratio), sum(rowoffset) from orders
select avg(amount), avg(qty), avg(big), avg(ratio) from orders
select min(amount), max(amount), min(region), max(note), min(big), max(ratio) from orders
select min(created), max(created), min(rowtime), max(rowtime), max(rowtime) - min(rowtime) from orders
select sum(distinct qty), avg(distinct qty), sum(qty) from orders
select bool_and(paid), bool_or(paid), bool_and(id > 0), bool_or(id < 0) from orders
select stddev(amount), variance(qty), stddev(ratio) from orders
select stddev(amount), variance(amount) from orders where id = 1
select percentile_cont(0.5) within group (order by amount), percentile_cont(0.99) within group (order by amount) from orders
select percentile_disc(0.5) within group (order by amount), percentile_disc(0) within group (order by qty), percentile_disc(1) within group (order by id) from orders
select string_agg(region, ',') from orders where rowpartition = 0
select count(*), sum(amount), avg(amount), min(region), bool_or(paid), string_agg(note, ',') from orders where id < 0
select count(*) filter (where paid), count(*) filter (where not paid), sum(amount) filter (where region = 'eu') from orders
select count(distinct customer) filter (where amount > 800), max(id) filter (where false) from orders
select 100.0 * count(*) filter (where paid) / count(*), count(*) / 7, sum(amount) / count(amount) from orders
select sum(case when paid then amount else 0 end), sum(amount * qty), max(length(note)) from orders
select round(avg(amount), 2), coalesce(sum(amount) filter (where id < 0), 0) from orders
select id, least(amount, 5) / 8, coalesce(amount, 1) / 2, case when paid then 1 else amount end / 4, sign(amount) / 2 from orders
select sum(n) / 1024, max(n) / 1024, sum(n::int) / 1024 from (select count(*) as n from orders group by region) z
select extract(epoch from avg(rowtime - created))::bigint, max(rowtime - created) from orders
select count(*) from orders where rowtime > '2026-01-06'
select count(*) from orders having count(*) > 10
select count(*) from orders having count(*) > 100000
select 1 from orders having true
select region, count(*) from orders group by region
select region, count(*), sum(amount), avg(amount), min(id), max(id) from orders group by 1
select region from orders group by region
select count(*) from orders group by region
select region, paid, count(*) from orders group by region, paid
select paid, region, sum(qty) from orders group by 2, 1
select o.region, count(*) from orders o group by region
select region, count(*) from orders o group by o.REGION
select customer, count(distinct region), sum(distinct qty) from orders group by customer
select amount, count(*) from orders group by amount
select big, count(*) from orders group by big
select ratio, count(*) from orders group by ratio
select note, count(*) from orders group by note
select tags, count(*) from orders group by tags
select qty * 1.0, count(*) from orders group by 1
select id % 3, count(*) from orders group by id % 3
select id % 3 + 10, count(*) from orders group by id % 3
select upper(region) || '!', count(*) from orders group by region
select left(region, 1) as initial, count(*) from orders group by initial
select left(note, 1) as note, count(*) from orders group by note
select floor(amount / 100) * 100 as bucket, count(*) from orders group by bucket
select amount > 500, count(*) from orders group by amount > 500
select case when amount > 500 then 'large' else 'small' end, sum(amount) from orders group by 1
select date_trunc('day', rowtime) as day, count(*), sum(amount) from orders group by day
select created::date, count(*) from orders group by created::date
select extract(dow from created), avg(amount) from orders group by 1
select date_bin('6 hours', rowtime, '2026-01-01'), count(*) from orders group by 1
select address ->> 'city', count(*) from orders group by address ->> 'city'
select rowpartition, count(*), min(rowoffset), max(rowoffset) from orders group by rowpartition
select rowpartition, string_agg(key, ' ') from orders group by 1
select region, percentile_cont(0.9) within group (order by amount), stddev(amount) from orders group by region
select region, count(*) filter (where paid), bool_and(amount > 0) from orders group by region
select region, count(*) from orders where id < 0 group by region
select region, count(*) from orders where paid and amount > 100 group by region
select customer, count(*) from orders group by customer having count(*) > 8
select customer from orders group by customer having sum(amount) > 4000 and min(qty) < 2
select region, max(amount) - min(amount) from orders group by region having region <> 'eu'
select region, sum(amount) from orders group by region having avg(amount) between 400 and 500
select region, count(*) + count(*), count(*) * 2 from orders group by region
!select region, count(*) from orders
!select id from orders group by region
!select * from orders group by region
!select id from orders where count(*) > 1
!select sum(count(*)) from orders
!select count(*) from orders group by count(*)
!select region from orders group by 2
!select sum(region) from orders
!select sum(*) from orders
!select region from orders group by region having amount > 1
!select lower(distinct region) from orders

-- Order, limit and distinct
select id from orders order by id
select id from orders order by id desc
select id, amount from orders order by amount, id
select id, amount from orders order by amount desc, id
select id, amount from orders order by amount nulls first, id desc
select id, amount from orders order by amount desc nulls last, 1
select id from orders order by region, paid desc, amount, id
select id from orders order by note, id
select id from orders order by created desc, id
select id from orders order by rowtime, id
select id from orders order by big desc, id
select id from orders order by ratio, id
select id from orders order by amount * qty desc nulls last, id limit 7
select id from orders order by address ->> 'city', id
select id, -id as amount from orders order by amount
select id, -id as amount from orders order by amount + 0, id
select id, qty as q from orders order by q, 1 desc
select id from orders order by id limit 1
select id from orders order by id limit 0
select id from orders order by id desc limit 3
select id from orders order by id limit 5 offset 10
select id from orders order by id offset 195
select id from orders order by id offset 3 limit 2
select id from orders order by id limit all
select id from orders order by id limit 10 offset 1000
select id from orders order by amount desc nulls last, id limit 1000
select id from orders where rowpartition = 1 limit 4
select id from orders where rowpartition = 1 limit 4 offset 3
select count(*) from orders limit 1
select count(*) from orders offset 1
select region, count(*) from orders group by region order by 2 desc, 1
select region, count(*) from orders group by region order by count(*), region
select region, count(*) from orders group by region order by count desc, region
select region from orders group by region order by sum(amount) desc
select customer, sum(amount) as total from orders group by customer order by total desc nulls last limit 5
select customer, count(*) from orders group by customer having count(*) > 3 order by customer desc limit 4 offset 2
select distinct region from orders
select distinct region, paid from orders
select distinct qty * 1.00 from orders
select distinct region from orders order by region desc
select distinct upper(region) from orders order by upper(region) limit 2
select distinct customer from orders where amount > 700 order by 1 limit 5 offset 1
select distinct count(*) from orders group by customer
select distinct date_trunc('day', rowtime) from orders order by 1
!select distinct region from orders order by amount
!select id from orders order by 3
!select id from orders order by 'id'
!select id as x, qty as x from orders order by x
!select id from orders limit -1

-- Joins
select o.id, c.name from orders o join customers c on o.customer = c.id
select o.id, c.name from customers c join orders o on o.customer = c.id
select o.id, c.name from orders o inner join customers c on c.id = o.customer where c.vip
select o.id, c.name from orders o left join customers c on o.customer = c.id
select o.id, c.name from customers c left outer join orders o on o.customer = c.id
select o.id, c.name from orders o right join customers c on o.customer = c.id
select o.id, c.name from customers c right join orders o on o.customer = c.id
select o.id, c.id from orders o full join customers c on o.customer = c.id
select o.id, c.id from customers c full outer join orders o on o.customer = c.id and o.amount > 500
select o.id from orders o left join customers c on o.customer = c.id where c.id is null
select c.id from customers c left join orders o on o.customer = c.id where o.id is null
select o.id, c.name from orders o left join customers c on o.customer = c.id and c.vip
select o.id, c.name from orders o left join customers c on o.customer = c.id where c.vip
select o.id, c.name from orders o left join customers c on o.customer = c.id and o.paid
select o.id, c.name from orders o left join customers c on o.customer = c.id where o.paid
select o.id, c.name from orders o right join customers c on o.customer = c.id where o.rowoffset < 10
select o.id, c.name from orders o left join customers c on o.customer = c.id and o.rowoffset < 10
select o.id, c.name from orders o full join customers c on o.customer = c.id where o.rowpartition = 1 or c.vip
select o.id, c.name from orders o full join customers c on o.customer = c.id where false
select o.id, c.name from orders o join customers c on o.customer = c.id and o.region = c.region
select o.id, c.name from orders o join customers c on o.customer = c.id and o.amount > c.credit
select o.id, c.name from orders o join customers c on o.customer = c.id where o.amount > c.credit or c.vip
select o.id, c.name from orders o join customers c on o.customer::text = c.key
select o.id, c.name from orders o join customers c on o.customer + 1 = c.id * 1.0
select o.id, c.name from orders o join customers c on o.customer = c.id where o.rowtime > '2026-01-07'
select amount, name from orders join customers on customer = customers.id
select count(*) from orders o join customers c on o.region = c.region
select count(*), count(o.id), count(c.id) from orders o full join customers c on o.region = c.region
select c.name, count(o.id), sum(o.amount) from customers c left join orders o on o.customer = c.id group by c.name
select c.region, o.region, count(*) from orders o join customers c on o.customer = c.id group by 1, 2
select c.name, sum(o.amount) from orders o join customers c on o.customer = c.id group by 1 having count(*) > 5 order by 2 desc, 1 limit 3
select distinct c.name from orders o join customers c on o.customer = c.id where o.qty = 0
select a.id, b.id from orders a join orders b on a.amount = b.amount and a.id < b.id
select a.id, b.id from orders a left join orders b on a.id + 1 = b.id order by a.id desc limit 3
select a.id, b.id from orders a join orders b on a.created::date = b.rowtime::date - 20
select c.*, o.id from customers c join orders o on o.id = c.id
select * from customers a join customers b on a.id = b.id
!select id from orders join customers on customer = customers.id
!select 1 from orders join orders on id = id
!select 1 from orders o join customers c on o.region = c.id

-- Tables
select key, price, currency, rowoffset from table(prices)
select key, price from prices
select count(*), count(price), count(distinct key) from prices
select count(*), sum(price) from table(prices)
select key from table(prices) where price > 50
select key from table(prices) where rowoffset < 20
select key from table(prices) where rowtime > '2026-01-03' and rowpartition = 0
select key, price from table(prices) order by price desc, key limit 3
select currency, avg(price) from table(prices) group by currency
select o.id, p.price from orders o join table(prices) p on p.key = 'item-' || o.qty
select o.id, p.price from orders o left join table(prices) p on p.key = 'item-' || o.customer where p.price is null or p.price > 30
select p.key, count(o.id) from table(prices) p left join orders o on p.key = 'item-' || o.qty group by p.key

-- Dates, zones and patterns
select id, date(rowtime), rowtime::time, created::timestamptz::time > '12:00' from orders
select date(created), count(*) from orders group by 1
select id, rowtime at time zone 'Europe/Berlin', created::timestamptz at time zone 'America/New_York' from orders
select date(created::timestamptz at time zone 'Asia/Kolkata'), extract(hour from rowtime at time zone 'Asia/Tokyo'), id from orders
select date_trunc('day', created::timestamptz at time zone 'Europe/Berlin') at time zone 'Europe/Berlin', count(*) from orders group by 1
select timestamp '2026-03-29 02:30' at time zone 'Europe/Berlin', timestamp '2026-10-25 02:30' at time zone 'Europe/Berlin'
select timestamp '2026-03-08 02:30' at time zone 'America/New_York', timestamp '2026-11-01 01:30' at time zone 'America/New_York'
select timestamp '2026-03-29 01:30' at time zone 'Europe/Berlin', timestamp '2026-10-25 01:30' at time zone 'utc' at time zone 'Asia/Tokyo'
select (timestamptz '2026-07-01 12:00' at time zone 'Europe/Berlin') + interval '1 day', time '08:15'
select to_char(created::timestamptz, 'YYYY-MM-DD"T"HH24:MI:SS.MS US yy Q IYYY-IW-ID WW DDD D') from orders
select to_char(created::timestamptz, 'Month MONTH month Mon MON mon|Day DAY dy Dy|FMMonth FMDay FMDD FMHH12 HH12 HH AM pm FMMS') from orders
select to_char(rowtime at time zone 'Europe/Berlin', 'DD.MM.YYYY HH24'), count(*) from orders group by 1
select id, (date(rowtime at time zone 'Europe/Berlin') + interval '9 hours') at time zone 'Europe/Berlin' from orders
select (date '2026-07-01' + time '09:00') at time zone 'Asia/Tokyo', (date '2026-07-01' - interval '1 month') at time zone 'Asia/Tokyo'
!select now() at time zone 'Europe/Nowhere'
select regexp_replace(note, '[aeiou]', '_'), regexp_replace(note, 'g|r', '<\&>', 'gi'), regexp_replace(note, '(\w+) (\w+)', '\2\\\1') from orders
select regexp_replace('abc', 'b*', 'X', 'g'), regexp_replace('aaa', '^a', '', 'g'), regexp_replace('äö', '', '-', 'g'), regexp_replace('', '$', 'x', 'g')
select regexp_replace('ab', '(x)?b', '[\1\5\q]'), regexp_replace('aa', 'a', '', 'g'), regexp_replace('a', null, 'b'), regexp_replace('ab', 'x*', '', 'g')
select id, regexp_replace(note, region, upper(region)) from orders
!select regexp_replace('a', 'a)(b', '')

-- Arrays
select id from orders where 'sale' = any(tags)
select id, 'red' <> all(tags), region < any(tags), region = all(tags) from orders
select id, qty = any(array[1, 2, null]), qty > all(array[1, null]), region = some(array['eu', 'us']) from orders
select id, tag from orders, jsonb_array_elements_text(tags) as t(tag)
select t.tag, count(*), sum(amount) from orders cross join jsonb_array_elements_text(tags) as t(tag) where tag <> 'new' and qty > 1 group by tag
select id, tag from orders left join lateral jsonb_array_elements_text(tags) as t(tag) on true
select x, y, count(*) from orders, jsonb_array_elements_text(tags) a(x), jsonb_array_elements_text(tags) b(y) where x < y group by 1, 2
select c.name, tag from orders o join customers c on o.customer = c.id, jsonb_array_elements_text(o.tags) t(tag) where c.vip
!select 1 from orders, jsonb_array_elements(address) t(x)

-- Using
select id, amount, name from orders join customers using (id)
select id, region, amount, name from orders left join customers using (id, region)
select id, region, amount, name from orders right join customers using (id, region)
select region, count(o.id), count(c.id) from orders o full join customers c using (region) where region <> 'eu' group by region
select * from (select qty, id from orders) a full join (select name, id from customers) b using (id)

-- Selects in from
select count(*) from (select customer from orders group by 1 having count(*) > 7) t
select n, count(*) from (select customer, count(*) as n from orders group by 1) t group by n order by n desc limit 3
select * from (select id, amount from orders order by amount desc nulls last, id limit 5 offset 2) top order by id
select t.key, value, rowoffset from (select key, qty as value, id as rowoffset from orders) t where rowoffset between 3 and 9
select count(*) from (select distinct region, qty from (select * from (select region, qty, paid from orders) a where paid) b) c
with totals as (select customer as id, sum(amount) as total from orders group by 1) select name, total from customers left join totals using (id)
with t as (select id, qty from orders where qty > 3), u as (select a.id from t a join t b on a.id = b.id + 1) select count(*), max(id) from u
with customers as (select id + 1 as id from customers) select min(id) from customers
with t as (select id, tag from orders, jsonb_array_elements_text(tags) e(tag)) select tag, count(name) from t left join customers using (id) group by 1
select address->>'city', count(*) from (select address from orders) t group by 1
select one from (select 1 as one) t
!select amount from (select id from orders) t
!select 1 / n from (select qty as n from orders) t

-- Subqueries
select id from orders where amount > (select avg(amount) * 1.9 from orders)
select (select 1), (select 1 where false), (select (select 2) + 1), exists (select 1 where false), (select 7) / 2, (select 7.0) / 2
select 1 in (select null::int), 1 not in (select 2 where false), null::int in (select 1 where false), null::int in (select 1)
select 1 in ((select 1) union (select 2)), 3 in ((select 3)), ((select 4) union all (select 5) order by 1 desc limit 1), ((select 1) + 1)
select id from orders where customer in (select id from customers where vip)
select id from customers where id not in (select customer from orders)
select id from customers where key in (select customer::text from orders)
select id from customers c where not exists (select 1 from orders o where o.customer = c.id)
select id from customers where exists (select 1 from orders where amount > credit + 900)
select id, (select max(price) from table(prices) p where p.key = 'item-' || o.qty) from orders o
select id from orders o where exists (select 1 from orders p where p.customer = o.customer offset 8)
select id from orders o where exists (select max(id) from customers c where c.id = o.customer)
select id from orders o where exists (select 1 from customers c where c.id = o.customer limit 0)
select id, (select o.rowoffset / 2), (select o.qty / 2) from orders o
select id, (select rank() over (order by p.amount) from orders p where p.customer = o.customer order by p.id limit 1) from orders o
select id from orders order by (select name from customers c where c.id = customer), id limit 9
select (select name from customers c where c.id = customer), count(*) from orders group by 1
select customer, (select name from customers c where c.id = o.customer) from orders o group by customer
select o.id, c.id from orders o left join customers c on c.id = o.customer and c.credit > (select avg(credit) from customers)
select o.id, c.id from orders o join customers c on c.id = (select min(d.id) from customers d where d.region = o.region)
with big as (select * from customers where credit > 500) select id, customer in (select id from big), (select count(*) from big) from orders
select id from orders where false and id = (select id from orders)
select id from orders where rowoffset > (select 60) and rowpartition = (select 1) and rowtime > (select min(rowtime) from orders)
select case when exists (select 1 from customers c where c.id = customer) then 'known' else 'new' end, count(*) from orders group by 1
!select (select id from orders)
!select (select id from customers c where c.region = o.region) from orders o
!select (select id, qty from orders limit 1)
!select id from orders where region in (select id from customers)
!select (select o.amount) from orders o group by region

-- Windows
select id, sum(amount) over (order by id), avg(amount) over (order by id rows 6 preceding), stddev(qty) over (order by id rows 3 preceding) from orders
select id, rank() over w, sum(qty) over w, count(*) over v from orders window w as (partition by region order by qty), v as ()
select region, round(100 * sum(amount) / sum(sum(amount)) over (), 1) from orders group by 1
select id, row_number() over (order by id) / 2, ntile(300) over (order by id), sum(rowpartition) over () / 7, lag(1, 1, 2.5) over (order by id) / 2 from orders
select id, rowtime - lag(rowtime) over (partition by customer order by rowtime, id), lag(id, null) over () from orders
select distinct region, count(*) over (partition by region) from orders
select id from orders order by rank() over (order by qty), id limit 5
select count(*) over (), row_number() over ()
select sum(qty) over () from orders where false
select id, sum((select credit from customers c where c.id = customer)) over (order by id) from orders
!select rank() from orders
!select id from orders where rank() over () = 1
!select region from orders group by 1 having rank() over () = 1
!select sum(rank() over ()) from orders
!select lag(rank() over ()) over () from orders
!select count(distinct qty) over () from orders
!select lower(region) over () from orders
!select sum(amount) over () from orders group by region
!select ntile(0) over () from orders
!select nth_value(id, 0) over () from orders
!select sum(qty) over (rows -1 preceding) from orders
!select sum(qty) over (rows id preceding) from orders
!select sum(qty) over (order by id, qty range 1 preceding) from orders
!select sum(qty) over (order by region range 1 preceding) from orders

-- distinct on, union, fetch
select distinct on (customer) customer, id from orders order by customer, created desc, id
select distinct on (region, paid) id from orders order by paid, region desc, amount, id limit 5 offset 2
select distinct on (qty) qty from orders
select distinct on (count(*)) count(*), customer from orders group by customer order by count(*), customer
select 'sales' as t, count(*) from orders union all select 'customers', count(*) from customers
select id, region from orders union select id, region from customers order by region, id desc limit 40
select 1 union select 1 union all select 1
select 1 union all select 1 union distinct select 1.0
select count(*), count(*) from orders union all select 1, 2
select * from customers union select * from customers
with a as (select 1 as n union all select 2) select n from a union all select n + 2 from a order by n
(select id from orders) order by id desc limit 2
select id from orders order by id offset 2 rows fetch first 3 rows only
select id from orders order by id fetch next row only
!select 1, 2 union all select 1
!select 1 limit 1 union select 2

-- Several tables
select count(*) from orders cross join customers
with t as (select avg(amount) a from orders) select count(*) from orders, t where amount > a
with t as (select avg(amount) a from orders) select count(*) from t join orders on amount > a
select o.id, c.id from orders o left join customers c on c.credit between o.amount and o.amount + 5
select c.name, sum(p.price) from orders o join customers c on c.id = o.customer join table(prices) p on p.key = 'item-' || o.qty group by 1
select o.id, d.id from orders o, customers c left join customers d on d.id = c.id + 20 where c.id = o.customer
select id, count(*) from orders full join customers a using (id) full join (select id + 190 as id from customers) b using (id) group by id
select * from (select id, qty from orders) a join (select id, vip from customers) b using (id) join customers c on c.id = a.id + 1
select x from jsonb_array_elements_text('["a", "b"]'::jsonb) t(x)
!select name from orders o join customers c on c.id = o.customer join customers d on d.id = c.id

-- Subtotals, ordered aggregates, and further functions
select region, paid, sum(amount), grouping(region, paid), grouping(paid) from orders group by rollup(region, paid)
select region, paid, count(distinct qty) from orders group by region, rollup(paid, region)
select region, count(*) from orders where false group by rollup(region)
select region, count(*) from orders where false group by region, rollup(paid)
select region, paid, count(*) from orders group by (region, paid)
select string_agg(id::text, ',' order by created desc nulls last, id) filter (where paid), sum(qty order by id) from orders
select region, corr(qty, amount), corr(id, 1), mode() within group (order by qty) from orders group by 1
select id from orders where tags @> '["sale"]' and tags @> '"new"' and address @> '{"city": "Oslo"}' and tags <@ '["new", "sale"]'
select '[{"a": 1.0, "b": [1, 2]}]'::jsonb @> '[{"b": [2], "a": 1}]', '[[1]]'::jsonb @> '[1]', '{"a": [1]}'::jsonb @> '{"a": 1}', '{"a": null}'::jsonb @> '{"a": null}', '{}'::jsonb @> '{"a": null}', '[1]'::jsonb @> '{}', '["1"]'::jsonb @> '[1]', '1'::jsonb @> '1'
select initcap('hello wORLD-wide 2nd o''clock'), lpad('abc', 2), lpad('a', 4), rpad('ä', 6, 'xyü'), lpad('a', -1), rpad('a', 3, '')
select width_bucket(5, 10, 0, 4.0::int), width_bucket(10, 0, 10, 5), width_bucket(0, 0, 10, 5), width_bucket(11, 10, 0, 5), width_bucket(0, 10, 0, 5), width_bucket(7, 0, 10, 5) / 3
select age(date '2026-03-01', date '2025-01-31'), age(date '2024-02-29', date '2026-12-30'), extract(year from age(date '2026-03-01', date '1990-06-15')), extract(month from interval '14 months')
select age(current_date - 3)
select to_char(0, '999'), to_char(12, 'FM9.'), to_char(0.5, '.99'), to_char(0, 'FM9.9'), to_char(-0.001, '9.99'), to_char(-1234, '99.9'), to_char(1234567.891, 'FM999,999,990.00')
!select grouping(region) from orders group by rollup(paid)
!select string_agg(distinct region, ',' order by id) from orders
!select lower(region order by id) from orders
!select width_bucket(1, 2, 2, 3)
!select id from orders where tags @> 'red'

-- Equality of jsonb.
select '{"a": 1, "b": [1.0, "\u00e9"]}'::jsonb = '{"b":[1,"é"],"a":1.00}'::jsonb, '[1, 2]'::jsonb = '[2, 1]'::jsonb, '{"a": 10}'::jsonb = '{"a": 1}'::jsonb
select count(*) from orders where address = ('{"zip": ' || (address ->> 'zip') || ', "city": "Oslo"}')::jsonb

-- intersect and except
select region from orders where qty > 3 intersect select region from orders where qty < 2
select qty, paid from orders except select qty, paid from orders where id % 2 = 0 order by 1, 2
select 1 union select 2 intersect select 3 except select 4 union all select 1
select 1 union all select 1 except select 2.0
(select 1 union select 2) intersect distinct select 2 intersect values (2), (3)
select null::int intersect select null
select exists (select 1 except select 1), exists (select 1 except select 2), 1 in (select 1 intersect select 1)

-- Arrays of SQL, series, paths and further functions
select array[1, 2.5, null]::text, (array['a', 'b'])[2], array['x y']::text, array[]::int[]::text, '{1,2}'::int[] @> array[2, 1], array['1', '2']::int[]::text
select array_length(array[1, 2], 1), array_length('{}'::int[], 1), array_length(array[1, 2], 2), array_to_string(array[1, null, 3], '-')
select string_to_array('a,,b', ',')::text, string_to_array('', ',')::text, string_to_array('ab', '')::text, string_to_array('äb', null)::text
select n from generate_series(1, 10, 4) as n
select n from generate_series(2.5, 0, -1) as t(n)
select count(*) from generate_series(3, 1) n
select d from generate_series(timestamptz '2026-01-31', '2026-04-30', '1 month') as d
!select n from generate_series(1, 2, 0) as n
select jsonb '{"a":[1,{"b":null}]}' #>> '{a,-1}', (jsonb '{"a":[1,{"b":null}]}' #> '{a,1,b}') is null, jsonb '{"1":2}' #>> array['1'], jsonb '[1]' #>> '{x}'
select jsonb '{"a":null}' ? 'a', jsonb '["a",1]' ? 'a', jsonb '["a",1]' ? '1', jsonb '"a"' ? 'a', (jsonb '[1,2]')['1']::text, (jsonb '[1,2]' -> '1') is null
select id, address #>> '{city}', tags #>> '{0}' from orders
select jsonb_build_object('bb', 1.50, 'a', null, 3, 'x')::text, to_jsonb('a"'::text)::text, to_jsonb(array[1, 2])::text, jsonb_typeof('{}'), jsonb_typeof('1')
select e from jsonb_array_elements_text('[[1,2],{"a":1}]') as e
select 'a%' like 'a#%' escape '#', 'ab' like 'a#%' escape '#', 'a\' like 'a\' escape '', 'A#' ilike 'a##' escape '#'
select trim(leading 'x' from 'xax'), trim(trailing from ' a '), trim('x' from 'xax'), trim(both from ' a '), trim(from ' a ')
select md5('ä'), md5(bytea '\x00'), repeat('ab', 2), repeat('a', -1), reverse('äb'), translate('banana', 'anab', 'o')
select make_date(2024, 2, 29), extract(isoyear from date '2027-01-01'), extract(milliseconds from time '10:00:01.5'), extract(microsecond from interval '1.5 s')
!select make_date(2026, 2, 29)
select var_pop(qty), stddev_pop(qty), var_samp(qty), stddev_samp(qty) from orders
select bool 't', int8 '7' / 2, to_char(1e20::float8, '999999999999999999999D9'), '9223372036854773760'::float8::int8

-- What Nexmark's queries need: the groups of a pattern, and hopping windows
select (regexp_match('a&channel_id=7&b', '(&|^)channel_id=([^&]*)'))[2], regexp_match('ab', 'x') is null, regexp_match('aB', '(x)?(b)', 'i')::text
select id, (regexp_match(note, '[aeiou]+'))[1], (regexp_match(note, '(\w+) (\w+)'))[2] from orders
!select regexp_match('a', 'a', 'g')
