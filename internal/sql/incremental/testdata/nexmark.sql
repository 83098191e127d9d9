-- The queries of Nexmark, without q10 and q13, which need files. Each has a line with its name, the best plan that it can get, and the key of
-- its output or "append". Where the original's rows have no key, they get an offset or a window.

-- q0 stored append
select auction, bidder, price, at, extra from bid

-- q1 stored append
select auction, bidder, 0.908 * price as price, at, extra from bid

-- q2 stored append
select auction, price from bid where mod(auction, 7) = 0

-- q3 resident id
select p.name, p.city, p.state, a.id from auction a join person p on a.seller = p.id
where a.category = 10 and p.state in ('OR', 'ID', 'CA')

-- q4 resident category
select q.category, avg(q.final) as average
from (select max(b.price) as final, a.category from auction a join bid b on a.id = b.auction
      where b.at between a.at and a.expires group by a.id, a.category) q
group by 1

-- q5 stored began,auction
select began, auction, bids from (
  select began, auction, bids, rank() over (partition by began order by bids desc) as place
  from (select began, auction, count(*) as bids
        from stream(bid) with (event_time = 'at', lateness = '4 seconds'),
             generate_series(date_bin('2 seconds', at) - interval '8 seconds', at, '2 seconds') as began
        group by 1, 2) counted) ranked
where place = 1

-- q6 resident id
select q.id, q.seller, avg(q.final) over (partition by q.seller order by q.expires, q.id rows 9 preceding) as average
from (select a.id, a.seller, a.expires, max(b.price) as final from auction a join bid b on a.id = b.auction
      where b.at between a.at and a.expires group by 1, 2, 3) q

-- q7 stored began,rowoffset
select began, rowoffset, auction, price, bidder, at from (
  select date_bin('10 seconds', at) as began, rowoffset, auction, price, bidder, at,
         rank() over (partition by date_bin('10 seconds', at) order by price desc) as place
  from stream(bid) with (event_time = 'at', lateness = '4 seconds')) ranked
where place = 1

-- q8 stored id,began
select p.id, p.name, p.began
from (select id, name, date_bin('10 seconds', at) as began from stream(person) with (event_time = 'at', lateness = '4 seconds') group by 1, 2, 3) p
join (select seller, date_bin('10 seconds', at) as began from stream(auction) with (event_time = 'at', lateness = '4 seconds') group by 1, 2) a
  on p.id = a.seller and p.began = a.began

-- q9 resident id
select id, item, seller, bidder, price, at from (
  select a.id, a.item, a.seller, b.bidder, b.price, b.at, row_number() over (partition by a.id order by b.price desc, b.at) as place
  from auction a join bid b on a.id = b.auction where b.at between a.at and a.expires) ranked
where place <= 1

-- q11 stored bidder,began
select bidder, began, count(*) as bids, max(at) + interval '10 seconds' as ended
from (select bidder, at, session_start('10 seconds') over (partition by bidder order by at) as began
      from stream(bid) with (event_time = 'at', lateness = '4 seconds')) b
group by 1, 2

-- q12 stored bidder,began
select bidder, date_bin('10 seconds', rowtime) as began, count(*) as bids from stream(bid) with (lateness = '0 seconds') group by 1, 2

-- q14 stored append
select auction, bidder, 0.908 * price as price,
       case when extract(hour from at) between 8 and 18 then 'dayTime' when extract(hour from at) not between 7 and 19 then 'nightTime'
            else 'otherTime' end as period,
       at, extra, length(extra) - length(replace(extra, 'c', '')) as letters
from bid where 0.908 * price > 1000000 and 0.908 * price < 50000000

-- q15 stored day
select date(at) as day, count(*) as bids, count(*) filter (where price < 10000) as low_bids,
       count(*) filter (where price >= 10000 and price < 1000000) as middle_bids, count(*) filter (where price >= 1000000) as high_bids,
       count(distinct bidder) as bidders, count(distinct bidder) filter (where price < 10000) as low_bidders,
       count(distinct bidder) filter (where price >= 10000 and price < 1000000) as middle_bidders,
       count(distinct bidder) filter (where price >= 1000000) as high_bidders,
       count(distinct auction) as auctions, count(distinct auction) filter (where price < 10000) as low_auctions,
       count(distinct auction) filter (where price >= 10000 and price < 1000000) as middle_auctions,
       count(distinct auction) filter (where price >= 1000000) as high_auctions
from stream(bid) with (event_time = 'at', lateness = '4 seconds') group by 1

-- q16 stored channel,day
select channel, date(at) as day, max(to_char(at, 'HH24:MI')) as minute, count(*) as bids, count(*) filter (where price < 10000) as low_bids,
       count(*) filter (where price >= 10000 and price < 1000000) as middle_bids, count(*) filter (where price >= 1000000) as high_bids,
       count(distinct bidder) as bidders, count(distinct bidder) filter (where price < 10000) as low_bidders,
       count(distinct bidder) filter (where price >= 10000 and price < 1000000) as middle_bidders,
       count(distinct bidder) filter (where price >= 1000000) as high_bidders,
       count(distinct auction) as auctions, count(distinct auction) filter (where price < 10000) as low_auctions,
       count(distinct auction) filter (where price >= 10000 and price < 1000000) as middle_auctions,
       count(distinct auction) filter (where price >= 1000000) as high_auctions
from stream(bid) with (event_time = 'at', lateness = '4 seconds') group by 1, 2

-- q17 stored auction,day
select auction, date(at) as day, count(*) as bids, count(*) filter (where price < 10000) as low_bids,
       count(*) filter (where price >= 10000 and price < 1000000) as middle_bids, count(*) filter (where price >= 1000000) as high_bids,
       min(price) as lowest, max(price) as highest, avg(price) as average, sum(price) as total
from stream(bid) with (event_time = 'at', lateness = '4 seconds') group by 1, 2

-- q18 stored bidder,auction
select auction, bidder, price, channel, url, at, extra
from (select auction, bidder, price, channel, url, at, extra, row_number() over (partition by bidder, auction order by at desc) as place from bid) ranked
where place <= 1

-- q19 stored auction,place
select auction, place, bidder, price, channel, url, at, extra
from (select auction, bidder, price, channel, url, at, extra, row_number() over (partition by auction order by price desc) as place from bid) ranked
where place <= 10

-- q20 resident rowoffset
select b.rowoffset, b.auction, b.bidder, b.price, b.channel, b.url, b.at, a.item, a.reserve, a.expires, a.seller, a.category
from bid b join auction a on b.auction = a.id where a.category = 10

-- q21 stored append
select auction, bidder, price, channel,
       case lower(channel) when 'apple' then '0' when 'google' then '1' when 'facebook' then '2' when 'baidu' then '3'
            else (regexp_match(url, '(&|^)channel_id=([^&]*)'))[2] end as channel_id
from bid where regexp_match(url, '(&|^)channel_id=([^&]*)') is not null or lower(channel) in ('apple', 'google', 'facebook', 'baidu')

-- q22 stored append
select auction, bidder, price, channel, split_part(url, '/', 4) as first, split_part(url, '/', 5) as second, split_part(url, '/', 6) as third from bid

-- q23 resident rowoffset,id
select b.rowoffset, b.bidder, b.price, b.channel, p.name, p.city, a.id, a.item, a.reserve
from bid b join person p on p.id = b.bidder join auction a on a.seller = b.bidder
