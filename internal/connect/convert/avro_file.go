package convert

import "github.com/millrace-io/millrace/connect"

// AvroFileSchema returns a schema in Avro's JSON, for the header of a file. Unlike that of [Avro] it need not equal a registered
// one: names that Avro forbids are changed, and Debezium's times have logical types. metaData adds the connect.* properties.
func AvroFileSchema(s *connect.Schema, metaData bool) string {
	return avroText(s, avroStyle{metaData: metaData, scrub: true, file: true})
}

// AppendAvro appends a value in Avro's binary form for the schema of [AvroFileSchema]. A null in an optional field stays null.
func AppendAvro(dst []byte, s *connect.Schema, v connect.Value) ([]byte, error) {
	return avroConverter{keepNull: true}.append(dst, s, v)
}

var debeziumLogical = map[string]string{
	"io.debezium.time.Date":           "date",
	"io.debezium.time.Time":           "time-millis",
	"io.debezium.time.MicroTime":      "time-micros",
	"io.debezium.time.Timestamp":      "local-timestamp-millis",
	"io.debezium.time.MicroTimestamp": "local-timestamp-micros",
	"io.debezium.time.NanoTimestamp":  "local-timestamp-nanos",
}
