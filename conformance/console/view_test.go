package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAViewFromItsFormToItsBlock(t *testing.T) {
	t.Parallel()
	kafka, web, _ := up(t)
	c := client(t, kafka)
	create(t, c, "sales", 1, map[string]*string{"retention.ms": new("-1")})
	sale := func(value string) *kgo.Record { return &kgo.Record{Topic: "sales", Value: []byte(value)} }
	var sales []*kgo.Record
	for id := range 301 {
		sales = append(sales, sale(fmt.Sprintf(`{"id":%d,"n":1}`, id)))
	}
	write(t, c, sales...)

	p := open(t, web)
	p.visit("/connectors")
	p.click("Create connector")
	p.fill("Name", "totals")
	p.choose("Class", "Materialized View")
	p.see("Settings of this class")
	p.paste("query", "select id, sum(n) as n from stream(sales) group by 1")
	p.paste("columns", "id bigint, n bigint")
	p.paste("pk.fields", "id")
	p.click("Text")
	p.paste("Configuration", until[string](p, "the settings as text", "control('Configuration')?.value")+"\nrefresh.interval.ms=200")
	p.click("Validate and create")
	p.see("running", "Tasks")

	p.visit("/connectors")
	p.click("totals")
	p.see("First 100 rows", "301")
	write(t, c, sale(`{"id":0,"n":4710}`))
	p.see("4711")
	if file := p.save("Download all rows"); strings.Count(file, "\n") != 302 || !strings.Contains(file, "\n0,4711\n") {
		t.Errorf("the file has %d lines: %.50q", strings.Count(file, "\n"), file)
	}

	write(t, c, sale(`{"id":`))
	p.visit("/connectors")
	p.see("blocked")

	p.visit("/topics/sales")
	p.click("More actions")
	p.click("Delete topic")
	p.see("The view totals reads sales. It will be blocked")
}
