package decode

import (
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobufjson"
	"github.com/millrace-io/millrace/internal/schema/protoread"
)

// protobufSpecial returns the writer of a message that stands for a logical type or is one of Protobuf's well-known types, or nil.
func (d *Decoder) protobufSpecial(m *protoread.Message, fields []protobufjson.Member) protobufjson.Special {
	name := string(m.Descriptor.FullName())
	switch meaning, kinds := logical.ByProtobuf(name), protobufjson.Shape(m); {
	case meaning.Kind == logical.Timestamp && kinds == "int64;int32;":
		return writeTimestamp
	case strings.HasPrefix(name, "google.protobuf.") && len(m.Fields) == 1 && m.Fields[0].Descriptor.Name() == "value":
		return fields[0].Bare // such as Int64Value
	case strings.HasPrefix(name, "google.protobuf."):
		return writeWellKnown
	case d.KeepParts:
	case meaning.Kind == logical.Date && kinds == "int32;int32;int32;":
		return writeDate
	case meaning.Kind == logical.Time && kinds == "int32;int32;int32;int32;":
		return writeTimeOfDay
	case meaning.Kind == logical.Decimal && kinds == "bytes;uint32;int32;":
		return decimalIn(0, 2)
	// ProtobufConverter keeps only the last part of a struct's name, and no name of an integer.
	case strings.HasSuffix(logical.VariableScaleDecimal.Name, ".data."+string(m.Descriptor.Name())) && kinds == "int32;bytes;":
		return decimalIn(1, 0)
	}
	return nil
}

// integerAt returns the value of the integer field at an index.
func integerAt(w *protobufjson.Writer, o *protoread.Opened, index int) int64 {
	v, _ := w.Get(o, &o.Fields[index])
	return v.Int()
}

func decimalIn(value, scale int) protobufjson.Special {
	return func(w *protobufjson.Writer, o protoread.Opened) bool {
		unscaled, _ := w.Get(&o, &o.Fields[value])
		w.B = appendDecimal(w.B, unscaled.Bytes, int(integerAt(w, &o, scale)))
		return true
	}
}

func writeTimestamp(w *protobufjson.Writer, o protoread.Opened) bool {
	at := time.Unix(integerAt(w, &o, 0), integerAt(w, &o, 1))
	if !inCalendar(at) {
		return false
	}
	w.B = appendTime(w.B, logical.Timestamp, at)
	return true
}

// writeDate leaves an object where the year, the month or the day is 0, as in a birthday without a year.
func writeDate(w *protobufjson.Writer, o protoread.Opened) bool {
	year, month, day := int(integerAt(w, &o, 0)), time.Month(integerAt(w, &o, 1)), int(integerAt(w, &o, 2))
	at := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if !inCalendar(at) || at.Month() != month || at.Day() != day {
		return false
	}
	w.B = appendTime(w.B, logical.Date, at)
	return true
}

func writeTimeOfDay(w *protobufjson.Writer, o protoread.Opened) bool {
	seconds := (integerAt(w, &o, 0)*60+integerAt(w, &o, 1))*60 + integerAt(w, &o, 2)
	w.B = appendTime(w.B, logical.Time, time.Unix(seconds, integerAt(w, &o, 3)))
	return true
}

// writeWellKnown writes the JSON that Protobuf defines for Any, Duration, Struct and the like. A valid message that has no such JSON stays
// an object.
func writeWellKnown(w *protobufjson.Writer, o protoread.Opened) bool {
	json, err := w.LibraryJSON(&o, protojson.MarshalOptions{UseProtoNames: true})
	if err != nil {
		return false
	}
	w.B = append(w.B, json...)
	return true
}
