package convert

import "github.com/millrace-io/millrace/connect"

// ByteArray passes bytes on as they are.
var ByteArray = connect.ConverterClass{
	Class: "org.apache.kafka.connect.converters.ByteArrayConverter", Version: version,
	Doc: "Passes bytes through unchanged.",
	New: func(connect.Config, connect.Use) (connect.Converter, error) { return byteArrayConverter{}, nil },
}

type byteArrayConverter struct{}

var optionalBytes = optional(connect.BytesSchema)

func (byteArrayConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
	if data == nil {
		return connect.Datum{Schema: optionalBytes}, nil
	}
	return connect.Datum{Schema: optionalBytes, Value: connect.BytesValue(data)}, nil
}

func (byteArrayConverter) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	switch d.Type() {
	case connect.TypeNull:
		return nil, nil
	case connect.TypeBytes:
		return append(dst, d.Value.Bytes()...), nil
	}
	return nil, wrongType(d, "ByteArrayConverter")
}
