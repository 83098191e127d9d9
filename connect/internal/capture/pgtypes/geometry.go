package pgtypes

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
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

var (
	wkbField  = envelope.Field("wkb", connect.BytesSchema)
	sridField = envelope.Field("srid", connect.Int32Schema.Optional())

	pointSchema = shapeSchema("Point", "Geometry (POINT)", double("x"), double("y"),
		envelope.Field("wkb", connect.BytesSchema.Optional()), sridField)
	circleSchema    = shapeSchema("Circle", "Geometry (CIRCLE)", envelope.Field("center", pointSchema), double("radius")).Optional()
	lineSchema      = shapeSchema("Line", "Geometry (LINE)", double("a"), double("b"), double("c")).Optional()
	geographySchema = shapeSchema("Geography", "Geography", wkbField, sridField)
	geometrySchema  = shapeSchema("Geometry", "Geometry", wkbField, sridField,
		envelope.Field("extensions", connect.MapOf(connect.StringSchema, connect.StringSchema).Optional())).WithVersion(2).Optional()
)

func shapeSchema(name, doc string, fields ...connect.Field) *connect.Schema {
	return envelope.Struct("io.debezium.data.geometry."+name, fields...).WithDoc(doc)
}

func double(name string) connect.Field { return envelope.Field(name, connect.Float64Schema) }

// figure is the text of one of PostgreSQL's geometric types: its first bracket, and its numbers.
type figure struct {
	bracket byte
	n       []connect.Value
}

var shapes = map[string]codec{
	"point":   shape(pointSchema, "0,0", 2, figure.point),
	"circle":  shape(circleSchema, "0,0,0", 3, figure.circle),
	"line":    shape(lineSchema, "0,1,0", 3, figure.line),
	"lseg":    shape(geometrySchema, "0,0,1,0", 4, figure.segment),
	"box":     shape(geometrySchema, "0,0,1,1", 4, figure.box),
	"path":    shape(geometrySchema, "0,0,1,0", 2, figure.path),
	"polygon": shape(geometrySchema, "0,0,1,0,0,1", 2, figure.polygon),
}

// shape reads numbers between brackets and commas, such as <(1,2),3>.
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
			return malformed(text, "a geometric value")
		}
		return value(figure{text[0], numbers}), nil
	}}
}

func (f figure) point() connect.Value {
	return connect.StructValue(pointSchema, f.n[0], f.n[1], wellKnown(wkbPoint, f.n[:2]...))
}

func (f figure) circle() connect.Value { return connect.StructValue(circleSchema, f.point(), f.n[2]) }
func (f figure) line() connect.Value   { return connect.StructValue(lineSchema, f.n[:3]...) }
func (f figure) segment() connect.Value {
	return geometry(wellKnown(wkbLine, f.n...), label("type", "lseg"))
}

func (f figure) box() connect.Value {
	x1, y1, x2, y2 := f.n[0], f.n[1], f.n[2], f.n[3]
	return geometry(wellKnown(wkbPolygon, x1, y1, x1, y2, x2, y2, x2, y1, x1, y1), label("type", "box"))
}

func (f figure) path() connect.Value {
	labels := []connect.Entry{label("type", "path")}
	if f.bracket == '(' || f.bracket == '[' { // the zero of the type is neither closed nor open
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
	return connect.StructValue(geometrySchema, wkb, connect.Value{}, connect.MapValue(labels...))
}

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

// postGIS reads WKB in hexadecimal digits.
func postGIS(s *connect.Schema) codec {
	const emptyCollection = "010700000000000000"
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
