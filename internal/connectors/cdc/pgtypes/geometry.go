package pgtypes

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
)

// Geometries are written in the well-known binary form (WKB). PostGIS adds the reference system if the type has the flag hasSRID.
//
//	byte order (1: little-endian) | type (4) | SRID (4, optional) | rings (4, of a polygon) | points (4, unless a point) | x, y (8 each)…
const (
	wkbPoint   = 1
	wkbLine    = 2
	wkbPolygon = 3
	hasSRID    = 0x20000000
)

// figure is the parsed text of one of PostgreSQL's geometric types: its first bracket, and its numbers.
type figure struct {
	bracket byte
	n       []connect.Value
}

// shapes has the codecs of PostgreSQL's geometric types. The string in each row is the text of the type's zero value.
var shapes = map[string]codec{
	"point":   shape(logical.Point, "0,0", 2, figure.point),
	"circle":  shape(logical.Circle, "0,0,0", 3, figure.circle),
	"line":    shape(logical.Line, "0,1,0", 3, figure.line),
	"lseg":    shape(logical.Geometry, "0,0,1,0", 4, figure.segment),
	"box":     shape(logical.Geometry, "0,0,1,1", 4, figure.box),
	"path":    shape(logical.Geometry, "0,0,1,0", 2, figure.path),
	"polygon": shape(logical.Geometry, "0,0,1,0,0,1", 2, figure.polygon),
}

// shape returns the codec of a geometric type, whose text has numbers between brackets and commas, such as <(1,2),3>. zero is the text of
// the value that replaces null where the schema forbids null, as in the old row of a deletion. A text with fewer than numbersMin numbers is
// malformed.
func shape(s *connect.Schema, zero string, numbersMin int, value func(figure) connect.Value) codec {
	return codec{schema: s, zero: zero, decode: func(text []byte) (connect.Value, error) {
		var numbers []connect.Value
		for part := range bytes.SplitSeq(text, []byte(",")) {
			v, err := float8.decode(bytes.Trim(part, "()[]{}<>"))
			if err != nil {
				return v, err
			}
			numbers = append(numbers, v)
		}
		if len(numbers) < numbersMin {
			return logical.Malformed("a geometric value")
		}
		return value(figure{text[0], numbers}), nil
	}}
}

func (f figure) point() connect.Value {
	return connect.StructValue(logical.Point, f.n[0], f.n[1], wellKnown(wkbPoint, f.n[:2]...))
}

func (f figure) circle() connect.Value { return connect.StructValue(logical.Circle, f.point(), f.n[2]) }
func (f figure) line() connect.Value   { return connect.StructValue(logical.Line, f.n[:3]...) }
func (f figure) segment() connect.Value {
	return geometry(wellKnown(wkbLine, f.n...), label("type", "lseg"))
}

func (f figure) box() connect.Value {
	x1, y1, x2, y2 := f.n[0], f.n[1], f.n[2], f.n[3]
	return geometry(wellKnown(wkbPolygon, x1, y1, x1, y2, x2, y2, x2, y1, x1, y1), label("type", "box"))
}

func (f figure) path() connect.Value {
	labels := []connect.Entry{label("type", "path")}
	if f.bracket == '(' || f.bracket == '[' { // the zero value in shapes has no bracket, so it is neither closed nor open
		labels = append(labels, label("closed", strconv.FormatBool(f.bracket == '(')))
	}
	return geometry(wellKnown(wkbLine, f.n...), labels...)
}

func (f figure) polygon() connect.Value {
	ring := f.n
	if !slices.EqualFunc(ring[:2], ring[len(ring)-2:], connect.Value.Equal) {
		ring = append(ring, ring[:2]...)
	}
	return geometry(wellKnown(wkbPolygon, ring...), label("type", "polygon"))
}

func label(key, value string) connect.Entry {
	return connect.Entry{Key: connect.StringValue(key), Value: connect.StringValue(value)}
}

func geometry(wkb connect.Value, labels ...connect.Entry) connect.Value {
	return connect.StructValue(logical.Geometry, wkb, connect.Value{}, connect.MapValue(labels...))
}

// wellKnown encodes a point, a line string or a polygon with one ring as WKB.
func wellKnown(kind uint32, coordinates ...connect.Value) connect.Value {
	order := binary.LittleEndian
	wkb := order.AppendUint32([]byte{1}, kind)
	if kind == wkbPolygon {
		wkb = order.AppendUint32(wkb, 1)
	}
	if kind != wkbPoint {
		wkb = order.AppendUint32(wkb, uint32(len(coordinates)/2))
	}
	for _, c := range coordinates {
		wkb = order.AppendUint64(wkb, math.Float64bits(c.Float()))
	}
	return connect.BytesValue(wkb)
}

// postGIS returns the codec of a PostGIS type, whose text is WKB in hexadecimal digits.
func postGIS(s *connect.Schema) codec {
	const emptyCollection = "010700000000000000"
	return codec{schema: s, zero: emptyCollection, decode: func(text []byte) (connect.Value, error) {
		wkb, err := hex.AppendDecode(nil, text)
		if err != nil || len(wkb) < 9 {
			return logical.Malformed("a geometry")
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
