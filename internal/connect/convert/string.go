package convert

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/digits"
)

// String writes any value as the text that Java prints for it, and reads strings.
var String = connect.ConverterClass{
	Class: "org.apache.kafka.connect.storage.StringConverter", Version: version,
	Doc:    "Text. Values of other types are written as Java prints them.",
	Config: connect.ConfigDef{encoding, encodingErrors},
	New: func(c connect.Config, use connect.Use) (connect.Converter, error) {
		latin := strings.EqualFold(encoding.Get(c), "ISO-8859-1")
		return &stringConverter{latin: latin, use: use, onInvalid: strings.ToLower(encodingErrors.Get(c))}, nil
	},
}

var encoding = connect.Optional("converter.encoding", "UTF-8", "The character set of the bytes, by its name in Java.",
	connect.Trimmed(), connect.Check(func(name string) error {
		switch strings.ToUpper(name) {
		case "UTF-8", "UTF8", "US-ASCII", "ISO-8859-1":
			return nil
		}
		return fmt.Errorf("the encodings are UTF-8, US-ASCII and ISO-8859-1")
	}))

var encodingErrors = connect.Optional("converter.encoding.errors", "auto",
	"For bytes that are not valid UTF-8: replace reads them as U+FFFD, as Kafka does; fail fails the task; auto fails it for a value, "+
		"and keeps the bytes of a key or a header, which a sink may not use. With the Pipeline transform, auto is replace. "+
		"Only Millrace has this key.", connect.AnyCase("auto", "fail", "replace"))

type stringConverter struct {
	Losses
	latin     bool
	use       connect.Use
	onInvalid string // converter.encoding.errors
}

// ReadLogs is called before the first record if the records are lines of logs, which one stray byte should not stop.
func (c *stringConverter) ReadLogs() {
	if c.onInvalid == "auto" {
		c.onInvalid = "replace"
	}
}

// invalid applies converter.encoding.errors to a text that is not valid UTF-8.
func (c *stringConverter) invalid(topic, text string) (string, error) {
	switch {
	case c.onInvalid == "replace":
		// Verdict: exception: One stray byte would stop a stream of logs. StringConverter replaces it only for Pipeline, or if its setting
		// says so.
		c.Lose(topic, replacedText, "have bytes that are not valid UTF-8, which StringConverter has replaced by U+FFFD. "+
			"If the text is in Latin-1, set converter.encoding=ISO-8859-1 on the converter.")
		return strings.ToValidUTF8(text, "\uFFFD"), nil
	case c.onInvalid == "auto" && c.use != connect.ForValue:
		return text, nil
	}
	return "", connect.Fatal(fmt.Errorf("the text is not valid UTF-8. For Latin-1 set %[1]s.converter.encoding=ISO-8859-1; to replace "+
		"the invalid bytes set %[1]s.converter.encoding.errors=replace; %[2]s", converterKey(c.use), remedy(c.use, []byte(text))))
}

var optionalString = optional(connect.StringSchema)

func (c *stringConverter) Decode(topic string, _ *[]connect.RawHeader, data []byte) (_ connect.Datum, err error) {
	if data == nil {
		return connect.Datum{Schema: optionalString}, nil
	}
	text := string(data)
	if c.latin {
		runes := make([]rune, len(data))
		for i, b := range data {
			runes[i] = rune(b)
		}
		text = string(runes)
	} else if !utf8.ValidString(text) {
		if text, err = c.invalid(topic, text); err != nil {
			return connect.Datum{}, err
		}
	}
	return connect.Datum{Schema: optionalString, Value: connect.StringValue(text)}, nil
}

func (c *stringConverter) Encode(dst []byte, topic string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.IsNull() {
		return nil, nil
	}
	text := d.Value.Str()
	if d.Type() != connect.TypeString {
		text = printed(d)
	}
	if hasExactNumber(d.Value) {
		if exact := withDigits(d.Value).String(); c.use != connect.ForKey {
			text = exact
		} else if exact != text { // the bytes of a key select its partition, so they stay Kafka's
			// Verdict: exception: The bytes of a key select its partition, so StringConverter keeps those that Kafka writes.
			c.Lose(topic, "double in key", "have keys with JSON numbers that StringConverter has rounded, so different keys can be equal. "+
				"Make the numbers strings with Cast$Key, or use JsonConverter.")
		}
	}
	if !c.latin {
		return append(dst, text...), nil
	}
	for _, r := range text {
		if r > 0xff {
			r = '?'
			// Verdict: setting converter.encoding: The user has chosen the character set, and a source must not stop at a value.
			c.Lose(topic, "not in Latin-1", "have characters that ISO-8859-1 lacks, which StringConverter has written as question marks. "+
				"Remove converter.encoding to write UTF-8.")
		}
		dst = append(dst, byte(r))
	}
	return dst, nil
}

// printed is what Java's toString gives, where the schema says more than the value.
func printed(d connect.Datum) string {
	if d.Schema != nil {
		if text, logical := connect.LogicalText(d.Schema, d.Value); logical {
			return text
		}
	}
	return d.Value.String()
}

// withDigits returns a value for printing, in which each number that a double rounds is its text. AppendExactString would also
// change the text of times.
func withDigits(v connect.Value) connect.Value {
	all := func(values []connect.Value) []connect.Value {
		values = slices.Clone(values)
		for i := range values {
			values[i] = withDigits(values[i])
		}
		return values
	}
	switch v.Type() {
	case connect.TypeArray:
		return connect.ArrayValue(all(v.Items())...)
	case connect.TypeStruct:
		return connect.StructValue(v.StructSchema(), all(v.StructFields())...)
	case connect.TypeMap:
		entries := slices.Clone(v.Entries())
		for i := range entries {
			entries[i].Value = withDigits(entries[i].Value)
		}
		return connect.MapValue(entries...)
	}
	if text, _ := v.ExactNumber(); digits.Rounds(v) {
		return connect.StringValue(text)
	}
	return v
}
