package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestClientsPage(t *testing.T) {
	kafka, web, _ := up(t)
	write(t, client(t, kafka, kgo.ClientID(markup)), &kgo.Record{Topic: "orders", Value: []byte("tea")})
	write(t, client(t, kafka, kgo.ClientID("legacy"), kgo.MaxVersions(kversion.V1_0_0())), &kgo.Record{Topic: "invoices", Value: []byte("tea")})
	p := open(t, web)
	p.visit("/clients")
	p.see("<img src=x", "orders", "legacy", "Old protocol")
	if title := until[string](p, "the title", "document.title"); title != "Clients · Millrace" {
		t.Errorf("a client id has run as HTML: the title is %q", title)
	}
	p.fill("Find a client, an address or a topic", "invoices")
	p.gone("orders")
	p.see("legacy")
}
