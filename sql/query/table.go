package query

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/sql/plan"
	"github.com/millrace-io/millrace/sql/query/decode"
)

// tableChanges follows what DDL does to a topic of change events, for table().
type tableChanges struct {
	truncated place  // the last truncate event
	source    string // its table

	key, fields []byte // reused
	firstFields string // see appendFields
	mixedKeys   bool   // a key has had other fields than the first
}

// identity returns the bytes by which records are the same row, until the next call. A key that is a struct counts by its content,
// because its own bytes change with its schema, as from int to bigint.
func (c *tableChanges) identity(in *input, r *scan.Record) []byte {
	const raw, decoded = 0, 1
	c.key = append(append(c.key[:0], raw), r.Key...)
	if in.keys.format != "" {
		return c.key
	}
	key := in.decoder.Read(decode.KeyPart, r.Key, r.Headers)
	if key.Form != plan.Schema || !bytes.HasPrefix(key.Bytes, []byte("{")) {
		return c.key
	}
	c.fields = appendFields(c.fields[:0], key.Bytes)
	if c.firstFields == "" {
		c.firstFields = string(c.fields)
	}
	c.mixedKeys = c.mixedKeys || c.firstFields != string(c.fields)
	c.key = append(append(c.key[:0], decoded), key.Bytes...)
	return c.key
}

// appendFields appends the names in a JSON text, and a quote for each value that is a string.
func appendFields(dst, text []byte) []byte {
	for i := 0; i < len(text); i++ {
		if text[i] != '"' {
			continue
		}
		start := i
		for i++; i < len(text) && text[i] != '"'; i++ {
			if text[i] == '\\' {
				i++
			}
		}
		if i+1 < len(text) && text[i+1] == ':' {
			dst = append(dst, text[start:i]...)
		}
		dst = append(dst, '"')
	}
	return dst
}

// isTruncation reports whether a record without a key is one of Debezium's truncate events, and notes it.
func (c *tableChanges) isTruncation(in *input, r *scan.Record) bool {
	var event struct {
		Op     string
		Source struct{ Connector, Table string }
	}
	text := in.decode(r.Partition, in.visible(r), false, true).Value.Bytes
	if !bytes.Contains(text, []byte(`"t"`)) || json.Unmarshal(text, &event) != nil || event.Op != "t" || event.Source.Connector == "" {
		return false
	}
	c.truncated, c.source = place{in, r.Partition, r.Offset}, event.Source.Table
	return true
}

func (c *tableChanges) notes(in *input) (notes []string) {
	if c.truncated.in != nil {
		effect := "leaves out all earlier records"
		if len(in.partitions()) > 1 {
			effect = "may have removed rows in it, because the event has no order with other partitions"
		}
		notes = append(notes, fmt.Sprintf("The table %q was truncated at %s. table(%s) %s.", c.source, c.truncated, in.Topic, effect))
	}
	if c.mixedKeys {
		notes = append(notes, fmt.Sprintf("The keys of %s have different fields or types, so table() may have a row under each.", in.Topic))
	}
	return notes
}
