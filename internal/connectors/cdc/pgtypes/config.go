package pgtypes

import (
	"encoding/hex"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
)

var (
	timeMode = connect.Optional("time.precision.mode", "adaptive",
		"The representation of date, time and timestamp: in the unit that the column needs (adaptive), Kafka's types in milliseconds (connect), "+
			"ISO 8601 text (isostring), or in a fixed unit.",
		connect.AnyCase("adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"))
	intervalMode = connect.Optional("interval.handling.mode", "numeric",
		"The representation of interval: microseconds (numeric), or ISO 8601 text (string).", connect.AnyCase("numeric", "string"))
	varbitMode = connect.Optional("varbit.handling.mode", "bits",
		"The representation of varbit: a number without its leading zeros (bits), or text of zeros and ones (string).", connect.AnyCase("bits", "string"))
	hstoreMode  = connect.Optional("hstore.handling.mode", "json", "The representation of hstore: JSON text, or a map.", connect.AnyCase("json", "map"))
	moneyDigits = connect.Optional[int16]("money.fraction.digits", 2, "The number of fractional digits of money values.",
		connect.AtLeast(0), connect.AtMost(18))
	// UnknownTypes must be written if a captured column has an unknown type.
	UnknownTypes = connect.Optional("include.unknown.datatypes", false,
		"true captures a column of an unknown type as the bytes of its text, and false leaves it out. Not set: the validation refuses such "+
			"a column, and sinks stop at the first value of one that is added later.")
	placeholder = connect.Optional("unavailable.value.placeholder", "__debezium_unavailable_value",
		"The placeholder for a TOAST value that an update did not change, unless the replica identity is FULL. Bytes may be written as hex:00ff.",
		connect.Formerly("toasted.value.placeholder"), connect.Check(func(text string) error { _, err := placeholderBytes(text); return err }))
)

// Config has the keys that New reads.
var Config = connect.ConfigDef{
	logical.DecimalMode, timeMode, intervalMode, varbitMode, logical.BinaryMode, hstoreMode, moneyDigits, UnknownTypes, placeholder,
}

// Session has the run-time parameters under which the server writes the texts that this package reads.
var Session = map[string]string{
	"client_encoding": "UTF8", "TimeZone": "UTC", "DateStyle": "ISO", "IntervalStyle": "postgres", "extra_float_digits": "3",
	"bytea_output": "hex", "standard_conforming_strings": "on",
}

func placeholderBytes(text string) ([]byte, error) {
	if digits, ok := strings.CutPrefix(text, "hex:"); ok {
		return hex.DecodeString(digits)
	}
	return []byte(text), nil
}
