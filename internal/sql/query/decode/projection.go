package decode

import (
	"sync"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// ReadFields is Read for the value of a record. The JSON of Avro and Protobuf may lack the top fields of which Decoder.Wanted is false.
func (d *Decoder) ReadFields(b []byte, headers []record.RecordHeader) Opened {
	d.projecting = d.Wanted != nil
	opened := d.Read(ValuePart, b, headers)
	d.projecting = false
	return opened
}

// projections returns a function that gives the decoder for the current call: that of all fields, or that of the wanted ones. Each is
// compiled at its first use.
func projections[T any](d *Decoder, compile func(wanted func(field string) bool) *T) func() *T {
	all, some := sync.OnceValue(func() *T { return compile(nil) }), sync.OnceValue(func() *T { return compile(d.Wanted) })
	return func() *T {
		if d.projecting {
			return some()
		}
		return all()
	}
}
