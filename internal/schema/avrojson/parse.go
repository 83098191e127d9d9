package avrojson

import (
	"cmp"
	"fmt"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/registry/format"
)

// Parse is avro.Parse with a clear error for a decimal whose precision or scale is not a number. A registry accepts such a schema,
// because Java ignores an invalid logical type. Reading and writing the field as plain bytes would hide that mistake.
func Parse(text string) (*avro.Schema, error) {
	schema, err := avro.Parse(text)
	if err == nil {
		return schema, nil
	}
	if root, malformed := format.ParseJSON(text); malformed == nil {
		err = cmp.Or(checkDecimals(root, "the schema"), err)
	}
	return nil, err
}

// checkDecimals returns an error for the first such decimal below a node. owner is the nearest field or type with a name.
func checkDecimals(n *format.Node, owner string) error {
	if name := n.Get("name"); name != nil {
		owner = name.Text
	}
	if logical := n.Get("logicalType"); logical != nil && logical.Text == "decimal" {
		for _, key := range []string{"precision", "scale"} {
			if value := n.Get(key); value != nil && value.Kind != format.Number {
				return fmt.Errorf("the decimal of %s has the %s %s; it must be a whole number without quotes", owner, key, value)
			}
		}
	}
	for _, item := range n.Items {
		if err := checkDecimals(item, owner); err != nil {
			return err
		}
	}
	return nil
}
