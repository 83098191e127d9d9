package console

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const paySchema = `syntax = "proto3"; package shop;
message Charge { string id = 1; int32 cents = 2; string card = 3; }
message Refund { string id = 1; int32 cents = 2; }`

func TestARefundIsProducedAndCopiedAsARefund(t *testing.T) {
	kafka, web, _ := up(t)
	create(t, client(t, kafka), "pay", 1, map[string]*string{"cleanup.policy": new("compact")})
	send(t, "POST", web+"/api/subjects/events/versions", `{"schemaType": "PROTOBUF", "schema": `+quote(paySchema)+`}`)
	p := open(t, web)
	p.visit("/topics/pay")
	p.click("Produce")
	p.see("The topic is compacted, so each record needs a key.")
	until[bool](p, "the key is required", "control('Key').validity.valueMissing && !control('No key')")
	p.fill("Key", "r1")
	p.choose("Value as", "JSON with a schema")
	p.choose("Value subject", "events")
	until[bool](p, "the example of a charge", `control('Value').value.includes('"card"')`)
	p.choose("Value message", "shop.Refund")
	until[bool](p, "the example of a refund", `!control('Value').value.includes('"card"')`)
	p.paste("Value", `{"id": "r1", "cents": 500}`)
	p.click("Produce")
	p.see("Produced record 0/0.")

	p.visit("/topics/pay/records/0/0")
	p.see("protobuf shop.Refund")
	p.click("Schema 1")
	p.see("events version 1")
	p.click("Close")
	p.click("Produce a copy")
	p.see("events, version 1, is schema 1.")
	until[bool](p, "the message in the form", "control('Value message').value === 'shop.Refund'")
	p.paste("Value", `{"id": "r1", "cents": 700}`)
	p.pictures("copy")
	p.click("Produce")
	p.see("Produced record 0/1.")
	p.visit("/topics/pay/records/0/1")
	p.see("protobuf shop.Refund", `"cents": 700`)

	p.click("Produce a copy") // another message is an edit, even with the same text
	p.choose("Value message", "shop.Charge")
	p.click("Produce")
	p.see("Produced record 0/2.")
	p.visit("/topics/pay/records/0/2")
	p.see("protobuf shop.Charge", `"cents": 700`)
}

func TestAPausedTailKeepsItsRows(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	create(t, c, "logs", 1, nil)
	log := func(line string) { write(t, c, &kgo.Record{Topic: "logs", Value: []byte(line)}) }
	p := open(t, web)
	p.visit("/topics/logs?live=yes")
	p.see("Waiting for records")
	p.click("Pause")
	log("\x1b[31mERROR\x1b[0m first")
	p.see("Paused: 1 new record")
	p.click("Resume")
	p.see(`\u001b[31mERROR\u001b[0m first`)

	p.click("Record 0/0") // which pauses
	log("second")
	log("third")
	p.see("Paused: 2 new records", "Create time")
	until[bool](p, "the escaped value", `document.querySelector('pre.value').textContent.startsWith('\\u001b[31m')`)
	until[bool](p, "the list has not moved", "document.querySelectorAll('tr.record').length === 1")
	p.pictures("tail")
	p.click("Resume")
	p.see("3 records, the newest first", "second", "third", "Create time")
}

func TestSearchesAreOpenedRetracedAndShared(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	writeOrders(t, c, 2000)
	create(t, c, "orders-retry", 1, nil)
	p := open(t, web)
	for typed, topic := range map[string]string{"retry": "orders-retry", "orders": "orders"} { // the only hit, and a whole name
		p.visit("/topics")
		p.fill("Find a topic", typed+"\r")
		p.await("/topics/" + topic)
	}
	p.visit("/topics/orders")
	p.fill("Search", "orderId = 7\r")
	p.see(`"orderId": 7`)
	p.fill("Search", "orderId = 8\r")
	p.see(`"orderId": 8`, "Copy link")
	shared := until[string](p, "the address", "location.pathname + location.search")
	until[bool](p, "go back", "(history.back(), true)")
	p.see(`"orderId": 7`)
	until[bool](p, "the earlier search in the form", "control('Search').value === 'orderId = 7'")
	p.visit(shared)
	p.see(`"orderId": 8`)

	p.click("Statistics")
	p.see("The sample is the whole topic: 2,000 records.", "977", "Skew", "99th percentile")
	p.click("customer-0")
	p.see("3 matches in 2,000 records")
}

func TestTimesHaveTheirZone(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka)
	create(t, c, "events", 1, map[string]*string{"retention.ms": new("-1")})
	write(t, c, &kgo.Record{Topic: "events", Value: []byte("tea"), Timestamp: time.Date(2026, 1, 4, 13, 38, 0, 0, time.UTC)})
	p := open(t, web)
	if _, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Kolkata"}); err != nil {
		t.Fatal(err)
	}
	const local, utc = "2026-01-04 19:08:00.000 +05:30", "2026-01-04 13:38:00.000 UTC"
	p.visit("/topics/events")
	p.see(local)
	p.fill("Search", "rowtime >= '2026-01-04 19:08'\r")
	p.see("There are no records", "read as UTC")
	p.fill("Search", "rowtime >= '2026-01-04 13:38'\r")
	p.see("tea", "read as UTC")
	p.fill("Search", "rowtime = '"+local+"'\r")
	p.gone("read as UTC")
	p.see("tea")

	p.choose("Times", "UTC")
	p.see(utc)
	p.visit("/topics/events") // the browser remembers the choice, and typed times follow it
	p.see(utc)
	p.choose("From", "From time")
	p.fill("Time", "2026-01-04 13:39\r")
	p.see("There are no records from this time on.")
}

func TestPartitionsWithoutACommitStandBesideTheLag(t *testing.T) {
	kafka, web, _ := up(t)
	c := client(t, kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	create(t, c, "events", 3, nil)
	for i := range int32(30) {
		write(t, c, &kgo.Record{Topic: "events", Partition: i % 3})
	}
	if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), "app", kadm.Offsets{"events": {0: {At: 6, LeaderEpoch: -1}}}); err != nil {
		t.Fatal(err)
	}
	p := open(t, web)
	p.visit("/")
	p.see("of all groups, and 20 records in partitions without a commit")
	p.visit("/groups/app")
	p.see("Its lag is 4 records, and 20 records in partitions without a commit.", "Without a commit")
	until[bool](p, "the same lag in the totals", "document.querySelector('.numbers strong').innerText === '4'")
	p.pictures("lag")
	p.click("More actions")
	p.click("Delete group")
	p.see("skip up to 24 unread records")
	p.click("Cancel")

	p.click("Reset offsets")
	p.click("Preview")
	p.see("The offsets change in 3 partitions of 3")
	p.click("Cancel")
	p.tick("Include the partitions without a commit")
	p.pictures("reset-choice")
	p.click("Preview")
	p.see("The offsets change in 1 partition of 1", "This reset leaves out partitions 1, 2 of events")
	p.click("Reset offsets")
	p.see("Its lag is 10 records, and 20 records in partitions without a commit.")
}

// jsonSink is a sink that fails on a record that is not JSON.
func jsonSink(t testing.TB, topic string) string {
	return fmt.Sprintf(`{"config": {"connector.class": "FileStreamSink", "file": %s, "topics": %q,
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false"}}`,
		quote(filepath.Join(t.TempDir(), "out")), topic)
}

func TestTheOverviewLeadsToTheRecordThatFailedAConnector(t *testing.T) {
	t.Parallel()
	kafka, web, _ := up(t)
	write(t, client(t, kafka), &kgo.Record{Topic: "lines", Value: []byte("{}")}, &kgo.Record{Topic: "lines", Value: []byte("tea & honey")})
	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", jsonSink(t, "lines"))
	p := open(t, web)
	p.visit("/")
	p.see("connector.failed", "Tolerance exceeded in error handler", "Open the connector")
	p.click("Open record 0/1 of lines")
	p.see("tea & honey")
	p.visit("/")
	p.click("Open the connector")
	p.see("Skip record", "Open record 0/1 of lines")
}
