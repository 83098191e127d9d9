// Package logical says what the logical types of Kafka Connect, Debezium, Avro and Protobuf mean.
//
// A logical type gives a meaning to a plain value, its carrier: the integer 20619 is a date only because its schema says that it counts
// days. Converters, transforms, sinks and SQL all look that meaning up here, and none of them guesses a unit from a value.
package logical

import (
	"iter"
	"slices"
	"time"
)

// Kind is what the values of a type mean.
type Kind uint8

// The kinds. None is that of a schema without a logical type.
const (
	None      Kind = iota
	Date           // a day of the proleptic Gregorian calendar
	Time           // a time since midnight, which in MySQL may be negative or more than a day
	Timestamp      // a date with a time
	Duration
	Year
	Decimal
	JSON
	XML
	UUID
	Enum
	Bits
	Point
	Geometry
)

// Carrier is the plain type that holds the values. Its text is that of the type in the JSON form of a Connect schema.
type Carrier string

// The carriers.
const (
	Int32  Carrier = "int32"
	Int64  Carrier = "int64"
	String Carrier = "string"
	Bytes  Carrier = "bytes"
	Struct Carrier = "struct"
)

// Day is the unit of dates.
const Day = 24 * time.Hour

// Type is one logical type. There is one Type for each name, so pointers can be compared, and nobody may change one.
type Type struct {
	// Name is the name of a Connect schema of this type. A type that only Avro has is named as in Avro.
	Name    string
	Kind    Kind
	Carrier Carrier
	// Unit is what an integer counts, since 1970 or since midnight. It is 0 for other carriers, and for years.
	Unit time.Duration
	// Zoned says that a timestamp is an instant, or that a time has an offset. Other values are local times in an unknown zone, which are
	// counted and printed as if that zone were UTC.
	Zoned bool
	// Avro is the logicalType, and Protobuf the message, that has the same meaning; "" if there is none.
	Avro, Protobuf string
}

const (
	kafka        = "org.apache.kafka.connect.data."
	debeziumTime = "io.debezium.time."
	debeziumData = "io.debezium.data."
)

// Kafka's types. Protobuf's times have nanoseconds, so a Connect value keeps the digits beyond the unit besides its integer.
var (
	KafkaDecimal = add(Type{Name: kafka + "Decimal", Kind: Decimal, Carrier: Bytes, Avro: "decimal", Protobuf: "confluent.type.Decimal"})
	KafkaDate    = add(Type{Name: kafka + "Date", Kind: Date, Carrier: Int32, Unit: Day, Avro: "date", Protobuf: "google.type.Date"})
	KafkaTime    = add(Type{Name: kafka + "Time", Kind: Time, Carrier: Int32, Unit: time.Millisecond,
		Avro: "time-millis", Protobuf: "google.type.TimeOfDay"})
	KafkaTimestamp = add(Type{Name: kafka + "Timestamp", Kind: Timestamp, Carrier: Int64, Unit: time.Millisecond, Zoned: true,
		Avro: "timestamp-millis", Protobuf: "google.protobuf.Timestamp"})
)

// The types that only Avro has.
var (
	AvroTimestampMicros = add(Type{Name: "timestamp-micros", Kind: Timestamp, Carrier: Int64, Unit: time.Microsecond, Zoned: true,
		Avro: "timestamp-micros"})
	AvroTimestampNanos = add(Type{Name: "timestamp-nanos", Kind: Timestamp, Carrier: Int64, Unit: time.Nanosecond, Zoned: true,
		Avro: "timestamp-nanos"})
)

// Debezium's types of time. Those in a string follow ISO 8601, and end with Z even if they have no zone.
var (
	DebeziumDate      = add(Type{Name: debeziumTime + "Date", Kind: Date, Carrier: Int32, Unit: Day, Avro: "date"})
	DebeziumTime      = add(Type{Name: debeziumTime + "Time", Kind: Time, Carrier: Int32, Unit: time.Millisecond, Avro: "time-millis"})
	MicroTime         = add(Type{Name: debeziumTime + "MicroTime", Kind: Time, Carrier: Int64, Unit: time.Microsecond, Avro: "time-micros"})
	NanoTime          = add(Type{Name: debeziumTime + "NanoTime", Kind: Time, Carrier: Int64, Unit: time.Nanosecond})
	DebeziumTimestamp = add(Type{Name: debeziumTime + "Timestamp", Kind: Timestamp, Carrier: Int64, Unit: time.Millisecond,
		Avro: "local-timestamp-millis"})
	MicroTimestamp = add(Type{Name: debeziumTime + "MicroTimestamp", Kind: Timestamp, Carrier: Int64, Unit: time.Microsecond,
		Avro: "local-timestamp-micros"})
	NanoTimestamp = add(Type{Name: debeziumTime + "NanoTimestamp", Kind: Timestamp, Carrier: Int64, Unit: time.Nanosecond,
		Avro: "local-timestamp-nanos"})
	MicroDuration = add(Type{Name: debeziumTime + "MicroDuration", Kind: Duration, Carrier: Int64, Unit: time.Microsecond})
	DebeziumYear  = add(Type{Name: debeziumTime + "Year", Kind: Year, Carrier: Int32})

	IsoDate        = add(Type{Name: debeziumTime + "IsoDate", Kind: Date, Carrier: String})
	IsoTime        = add(Type{Name: debeziumTime + "IsoTime", Kind: Time, Carrier: String})
	IsoTimestamp   = add(Type{Name: debeziumTime + "IsoTimestamp", Kind: Timestamp, Carrier: String})
	ZonedTime      = add(Type{Name: debeziumTime + "ZonedTime", Kind: Time, Carrier: String, Zoned: true})
	ZonedTimestamp = add(Type{Name: debeziumTime + "ZonedTimestamp", Kind: Timestamp, Carrier: String, Zoned: true})
	Interval       = add(Type{Name: debeziumTime + "Interval", Kind: Duration, Carrier: String})
)

// Debezium's other types.
var (
	VariableScaleDecimal = add(Type{Name: debeziumData + "VariableScaleDecimal", Kind: Decimal, Carrier: Struct})
	DebeziumJSON         = add(Type{Name: debeziumData + "Json", Kind: JSON, Carrier: String})
	DebeziumXML          = add(Type{Name: debeziumData + "Xml", Kind: XML, Carrier: String})
	DebeziumUUID         = add(Type{Name: debeziumData + "Uuid", Kind: UUID, Carrier: String, Avro: "uuid"})
	DebeziumEnum         = add(Type{Name: debeziumData + "Enum", Kind: Enum, Carrier: String})
	DebeziumBits         = add(Type{Name: debeziumData + "Bits", Kind: Bits, Carrier: Bytes})
	DebeziumPoint        = add(Type{Name: debeziumData + "geometry.Point", Kind: Point, Carrier: Struct})
	DebeziumGeometry     = add(Type{Name: debeziumData + "geometry.Geometry", Kind: Geometry, Carrier: Struct})
	DebeziumGeography    = add(Type{Name: debeziumData + "geometry.Geography", Kind: Geometry, Carrier: Struct})
)

// BitString is a string of 0 and 1, which CDC writes with varbit.handling.mode=string.
var BitString = add(Type{Name: "io.millrace.data.BitString", Kind: Bits, Carrier: String})

// Plain stands for the absence of a logical type. The lookups return it instead of nil.
var Plain = &Type{}

var (
	table                      []*Type
	byName, byAvro, byProtobuf = map[string]*Type{}, map[string]*Type{}, map[string]*Type{}
)

// add makes a row of the table. Of two types with one name in Avro, a lookup returns the first.
func add(t Type) *Type {
	table = append(table, &t)
	byName[t.Name] = &t
	if t.Avro != "" && byAvro[t.Avro] == nil {
		byAvro[t.Avro] = &t
	}
	if t.Protobuf != "" {
		byProtobuf[t.Protobuf] = &t
	}
	return &t
}

// All returns every type but Plain.
func All() iter.Seq[*Type] { return slices.Values(table) }

// ByName returns the type with this [Type.Name], or Plain. The caller checks the carrier, because any schema can have any name.
func ByName(name string) *Type { return lookup(byName, name) }

// Of returns the type of a Connect schema, or Plain. The schema may be a nil pointer, and has checked the carrier itself.
func Of[S interface{ LogicalType() string }](schema S) *Type { return ByName(schema.LogicalType()) }

// ByProtobuf returns the type of a message by its full name, or Plain.
func ByProtobuf(message string) *Type { return lookup(byProtobuf, message) }

// avroCarriers has the carrier of each Avro type that can have a logical type.
var avroCarriers = map[string]Carrier{"int": Int32, "long": Int64, "string": String, "bytes": Bytes, "fixed": Bytes, "record": Struct}

// ByAvro returns the type of an Avro schema, or Plain. The arguments are its properties type, logicalType and connect.name, of which the
// last two may be "". A name that does not fit the type is ignored, as Avro's specification demands.
func ByAvro(avroType, logicalType, connectName string) *Type {
	carrier := avroCarriers[avroType]
	if t := lookup(byAvro, logicalType); t != Plain && t.Carrier == carrier {
		return t
	}
	if t := ByName(connectName); t.Carrier == carrier {
		return t
	}
	return Plain
}

func lookup(index map[string]*Type, name string) *Type {
	if name == "" {
		return Plain
	}
	if t := index[name]; t != nil {
		return t
	}
	return Plain
}

// IsKafka reports whether the type is one of the four that Kafka Connect itself defines.
func (t *Type) IsKafka() bool {
	return t == KafkaDecimal || t == KafkaDate || t == KafkaTime || t == KafkaTimestamp
}

// IsTemporal reports whether the values are dates, times or timestamps.
func (t *Type) IsTemporal() bool { return t.Kind == Date || t.Kind == Time || t.Kind == Timestamp }
