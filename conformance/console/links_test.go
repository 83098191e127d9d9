package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

func TestALinkIsCreatedVerifiedAndPromoted(t *testing.T) {
	t.Parallel()
	source := node.Start(t, nil)
	kafka, web, _ := up(t)
	write(t, client(t, source.Addr), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "invoices"}, &kgo.Record{Topic: "prices"})
	create(t, client(t, kafka), "prices", 1, nil)

	p := open(t, web)
	p.visit("/links")
	p.see("There are no links")
	p.click("Create link")
	p.fill("Name", "eu")
	p.fill("Brokers of the source", source.Addr)
	p.fill("Topics", ".*")
	p.click("Create link")
	p.see("copying", "a topic of this name exists here")
	p.click("Pause invoices")
	p.see("paused", "unknown")
	p.pictures("links")
	p.click("Verify orders")
	p.see("in 1 partition are the same")
	p.click("Close")
	p.click("Promote invoices")
	p.see("the copy is paused")
	p.click("Cancel")
	p.click("Promote orders")
	p.see("Ready: 1 partition")
	p.click("Promote")
	p.see("Promoted 1 topic")
	write(t, client(t, kafka), &kgo.Record{Topic: "orders"})

	p.visit("/links")
	p.see("paused")
	until[bool](p, "an answer with a loss after many notes", `(() => {
		const real = fetch, findings = [...Array(40).fill({text: 'a note', blocks: false}), {text: 'took 1 record', blocks: true}]
		const answer = {topics: ['invoices'], groups: 0, findings}
		window.fetch = async (url, how) => String(url).includes('/promote') ? Response.json(answer) : real(url, how)
		return true
	})()`)
	p.click("Promote invoices")
	p.see("took 1 record")
	p.click("Promote")
	p.see("records may be missing", "took 1 record", "And 11 more")
}
