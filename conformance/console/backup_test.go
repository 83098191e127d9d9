package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func TestTheBackupSaysWhatCanBeUndeleted(t *testing.T) {
	t.Parallel()
	n, dir := node.Start(t, nil), t.TempDir()+"/it's here"
	writePoint := func() {
		to, err := store.Open(dir)
		if err == nil {
			err = backup.Run(t.Context(), backup.Options{Client: []kgo.Opt{kgo.SeedBrokers(n.Addr)}, Store: to, Once: true,
				Topics: []string{"orders", "invoices"}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	kafka := client(t, n.Addr)
	write(t, kafka, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "invoices"}, &kgo.Record{Topic: "logs"})
	writePoint()
	kafka.PurgeTopicsFromClient("invoices") // or the client would create it again
	if _, err := kadm.NewClient(kafka).DeleteTopic(t.Context(), "invoices"); err != nil {
		t.Fatal(err)
	}
	writePoint()

	p := open(t, beside(t, "kafka.bootstrap.servers="+n.Addr+"\nbackup.url="+dir+"\n"))
	p.visit("/backup")
	p.see("all transactions are complete", "--topics names invoices", "millrace topic undelete invoices --from '", `/it'\''s here'`)
	p.pictures("backup")
	for topic, text := range map[string]string{"orders": "millrace topic undelete orders", "logs": "lacks this topic"} {
		p.visit("/topics/" + topic)
		p.click("More actions")
		p.click("Delete topic")
		p.see(text)
		p.pictures("delete-" + topic)
	}
}
