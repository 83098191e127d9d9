package mytypes

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"net/netip"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
)

func (m *Mapping) binary() codec {
	return newCodec(m.modes.Binary([]byte{}).Schema, "", func(b []byte) (connect.Value, error) {
		return m.modes.Binary(append([]byte{}, b...)).Value, nil
	})
}

func zeros(n int) string { return strings.Repeat("\x00", n) }

var uuid = newCodec(logical.UUID, zeros(16), func(b []byte) (connect.Value, error) {
	if len(b) != 16 {
		return logical.Malformed("a UUID")
	}
	text := hex.AppendEncode(make([]byte, 0, 36), b[:4])
	for _, group := range [...][]byte{b[4:6], b[6:8], b[8:10], b[10:]} {
		text = hex.AppendEncode(append(text, '-'), group)
	}
	return connect.StringValue(string(text)), nil
})

var inet = newCodec(connect.StringSchema, zeros(4), func(b []byte) (connect.Value, error) {
	address, ok := netip.AddrFromSlice(b)
	if !ok {
		return logical.Malformed("an IP address")
	}
	return connect.StringValue(address.String()), nil
})

// vector reads little-endian floats.
var vector = newCodec(logical.Named(connect.ArrayOf(connect.Float32Schema), "data.FloatVector"), "", func(b []byte) (connect.Value, error) {
	if len(b)%4 != 0 {
		return logical.Malformed("a vector")
	}
	items := make([]connect.Value, len(b)/4)
	for i := range items {
		items[i] = connect.Float32Value(math.Float32frombits(binary.LittleEndian.Uint32(b[4*i:])))
	}
	return connect.ArrayValue(items...), nil
})

// A geometry is its reference system and its well-known binary form (WKB), all little-endian.
//
//	SRID (4) │ 1 │ type (4) │ x, y (8 each) of a point, or the parts of another type
//
// The value is empty in the old rows of a table to which a NOT NULL column was added. That gives null, and so the column's zero.
const (
	wkbAt   = 4
	partsAt = 9
)

var geometry = newCodec(logical.Geometry, zeros(wkbAt)+"\x01\x07"+zeros(7), func(b []byte) (connect.Value, error) {
	if len(b) < partsAt {
		return noShape(b)
	}
	return connect.StructValue(logical.Geometry, connect.BytesValue(bytes.Clone(b[wkbAt:])), srid(b)), nil
})

var point = newCodec(logical.Point, zeros(wkbAt)+"\x01\x01"+zeros(19), func(b []byte) (connect.Value, error) {
	if len(b) != partsAt+16 {
		return noShape(b)
	}
	coordinate := func(at int) connect.Value {
		return connect.Float64Value(math.Float64frombits(binary.LittleEndian.Uint64(b[at:])))
	}
	wkb := connect.BytesValue(bytes.Clone(b[wkbAt:]))
	return connect.StructValue(logical.Point, coordinate(partsAt), coordinate(partsAt+8), wkb, srid(b)), nil
})

func noShape(b []byte) (connect.Value, error) {
	if len(b) == 0 {
		return connect.Value{}, nil
	}
	return logical.Malformed("a geometry of the column's type")
}

func srid(b []byte) connect.Value {
	if id := binary.LittleEndian.Uint32(b); id != 0 {
		return connect.Int32Value(int32(id))
	}
	return connect.Value{}
}
