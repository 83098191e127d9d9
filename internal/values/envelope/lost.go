package envelope

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// The source must not stop at a value that it cannot convert or fetch, because the database keeps its log meanwhile. It sends a substitute,
// and names the field in a header, so that sinks can stop instead. Each header has names between commas.
const (
	// LostHeader names the fields of the new row that have a substitute which looks like a value, such as null or zero, and the
	// columns of unknown types whose values the row lacks.
	LostHeader = "__millrace.lost"
	// UnchangedHeader names the fields whose TOAST values an update has neither changed nor sent. Unless LostHeader names such a field too,
	// it has the placeholder.
	UnchangedHeader = "__millrace.unchanged"
	// PlaceholderHeader accompanies UnchangedHeader if unavailable.value.placeholder is not the default. It has that setting, and no names.
	PlaceholderHeader = "__millrace.placeholder"
	// FilteredHeader marks a row that has a placeholder and has passed a filter. Its earlier versions may not have passed, and so not be stored.
	FilteredHeader = "__millrace.filtered"
)

// MovedPrefix begins an entry of LostHeader or UnchangedHeader whose substitute a transform may have put anywhere in the record.
const MovedPrefix = "*"

// HasField reports whether a struct or a map has a field at any depth.
func HasField(v connect.Value, name string) bool {
	_, has := v.Field(name)
	return has || HasNestedField(v, name)
}

// HasNestedField is HasField without the top level.
func HasNestedField(v connect.Value, name string) bool {
	return slices.ContainsFunc(v.StructFields(), func(f connect.Value) bool { return HasField(f, name) }) ||
		slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool { return HasField(e.Value, name) })
}

// FieldsIn returns the names in one of these headers, or nil.
func FieldsIn(headers []connect.Header, key string) []string {
	at := slices.IndexFunc(headers, func(h connect.Header) bool { return h.Key == key })
	if at < 0 {
		return nil
	}
	return strings.Split(headers[at].Value.Value.String(), ",") // a converter may have taken a name for a number
}

// placeholderHeader returns a PlaceholderHeader or nothing. It uses the form "hex:", which no converter takes for another type.
func placeholderHeader(c connect.Config) []connect.Header {
	text, set := c.Lookup("unavailable.value.placeholder")
	if !set || text == unavailable.Default {
		return nil
	}
	if !strings.HasPrefix(text, "hex:") {
		text = "hex:" + hex.EncodeToString([]byte(text))
	}
	return []connect.Header{{Key: PlaceholderHeader, Value: connect.String(text)}}
}

// PlaceholderOf returns the placeholder of the source that has made a record.
func PlaceholderOf(headers []connect.Header) unavailable.Placeholder {
	if custom := FieldsIn(headers, PlaceholderHeader); custom != nil {
		return unavailable.New(custom[0])
	}
	return unavailable.New(unavailable.Default)
}

// substitutes returns the headers for the last result of Row.
func (w *Writer) substitutes() (headers []connect.Header) {
	add := func(key string, columns []int) {
		var names []string
		for i, f := range w.value.fields {
			replaced := f.mask != nil && f.mask.constant
			if slices.Contains(columns, f.at) && !replaced {
				names = append(names, w.value.schema.Fields()[i].Name)
			}
		}
		for _, at := range w.missed {
			if slices.Contains(columns, at) {
				names = append(names, w.frame.fieldNames.field(w.columns[at].Name))
			}
		}
		if names != nil {
			headers = append(headers, connect.Header{Key: key, Value: connect.String(strings.Join(names, ","))})
		}
	}
	add(LostHeader, w.substituted)
	add(UnchangedHeader, w.unchanged)
	if FieldsIn(headers, UnchangedHeader) != nil {
		headers = append(headers, w.frame.placeholder...)
	}
	return headers
}

// NeedsValue reports whether records have the values of the column at this index, and not a constant in their place.
func (w *Writer) NeedsValue(column int) bool {
	return w.used[column] && !w.blank[column] && w.maskedKey == ""
}

// Misses reports whether records lack the column at this index only because its type is unknown. Row needs to know only whether its cell
// is NULL.
func (w *Writer) Misses(column int) bool {
	return w.maskedKey == "" && slices.Contains(w.missed, column)
}

// HasPlaceholder reports whether the type of the column at this index has a placeholder for a value that was not sent.
func (w *Writer) HasPlaceholder(column int) bool { return !w.columns[column].Unavailable.IsNull() }
