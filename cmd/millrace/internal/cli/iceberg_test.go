package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/icebergtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestIcebergCommands(t *testing.T) {
	t.Parallel()
	s, lake := newStage(t), t.TempDir()
	says, await := s.prints, s.comesToPrint
	s.cluster.CreateTopic("shop.sales", 1)
	s.run(`{"id":1,"at":"2026-06-15T10:00:00Z"}`+"\n"+`{"id":2,"price":1.5,"extra":[]}`, "produce", "shop.sales")
	create := "iceberg create shop.sales " + lake + " --every 1h --partition-by day(at)"
	says(create, 2, "at string", "--column NAME=TYPE")
	create += " --column at=timestamptz"
	says(create+" --dry-run", 0, "2 records: COLUMN TYPE id long at timestamptz price decimal(38, 18) extra json _kafka_topic", "Would create")
	says(create+" --set iceberg.tables.upsert-mode-enabled=true", 1, "only appends")
	says(create, 0, fmt.Sprintf("iceberg_scan('%s/topics/shop_sales')", lake))
	if got := icebergtest.Open(t, lake, "topics.shop_sales").Column("_kafka_offset"); len(got) != 2 {
		t.Errorf("the table has the offsets %v", got)
	}
	says(create, 1, "already exists")
	await("iceberg status shop.sales", "0 offsets")
	s.run(`{"id":3}`, "produce", "shop.sales")
	says("iceberg status iceberg-shop.sales", 0, "State running", "Behind 1 offset; the oldest record is from", "topics/shop_sales")

	// The stop commits the last record, and a renamed connector must not write the topic again.
	says("connect delete iceberg-shop.sales", 0, "Deleted")
	testrun.Await(t, time.Minute, "the last commit", func() bool { return icebergtest.Open(t, lake, "topics.shop_sales").Count() == 3 })
	says(create, 0, "PyIceberg") // under its former name, it has nothing to commit
	says(create+" --name again", 1, "the connector iceberg-shop.sales has written it")

	avro := filepath.Join(t.TempDir(), "ride.avsc")
	const ride = `{"type":"record","name":"Ride","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}`
	s.must(os.WriteFile(avro, []byte(ride), 0o600))
	s.cluster.CreateTopic("rides", 1)
	s.run(`{"at":1799427938760029}`, "produce", "rides", "--value-schema", avro, "--registry", s.url)
	says("iceberg create rides "+lake, 0, "at timestamptz", "PyIceberg")
	if got := icebergtest.Open(t, lake, "topics.rides").Column("at"); fmt.Sprint(got) != "[1799427938760029]" {
		t.Errorf("the table has the times %v", got)
	}
}
