package convert

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
)

// String writes any value as the text that Java prints for it, and reads strings.
var String = connect.ConverterClass{
	Class: "org.apache.kafka.connect.storage.StringConverter", Version: version,
	Doc:    "Text. Values of other types are written as Java prints them.",
	Config: connect.ConfigDef{encoding},
	New: func(c connect.Config, _ connect.Use) (connect.Converter, error) {
		latin := strings.EqualFold(encoding.Get(c), "ISO-8859-1")
		return stringConverter{latin}, nil
	},
}

var encoding = connect.Optional("converter.encoding", "UTF-8", "The character set of the bytes, by its name in Java.",
	connect.Check(func(name string) error {
		switch strings.ToUpper(name) {
		case "UTF-8", "UTF8", "US-ASCII", "ISO-8859-1":
			return nil
		}
		return fmt.Errorf("the encodings are UTF-8, US-ASCII and ISO-8859-1")
	}))

type stringConverter struct{ latin bool }

var optionalString = optional(connect.StringSchema)

func (c stringConverter) Decode(_ string, _ *[]connect.RawHeader, data []byte) (connect.Datum, error) {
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
		text = strings.ToValidUTF8(text, "\uFFFD")
	}
	return connect.Datum{Schema: optionalString, Value: connect.StringValue(text)}, nil
}

func (c stringConverter) Encode(dst []byte, _ string, _ *[]connect.RawHeader, d connect.Datum) ([]byte, error) {
	if d.IsNull() {
		return nil, nil
	}
	text := d.Value.Str()
	if d.Type() != connect.TypeString {
		text = printed(d)
	}
	if !c.latin {
		return append(dst, text...), nil
	}
	for _, r := range text {
		if r > 0xff {
			r = '?'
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
