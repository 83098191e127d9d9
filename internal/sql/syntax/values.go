package syntax

import (
	"fmt"
	"strconv"
	"strings"
)

// values reads a list of rows. It becomes a select that counts the rows, and picks each column with a case, so a column gets the common
// type of its values:
//
//	values (1, 'a'), (2, 'b')
//	select case n when 0 then 1 when 1 then 2 end as column1, case n when 0 then 'a' … from unnest('[0,1]') as n
func (p *parser) values(s *Select) {
	const counter = "row of values"
	at := p.next().at
	var columns [][]*Expr // the arguments of each case
	var numbers []string
	for more := true; more; more = p.accept(",") {
		first := p.token.at
		p.expect("(")
		row := p.exprs()
		p.expect(")")
		switch {
		case len(numbers) == maxValues:
			p.fail(first, "values has at most %d rows", maxValues)
		case columns == nil:
			columns = make([][]*Expr, len(row))
		case len(row) != len(columns):
			p.fail(first, "the first row of values has %d columns, and this one has %d", len(columns), len(row))
		}
		number := strconv.Itoa(len(numbers))
		numbers = append(numbers, number)
		for i, e := range row {
			columns[i] = append(columns[i], p.node(Number, number, first), e)
		}
	}
	for i, pairs := range columns {
		subject := p.node(Name, counter, at)
		subject.Quoted = true
		args := append(append([]*Expr{subject}, pairs...), p.node(Constant, "null", at))
		s.Items = append(s.Items, Item{Expr: p.node(Case, "of", at, args...), Alias: fmt.Sprint("column", i+1)})
	}
	s.Unnests = []Unnest{{Array: p.node(String, "["+strings.Join(numbers, ",")+"]", at), Name: counter}}
}

// maxValues bounds the time of values, which grows with the square of its rows.
const maxValues = 1000
