package restore_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

// register stores the first version of a subject, as a registry does.
func (s *site) register(id int, subject, schema, references string) {
	check(s.client.ProduceSync(s.ctx, &kgo.Record{
		Topic: "_schemas",
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":%q,"references":[%s]}`, id, schema, references),
	}).FirstErr())
}

func TestARestoreRefusesIDsThatMeanOtherSchemasInTheTarget(t *testing.T) {
	t.Parallel()
	const address = `{"name":"Address","subject":"address","version":1}`
	source, target := start(t), start(t)
	source.CreateTopic("_schemas", 1)
	target.CreateTopic("_schemas", 1)
	source.register(1, "named-value", "Order", "")
	target.register(1, "people-value", "Person", "")
	source.register(2, "shop.Refund", "Refund", "")
	target.register(2, "shop.Refund", "another Refund", "")
	source.register(3, "equal-value", "Invoice", "")
	target.register(3, "invoices-value", "Invoice", "")
	source.register(4, "address", "Address", "")
	target.register(4, "address", "another Address", "")
	source.register(5, "referring-value", "Customer", address)
	target.register(5, "referring-value", "Customer", address)
	source.register(6, "unknown-value", "Parcel", "")
	const header = "\x00\x00\x00\x00"
	for topic, value := range map[string]string{
		"named": "text", "sampled": header + "\x02", "equal": header + "\x03", "referring": header + "\x05", "unknown": header + "\x06", "plain": "text",
	} {
		source.CreateTopic(topic, 1)
		source.write(source.client, topic, value)
	}
	b := source.backUp(t.TempDir())

	target.refuses(b, restore.Request{Exclude: []string{"_schemas"}}, "records of named, referring, sampled with the wrong schema")
	target.refuses(b, restore.Request{Prefix: "old."}, "records of old.named, old.referring, old.sampled with")
	q := restore.Request{Topics: []string{"named"}, As: "renamed"}
	target.refuses(b, q, `id 1 is "named-value" version 1 in the backup.*"people-value"`, "--ignore-schemas")
	says(t, target.restore(b, restore.Request{Topics: []string{"equal", "unknown", "plain"}}).Notes, "lacks schemas of the backup")
	q.IgnoreSchemas = true
	says(t, target.restore(b, q).Notes, "the wrong schema")
	target.has("renamed", "0:text")
}
