package serde_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/typepb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/registry/serde"
)

// decoding reads one usual record.
type decoding struct {
	name        string
	allocations float64 // at most
	run         func() error
}

func decodings(t testing.TB) (all []decoding) {
	ctx := t.Context()
	for _, order := range samples.Orders() {
		r := registryWith(t, order.Language, order.Schema)
		all = append(all,
			decoding{order.Language + "/JSON", 2, func() error { _, err := r.DecodeJSON(ctx, order.Record); return err }},
			decoding{order.Language + "/Plain", 2, func() error { _, _, err := r.DecodePlain(ctx, order.Record); return err }},
			decoding{order.Language + "/Java", 2, func() error { _, err := r.DecodeJava(ctx, order.Record); return err }})
	}
	const field = `syntax = "proto3"; message Field { int32 number = 3; string name = 4; bool packed = 8; string json_name = 10; }`
	s, err := registryWith(t, "PROTOBUF", field).Serde(ctx, serde.Schema{Type: serde.Protobuf, Text: field})
	if err != nil {
		t.Fatal(err)
	}
	record, into := []byte("\x00\x00\x00\x00\x01\x00\x18\x07\x22\x08order_id\x40\x01\x52\x07orderId"), new(typepb.Field)
	return append(all, decoding{"PROTOBUF/generated", 2, func() error { return s.Decode(ctx, record, into) }}) // its two strings
}

func BenchmarkDecode(b *testing.B) {
	for _, d := range decodings(b) {
		b.Run(d.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := d.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestAllocationsPerRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector changes what is allocated
	for _, d := range decodings(t) {
		var err error
		if got := samples.Allocations(func() { err = d.run() }); got > d.allocations || err != nil {
			t.Errorf("%s: %v allocations, want at most %v; the error is %v", d.name, got, d.allocations, err)
		}
	}
}
