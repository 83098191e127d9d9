package avro

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/registry/format"
)

// The defaults of a schema may grow by maxDefaults bytes, where each value counts as valueBytes besides its text.
const maxDefaults, valueBytes = 16 << 20, 16

// CheckDefaults returns an error if the defaults are too large for a codec. A codec writes each default out in advance, with the
// defaults of the fields that its records leave out, so defaults can double at each level of a small schema.
func (s *Schema) CheckDefaults() error {
	sizes, sum := defaultSizes{}, 0
	for _, t := range s.types {
		for _, f := range t.fields {
			if f.value == nil {
				continue
			}
			if sum += sizes.of(f.schema, f.value).filled; sum > maxDefaults {
				return fmt.Errorf("the defaults of the schema take more than %d MiB when they are written out", maxDefaults>>20)
			}
		}
	}
	return nil
}

// defaultSize is the size of a value that is written out, and the part of that which other defaults have filled in.
type defaultSize struct{ whole, filled int }

type defaultSizes map[valueOf]defaultSize

func (known defaultSizes) of(t *node, v *format.Node) defaultSize {
	if v.Kind != format.Object && v.Kind != format.Array {
		return defaultSize{whole: valueBytes + len(v.Text)}
	}
	const beyond = maxDefaults + 1
	if size, found := known[valueOf{t, v}]; found {
		return size
	}
	known[valueOf{t, v}] = defaultSize{beyond, beyond} // a default that is met within itself has no end
	size := defaultSize{whole: valueBytes}
	add := func(part defaultSize) {
		size = defaultSize{min(size.whole+part.whole, beyond), min(size.filled+part.filled, beyond)}
	}
	for _, branch := range t.branches {
		one := known.of(branch, v)
		size = defaultSize{max(size.whole, one.whole), max(size.filled, one.filled)}
	}
	for i := 0; t.items != nil && i < len(v.Items); i++ {
		add(known.of(t.items, v.Items[i]))
	}
	for _, key := range v.Keys {
		add(defaultSize{whole: len(key)})
	}
	for i := 0; v.Kind == format.Object && i < len(t.fields); i++ {
		f := t.fields[i]
		if given := v.Get(f.name); given != nil {
			add(known.of(f.schema, given))
		} else if f.value != nil {
			whole := known.of(f.schema, f.value).whole
			add(defaultSize{whole, whole})
		} else { // the value is not of this type
			size = defaultSize{}
			break
		}
	}
	known[valueOf{t, v}] = size
	return size
}

// appendDefault appends the binary encoding of a default that fits its type. In a union it has the first type that it fits.
func (p *parser) appendDefault(dst []byte, t *node, v *format.Node) []byte {
	switch t.kind {
	case "null":
		return dst
	case "boolean":
		if v.Text == "true" {
			return append(dst, 1)
		}
		return append(dst, 0)
	case "int", "long":
		n, _ := strconv.ParseInt(v.Text, 10, 64)
		return binary.AppendVarint(dst, n)
	case "float", "double":
		f, _ := strconv.ParseFloat(v.Text, 64) // out of range it is infinite
		return appendFloat(dst, t.kind, f)
	case "string":
		return appendBytes(dst, []byte(v.Text))
	case "bytes", "fixed":
		var b []byte
		for _, c := range v.Text { // each character stands for a byte
			b = append(b, byte(c))
		}
		if t.kind == "fixed" {
			return append(dst, b...)
		}
		return appendBytes(dst, b)
	case "enum":
		return binary.AppendVarint(dst, int64(slices.Index(t.symbols, v.Text)))
	case "union":
		i := slices.IndexFunc(t.branches, func(branch *node) bool { return p.fits(branch, v) })
		return p.appendDefault(binary.AppendVarint(dst, int64(i)), t.branches[i], v)
	case "array", "map":
		if len(v.Items) > 0 {
			dst = binary.AppendVarint(dst, int64(len(v.Items)))
		}
		for i, item := range v.Items {
			if t.kind == "map" {
				dst = appendBytes(dst, []byte(v.Keys[i]))
			}
			dst = p.appendDefault(dst, t.items, item)
		}
		return append(dst, 0)
	}
	for _, f := range t.fields {
		dst = p.appendDefault(dst, f.schema, cmp.Or(v.Get(f.name), f.value))
	}
	return dst
}
