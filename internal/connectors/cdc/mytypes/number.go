package mytypes

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errWraps = envelope.Caution("a BIGINT UNSIGNED of 2^63 or more becomes negative; bigint.unsigned.handling.mode=precise keeps it")

var (
	year = newCodec(logical.Schema(types.DebeziumYear), "0", logical.Int32.Decode)

	boolean = newCodec(connect.BoolSchema, "0", func(text []byte) (connect.Value, error) {
		v, err := logical.Int16.Decode(text)
		return connect.BoolValue(v.Int() > 0), err
	})

	unsignedLong = newCodec(connect.Int64Schema, "0", func(text []byte) (connect.Value, error) {
		n, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil {
			return logical.Malformed("a BIGINT UNSIGNED")
		}
		if n > math.MaxInt64 {
			err = errWraps
		}
		return connect.Int64Value(int64(n)), err
	})
)

func numeric(f logical.Form) codec { return newCodec(f.Schema, "0", f.Decode) }

func (m *Mapping) integer(a Attribute) codec {
	switch {
	case a.Type == "tinyint" && !a.Unsigned:
		return numeric(logical.Int8)
	case a.Type == "tinyint", a.Type == "smallint" && !a.Unsigned:
		return numeric(logical.Int16)
	case a.Type == "smallint", a.Type == "mediumint", a.Type == "int" && !a.Unsigned:
		return numeric(logical.Int32)
	case a.Type == "int", !a.Unsigned:
		return numeric(logical.Int64)
	case m.unsignedMode == "precise":
		return numeric(logical.Decimal(20, 0))
	}
	return unsignedLong
}

// float gives FLOAT(M,D) the schema of a double, as Debezium does. A zero loses its sign, which MariaDB has only in its log.
func float(a Attribute) codec {
	form := logical.Float64
	if a.Type == "float" && a.Scale == envelope.Undeclared {
		form = logical.Float32
	}
	return newCodec(form.Schema, "0", func(text []byte) (connect.Value, error) {
		if string(text) == "-0" {
			text = text[1:]
		}
		return form.Decode(text)
	})
}

// bits reads a number, and writes its lowest byte first. A single bit is a boolean.
func bits(length int) codec {
	if length == 1 {
		return boolean
	}
	return newCodec(logical.Bits(length), "0", func(text []byte) (connect.Value, error) {
		n, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil || length > 64 || n>>length != 0 {
			return logical.Malformed(fmt.Sprintf("a BIT(%d)", length))
		}
		return connect.BytesValue(binary.LittleEndian.AppendUint64(nil, n)[:(length+7)/8]), nil
	})
}
