package console

import "testing"

func TestAFirstVisit(t *testing.T) {
	t.Parallel()
	_, web, _ := up(t)
	p := open(t, web)
	p.visit("/")
	p.see("Add sample data")
	p.pictures("first-visit")
	p.click("Add sample data")
	p.see("ordertime")
	p.click("Stop following")

	p.click("Columns")
	p.tick("address.city")
	p.click("Show")
	until[bool](p, "a city in its column", `document.querySelector('td.chosen')?.innerText.startsWith('City')`)
	p.pictures("columns")

	p.fill("Search", "\"orderid\": 0,\r") // as the details of a record show it
	p.see("This was searched as text")
	p.pictures("nothing-found")
	p.click("value.orderid = 0")
	p.see(`"orderid": 0`)

	p.click("SQL")
	until[bool](p, "the list of topics", "Boolean(document.querySelector('.editor li'))")
	p.fill("Statement", "select count(*) from sam\t")
	p.see("address.zipcode")
	p.keys(" where orderi\t = 0")
	until[bool](p, "the completed statement", `control('Statement').value === 'select count(*) from "sample-orders" where orderid = 0'`)
	p.click("Run")
	p.see("1 row.")
}
