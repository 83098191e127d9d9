package samples

import (
	"encoding/binary"
	"math"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// Order is a usual record, with 12 fields and about 270 bytes as JSON.
type Order struct {
	Language string // as a registry names it
	Schema   string
	Record   []byte // with the schema id 1 in front
}

// Orders returns the same record in Avro and in Protobuf.
func Orders() []Order {
	avro, protobuf := []byte{0, 0, 0, 0, 1}, []byte{0, 0, 0, 0, 1, 0}
	for i, v := range []any{int64(123456), "customer-4711", "anna.schmidt@example.com", "DE", "Frankfurt am Main", "sku-0012345",
		int64(3), 59.97, true,
		"shipped", "Leave the parcel with a neighbour", int64(1798761600123)} {
		number := protowire.Number(i + 1)
		switch v := v.(type) {
		case int64:
			avro = binary.AppendVarint(avro, v)
			protobuf = protowire.AppendVarint(protowire.AppendTag(protobuf, number, protowire.VarintType), uint64(v))
		case string:
			if number == 11 {
				avro = append(avro, 2) // the second branch
			}
			avro = sized(avro, []byte(v))
			protobuf = protowire.AppendString(protowire.AppendTag(protobuf, number, protowire.BytesType), v)
		case float64:
			avro = binary.LittleEndian.AppendUint64(avro, math.Float64bits(v))
			protobuf = protowire.AppendFixed64(protowire.AppendTag(protobuf, number, protowire.Fixed64Type), math.Float64bits(v))
		case bool:
			avro = append(avro, 1)
			protobuf = append(protowire.AppendTag(protobuf, number, protowire.VarintType), 1)
		}
	}
	return []Order{
		{"AVRO", `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"},
			{"name":"email","type":"string"},{"name":"country","type":"string"},{"name":"city","type":"string"},{"name":"product","type":"string"},
			{"name":"quantity","type":"int"},{"name":"amount","type":"double"},{"name":"paid","type":"boolean"},{"name":"status","type":"string"},
			{"name":"note","type":["null","string"]},{"name":"created_at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`, avro},
		{"PROTOBUF", `syntax = "proto3"; message Order { int64 id = 1; string customer = 2; string email = 3; string country = 4;
			string city = 5; string product = 6; int32 quantity = 7; double amount = 8; bool paid = 9; string status = 10;
			optional string note = 11; int64 created_at = 12; }`, protobuf},
	}
}

// Allocations returns the least that a call allocates. An average would include the buffers that a sync.Pool drops, which it does at
// random under the race detector.
func Allocations(call func()) float64 {
	minimum := math.Inf(1)
	for range 20 {
		minimum = min(minimum, testing.AllocsPerRun(1, call))
	}
	return minimum
}
