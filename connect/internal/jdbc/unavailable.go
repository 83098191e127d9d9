package jdbc

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// PostgreSQL's log leaves out a large value that an update did not change, and Debezium's record has a placeholder for it.
var placeholderKey = connect.Optional("unavailable.value.placeholder", "__debezium_unavailable_value",
	"What change capture sends for a large value that did not change. Such a field leaves its column as it is. Empty: none.")

const (
	replicaAdvice = "give the source's table REPLICA IDENTITY FULL, and update the row there"
	incomplete    = "a new row lacks a large value that its change event does not have; " + replicaAdvice
	inherited     = "a key has changed to one that the table has, and the large value there may be that of another row; " + replicaAdvice
)

// placeholder has the forms that the placeholder takes in columns of different types. The zero value matches nothing.
type placeholder struct {
	raw   string
	texts []string
}

func newPlaceholder(text string) placeholder {
	if digits, ok := strings.CutPrefix(text, "hex:"); ok {
		if b, err := hex.DecodeString(digits); err == nil {
			text = string(b)
		}
	}
	id := md5.Sum([]byte(text)) // an array of UUIDs has the UUID of version 3
	id[6], id[8] = id[6]&0x0f|0x30, id[8]&0x3f|0x80
	return placeholder{text, []string{
		text, base64.StdEncoding.EncodeToString([]byte(text)), base64.URLEncoding.EncodeToString([]byte(text)),
		hex.EncodeToString([]byte(text)), string(connect.ValueOf(map[string]any{text: text}).AppendJSON(nil)),
		fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]),
	}}
}

func (p *placeholder) is(v connect.Value) bool {
	if p.raw == "" {
		return false
	}
	switch v.Type() {
	case connect.TypeString:
		return slices.Contains(p.texts, v.Str())
	case connect.TypeBytes:
		return string(v.Bytes()) == p.raw
	case connect.TypeMap:
		return len(v.Entries()) == 1 && p.is(v.Entries()[0].Key)
	case connect.TypeArray: // one of numbers has the bytes
		return len(v.Items()) == 1 && p.is(v.Items()[0]) || slices.EqualFunc(v.Items(), []byte(p.raw), func(n connect.Value, b byte) bool {
			return n.Int() == int64(int8(b)) || n.Float() == float64(int8(b))
		})
	}
	return false
}

// modeOf returns the insert.mode of a row. An upsert that lacks values is an update first: both databases check NOT NULL before
// they look for the existing row.
func (s *sink) modeOf(r *row) string {
	if s.mode == "upsert" && slices.ContainsFunc(r.fields, func(f field) bool { return f.unavailable }) {
		return "update"
	}
	return s.mode
}

// removedBy reports whether one of the later statements deletes a row. Records that come again after a crash update such rows.
func removedBy(later []*statement, r *row) bool {
	return slices.ContainsFunc(later, func(st *statement) bool {
		key := st.row.fields // none for removeAll
		return st.row.action != store && st.row.table == r.table &&
			slices.EqualFunc(key, r.fields[:min(len(key), len(r.fields))], func(a, b field) bool { return a.value.Equal(b.value) })
	})
}

// insertIncomplete follows such an update if it found no row. The row's deletion may be in a later batch, so that is
// a warning. After a change of the key the value is lost for certain.
func (s *sink) insertIncomplete(ctx context.Context, t *target, r *row) error {
	for _, f := range r.fields {
		if f.unavailable && r.rekeyed {
			return errorf(badRecord, "the key of the row has changed, and the record lacks the value of the column %q; "+
				"copy the row from the source's table, and give that table REPLICA IDENTITY FULL", f.name)
		}
	}
	s.warnUnavailable(r, incomplete)
	st, err := s.statement(t, r, "upsert")
	if err == nil {
		_, err = s.db.send(ctx, []*statement{st})
	}
	return err
}

// warnUnavailable warns about each column whose value a row lacks.
func (s *sink) warnUnavailable(r *row, text string) {
	for _, f := range r.fields {
		if f.unavailable {
			s.warn(r, f.name, text)
		}
	}
}
