package convert

import "github.com/millrace-io/millrace/connect"

// ByteArray passes bytes on as they are.
var ByteArray = connect.ConverterClass{
	Class: "org.apache.kafka.connect.converters.ByteArrayConverter", Version: version,
	Doc: "Passes bytes through unchanged.",
	New: func(_ connect.Config, use connect.Use) (connect.Converter, error) {
		return byteArrayConverter{writesText: use == connect.ForHeader}, nil
	},
}

type byteArrayConverter struct {
	// writesText is for headers. Kafka's converter refuses a string, but a CDC source adds such headers of its own to each record.
	writesText bool
}

var optionalBytes = optional(connect.BytesSchema)

func (byteArrayConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	if data == nil {
		return connect.Datum{Schema: optionalBytes}, nil
	}
	return connect.Datum{Schema: optionalBytes, Value: connect.BytesValue(data)}, nil
}

func (c byteArrayConverter) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	switch d.Type() {
	case connect.TypeNull:
		return nil, nil
	case connect.TypeBytes:
		return append(dst, d.Value.Bytes()...), nil
	case connect.TypeString:
		if c.writesText {
			return append(dst, d.Value.Str()...), nil
		}
	}
	return nil, wrongType(d, "ByteArrayConverter")
}
