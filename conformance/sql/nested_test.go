package sql

import "maps"

// nestedRules make statements with subqueries, windows, unions and several joins. They take the expressions of typedRules, which name
// the innermost orders. Every order that decides an answer ends with id, or its ties give equal values.
func nestedRules() grammar {
	rules := maps.Clone(typedRules)
	maps.Copy(rules, grammar{
		"S": {"select id, <V>, <Q> from orders o",
			"select id from orders o where <Q> and <B>",
			"select id from orders o where <Q> or <N> > <V>",
			"select <T>, sum(<V>), count(*) filter (where <Q>) from orders o group by 1",
			"select region, <A>, (select count(*) from customers c where c.region = o.region) from orders o group by region " +
				"having count(*) > (select min(qty) from orders where <B>)",
			"select id, <W>, <W>, <W> from orders where <B>",
			"select id, <W> from orders",
			"select id, w from (select id, <W> as w from orders) x order by w, id limit 30",
			"select <T>, sum(sum(<N>)) over (order by count(*)), rank() over (order by max(<D>) desc) from orders group by 1",
			"select distinct on (1) <T>, id, <N> from orders where <B> order by 1, <N> + 0 desc, id limit 7",
			"select <N>, <T> from orders where <B> <U> select <N>, <T> from orders <U> select credit, name from customers",
			"select n / 2 from (select length(<T>) n from orders <U> (select <N> from orders order by <D>, id limit 3)) u",
			"select o.id, c.id, d.id from orders o <J> customers c on c.id = o.customer <X> <J> customers d on d.id = <K> <X> where <Y>",
			"select o.id, c.id, d.id from customers c <J> customers d on d.id = c.id + 3 <X> <J> orders o on o.qty + 3 = <L> where <Y>",
			"select o.id, c.id, d.id from orders o, customers c, customers d where c.id = o.customer and d.id = <K> and <Y>",
			"select * from (select id, qty from orders where <B>) a <J> (select id, name from customers) b using (id) " +
				"<J> (select id + 20 as id, credit from customers) c using (id)",
			"select <T>, <B>, <A>, <G> from orders where <B> group by rollup(1, 2)",
			"select region, <G>, <G> from orders group by 1",
			"select id, to_char(<N> * 1.0, '<M>'), age(<D>, <D>), width_bucket(<N> * 1.0, -5, 700, 9), lpad(<T>, 7, <T>) from orders"},

		// Subqueries. C is a condition of one over orders, and E of one over customers.
		"V": {"(select count(*) from customers c where <E>)", "", "(select max(<N>) from orders i where <C>)",
			"(select sum(<N>) + o.qty from orders i where <C> and <B>)", "(select <N> from orders i where <C> order by <D>, id limit 1)",
			"(select credit from customers c where c.id = o.customer)", "(select count(distinct <T>) from orders i where <C>)",
			"(select count(*) from orders i where <C> group by region order by 1 desc limit 1 offset 1)",
			"(select count(*) from jsonb_array_elements_text(o.tags) t(tag) where tag > 'o')"},
		"Q": {"exists (select 1 from customers c where <E>)", "", "not exists (select * from orders i where <C> and <B>)",
			"<N> in (select <N> from orders i where <C>)", "<T> not in (select <T> from orders i where <C> and <B>)",
			"<N> <O> any (select <N> from orders i where <C>)", "<D> <O> all (select <D> from orders i where <C> and <B>)",
			"exists (select 1 from orders i where <C> having count(*) > 3)",
			"exists (select 1 from customers c join orders i on i.customer = c.id where <C> and <E>)",
			"exists (select 1 from customers c where <E> and c.id in (select customer from orders i where <C>))"},
		"C": {"true", "i.id < 4", "i.customer = o.customer", "o.region = i.region and i.id < o.id", "i.qty = o.qty + 1 and i.paid = o.paid",
			"i.id between o.id - 2 and o.id", "i.address->>'city' = o.address->>'city' and i.id < 30", "o.paid and i.id < 9"},
		"E": {"c.vip", "c.id = o.customer", "c.region = o.region and credit > o.amount", "credit < o.amount",
			"c.id = o.customer and c.vip"},
		"O": {"=", "<>", "<", "<=", ">", ">="},

		// Windows. P is a partition, R an order, F a frame of rows, and H an order with a range.
		"W": {"row_number() over (<P> order by <R>, id)", "rank() over (<P> order by <R>)", "dense_rank() over (<P> order by <R>, <R>)",
			"percent_rank() over (<P> order by <R>)", "cume_dist() over (<P> order by <R>)", "ntile(7) over (<P> order by <R>, id)",
			"lag(<T>) over (<P> order by <R>, id)", "lead(<N>, qty::int - 1, id) over (<P> order by id)",
			"first_value(<N>) over (<P> order by <R>, id <F>)", "last_value(<D>) over (<P> order by <R>, id <F>)",
			"nth_value(<T>, 2) over (<P> order by id <F>)", "string_agg(<T>, '|') over (<P> order by <R>, id <F>)",
			"<Z> over (<P>)", "<Z> over (<P> order by <R>)", "<Z> over (<P> order by <R>, id <F>)", "<Z> over (<P> order by id <F>)",
			"<Z> over (<P> order by <H>)", "<Z> over (<P> order by <H>)"},
		"Z": {"count(*)", "count(<T>)", "sum(<N>)", "min(<N>)", "max(<T>)", "max(<D>)", "bool_and(<B>)", "sum(<N>) filter (where <B>)"},
		"P": {" ", "partition by region", "partition by <T>", "partition by <B>, qty"},
		"R": {"qty", "<N> + 0", "<T> desc", "<D> nulls first", "<N> + 0 desc nulls last"},
		"F": {" ", "rows 2 preceding", "rows unbounded preceding", "rows between 3 preceding and 1 preceding", "rows current row",
			"rows between 1 preceding and 4 following", "rows between current row and unbounded following",
			"rows between 2 following and 5 following", "rows between 1 preceding and 3 preceding"},
		"H": {"qty range 1 preceding", "amount desc range between 50.5 preceding and 20 following", "qty range current row",
			"customer nulls first range between 1 following and 3 following", "qty desc range between unbounded preceding and 1 preceding",
			"<D> range interval '2 days' preceding", "created desc range between current row and '36 hours' following",
			"amount range between 100 following and unbounded following"},

		// Joins. X is a further condition of on, and Y one of where.
		"J": {"join", "left join", "right join", "full join"},
		"K": {"o.qty + 4", "c.id + 1", "c.id + o.qty"},
		"L": {"c.id", "d.id", "d.id - c.id"},
		"X": {" ", " ", "and c.vip", "and c.credit > 300", "and c.id > 20", "and false"},
		"Y": {"true", "o.paid", "c.id is null", "d.vip is not true", "c.credit < d.credit", "o.region = d.region", "(c.vip or o.qty > 3)"},
		"U": {"union all", "union"},

		"G": {"string_agg(<T>, ',' order by <R>, id)", "string_agg(distinct note, '' order by note desc)", "count(distinct (<T>, <N>))",
			"mode() within group (order by <T>)", "mode() within group (order by <N>)"},
		"M": {"999", "FM999", "9,999.99", "FM9,990.00", "0000.0", "FM99.99", "9G909D90", "$999,999.9%", "FM099.909", ".99", "FM9."},
	})
	return rules
}
