package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAKeyIsFoundAndCopiedInAnyPartition(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	create(t, c, "people", 6, nil)
	write(t, c, &kgo.Record{Topic: "people", Partition: 1, Key: []byte("ada"), Value: []byte("London")},
		&kgo.Record{Topic: "people", Partition: 4, Key: []byte("ada"), Value: []byte("Turin")})
	p := open(t, web)
	p.visit("/topics/people?exactKey=ada")
	p.see("London", "Turin")
	for _, partition := range []string{"1", "4"} {
		p.visit("/topics/people/records/" + partition + "/0")
		p.click("Produce a copy")
		p.see("An unchanged key stays in partition " + partition)
		p.tick("No value (a tombstone, which deletes the key from a compacted topic)")
		p.see("millrace topic erase")
		p.click("Produce")
		p.see("Produced record " + partition + "/1.")
	}
}

func TestAbortedRecordsAreMarkedAndNotExported(t *testing.T) {
	kafka, web, _ := up(t)
	create(t, client(t, kafka), "orders", 1, nil)
	c := client(t, kafka, kgo.TransactionalID("x"))
	for _, value := range []string{"paid", "cancelled"} {
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		write(t, c, &kgo.Record{Topic: "orders", Value: []byte(value)})
		if err := c.EndTransaction(t.Context(), value == "paid"); err != nil {
			t.Fatal(err)
		}
	}
	p := open(t, web)
	p.visit("/topics/orders")
	p.see("paid", "1 record")
	p.gone("cancelled")
	p.click("More")
	p.choose("Transactions", "all records")
	p.see("paid", "not committed")
	marked := until[string](p, "the marked rows", `[...document.querySelectorAll('td .warn')].map(e => e.closest('tr').textContent).join()`)
	if !strings.Contains(marked, "cancelled") || strings.Contains(marked, "paid") {
		t.Errorf("the list marks %q", marked)
	}
	p.click("Export…")
	if file := p.save("Export"); !strings.Contains(file, "paid") || strings.Contains(file, "cancelled") {
		t.Errorf("the export has %s", file)
	}
}
