package pgtypes

import (
	"encoding/binary"
	"encoding/hex"
	"math"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// Geometries are written in the well-known binary form. PostGIS adds the reference system (SRID) if the type has the flag hasSRID.
//
//	byte order (1: little-endian) | type (4) | SRID (4, optional) | coordinates (8 each)
const hasSRID = 0x20000000

var (
	sridField   = envelope.Field("srid", connect.Int32Schema.Optional())
	pointSchema = envelope.Struct("io.debezium.data.geometry.Point",
		envelope.Field("x", connect.Float64Schema), envelope.Field("y", connect.Float64Schema),
		envelope.Field("wkb", connect.BytesSchema.Optional()), sridField).WithDoc("Geometry (POINT)")
)

// point reads (1.5,2).
var point = codec{schema: pointSchema, zero: "(0,0)", decode: func(text []byte) (connect.Value, error) {
	var fields []connect.Value
	s, wkb := scanner{rest: text}, []byte{1, 1, 0, 0, 0}
	s.list("(", ",", ")", func() {
		v := s.value(float8, ",)")
		fields, wkb = append(fields, v), binary.LittleEndian.AppendUint64(wkb, math.Float64bits(v.Float()))
	})
	if !s.done() || len(fields) != 2 {
		return malformed(text, "a point")
	}
	return connect.StructValue(pointSchema, append(fields, connect.BytesValue(wkb))...), nil
}}

// geometry reads the hexadecimal digits that PostGIS writes.
func geometry(name string) codec {
	const emptyCollection = "010700000000000000"
	s := envelope.Struct("io.debezium.data.geometry."+name, envelope.Field("wkb", connect.BytesSchema), sridField).WithDoc(name)
	return codec{schema: s, zero: emptyCollection, decode: func(text []byte) (connect.Value, error) {
		wkb, err := hex.AppendDecode(nil, text)
		if err != nil || len(wkb) < 9 {
			return malformed(text, "a geometry")
		}
		var order binary.ByteOrder = binary.BigEndian
		if wkb[0] == 1 {
			order = binary.LittleEndian
		}
		var srid connect.Value
		if order.Uint32(wkb[1:])&hasSRID != 0 {
			srid = connect.Int32Value(int32(order.Uint32(wkb[5:])))
		}
		return connect.StructValue(s, connect.BytesValue(wkb), srid), nil
	}}
}
