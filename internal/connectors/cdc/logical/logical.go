// Package logical has the types of Debezium's fields that all databases share, and the modes that choose among them.
package logical

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	types "github.com/millrace-io/millrace/internal/schema/logical"
)

// The keys that NewModes reads.
var (
	DecimalMode = connect.Optional("decimal.handling.mode", "precise",
		"The representation of decimal numbers: Kafka's Decimal (precise), a double, or a string.", connect.AnyCase("precise", "double", "string"))
	BinaryMode = connect.Optional("binary.handling.mode", "bytes", "The representation of binary columns: bytes, or text in one of three encodings.",
		connect.AnyCase("bytes", "base64", "base64-url-safe", "hex"))
)

// Modes are the user's choices for decimal numbers, times and bytes.
type Modes struct{ decimal, time, binary string }

// NewModes reads the modes. timeMode is the key time.precision.mode, whose values depend on the database.
func NewModes(c connect.Config, timeMode *connect.Key[string]) Modes {
	return Modes{DecimalMode.Get(c), timeMode.Get(c), BinaryMode.Get(c)}
}

// Form is a schema, with the function that makes its values from a database's text. See envelope.Column for the contract of Decode.
type Form struct {
	Schema *connect.Schema
	Decode func(text []byte) (connect.Value, error)
}

// Malformed returns the result of Form.Decode for a text that is not what it should be. Errors do not quote values.
func Malformed(what string) (connect.Value, error) {
	return connect.Value{}, fmt.Errorf("the value is not %s", what)
}

var carriers = map[types.Carrier]*connect.Schema{
	types.Int32: connect.Int32Schema, types.Int64: connect.Int64Schema, types.String: connect.StringSchema, types.Bytes: connect.BytesSchema,
}

// Schema returns the schema of a logical type whose values are scalars.
func Schema(t *types.Type) *connect.Schema { return carriers[t.Carrier].Named(t.Name).WithVersion(1) }

// Named returns a schema with a name of Debezium that no reader interprets.
func Named(s *connect.Schema, name string) *connect.Schema {
	return s.Named("io.debezium." + name).WithVersion(1)
}

// The logical types of text.
var (
	JSON = Schema(types.DebeziumJSON)
	UUID = Schema(types.DebeziumUUID)
)

// Bits returns the schema of a string of bits. A value has its lowest byte first.
func Bits(length int) *connect.Schema {
	return Schema(types.DebeziumBits).WithParam("length", strconv.Itoa(length))
}

// Binary returns bytes in the form that binary.handling.mode asks for. The result may refer to b.
func (m Modes) Binary(b []byte) connect.Datum {
	switch m.binary {
	case "base64":
		return connect.String(base64.StdEncoding.EncodeToString(b))
	case "base64-url-safe":
		return connect.String(base64.URLEncoding.EncodeToString(b))
	case "hex":
		return connect.String(hex.EncodeToString(b))
	}
	return connect.Bytes(b)
}
