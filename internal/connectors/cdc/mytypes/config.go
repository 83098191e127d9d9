package mytypes

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	"github.com/millrace-io/millrace/internal/java/classname"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	timeMode = connect.Optional("time.precision.mode", "adaptive_time_microseconds",
		"The representation of DATE, TIME and DATETIME: by default TIME in microseconds and the others in the unit that the column needs, "+
			"Kafka's types in milliseconds (connect), ISO 8601 text (isostring), or in a fixed unit.",
		connect.AnyCase("adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"))
	unsignedMode = connect.Optional("bigint.unsigned.handling.mode", "long",
		"The representation of BIGINT UNSIGNED: an int64, which is negative from 2^63 on (long), or Kafka's Decimal (precise).",
		connect.AnyCase("long", "precise"))
	timeAdjuster = connect.Optional("enable.time.adjuster", true, "Whether the years 1 to 69 are read as 2001 to 2069, and 70 to 99 as 1970 to 1999.")
	converters   = connect.Optional(convertersKey, "", "Names of converters of columns. Each needs the key NAME.type.",
		connect.RefuseIf(func(c connect.Config) error { _, err := booleanRules(c); return err }))
)

const (
	convertersKey          = "converters"
	booleanConverter       = "io.debezium.connector.binlog.converters.TinyIntOneToBooleanConverter"
	formerBooleanConverter = "io.debezium.connector.mysql.converters.TinyIntOneToBooleanConverter"
)

// Config has the keys that New reads.
var Config = connect.ConfigDef{
	logical.DecimalMode, timeMode, logical.BinaryMode, unsignedMode, timeAdjuster, converters,
	connect.Family("*.type", "The class of one of the converters. "+booleanConverter+" makes booleans of TINYINT(1)."),
	connect.Family("*.selector", "Regular expressions for the columns, as database.table.column, to which that converter is limited."),
	connect.Family("*.length.checker", "With false, that converter takes a TINYINT of any width."),
}

// booleanRule is one TinyIntOneToBooleanConverter.
type booleanRule struct {
	columns  envelope.Patterns // none: all
	anyWidth bool
}

func booleanRules(c connect.Config) (rules []booleanRule, err error) {
	names, _ := c.Lookup(convertersKey)
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		own := c.Under(name + ".")
		if class := classname.Full(own["type"], booleanConverter); class != booleanConverter && class != formerBooleanConverter {
			return nil, fmt.Errorf("converters: %s.type is %q, and only %s is built in. Use a transform, or run the connector on Java's worker",
				name, class, booleanConverter)
		}
		checker := strings.ToLower(strings.TrimSpace(own["length.checker"]))
		if checker != "" && checker != "true" && checker != "false" {
			return nil, fmt.Errorf("%s.length.checker must be true or false", name)
		}
		columns, err := envelope.ParsePatterns(own["selector"])
		if err != nil {
			return nil, fmt.Errorf("%s.selector: %w", name, err)
		}
		rules = append(rules, booleanRule{columns, checker == "false"})
	}
	return rules, nil
}
