package convert

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
)

var classOfLanguage = map[string]connect.ConverterClass{"AVRO": Avro, "PROTOBUF": Protobuf}

func BenchmarkDecode(b *testing.B) {
	for _, order := range samples.Orders() {
		c := withSchema(b, classOfLanguage[order.Language], order.Schema, nil)
		b.Run(order.Language, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Decode("t", nil, order.Record); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestAllocationsPerRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector changes what is allocated
	const limit = 10                                       // seven strings, the struct with its fields, and Protobuf's index
	for _, order := range samples.Orders() {
		c := withSchema(t, classOfLanguage[order.Language], order.Schema, nil)
		var err error
		if got := samples.Allocations(func() { _, err = c.Decode("t", nil, order.Record) }); got > limit || err != nil {
			t.Errorf("%s: %v allocations, want at most %d; the error is %v", order.Language, got, limit, err)
		}
	}
}
