package erasure

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxNear bounds the near matches in a Result.
const MaxNear = 100

// Near is a stored key with a value. It differs from a key of the query only in quotes, white space, or the way its JSON is written.
// It may belong to somebody else, so it is reported and never erased.
type Near struct {
	Key   string // decoded, if it has a schema
	Index int    // of the key in the query
}

// noteNear adds a key that has not matched to the result, if it nearly does.
func (s *search) noteNear(key []byte) {
	if len(s.byFolded) == 0 || len(s.Near) == MaxNear {
		return
	}
	s.folded = appendFolded(s.folded[:0], key)
	index, near := s.byFolded[string(s.folded)]
	if near && !slices.ContainsFunc(s.Near, func(n Near) bool { return n.Key == string(key) }) {
		s.Near = append(s.Near, Near{string(key), index})
	}
}

// appendFolded appends the form that a key shares with its near matches.
func appendFolded(to, key []byte) []byte {
	for key = canonical(key); len(key) > 0; {
		c, size := utf8.DecodeRune(key)
		if !unicode.In(c, unicode.White_Space, unicode.Quotation_Mark, unicode.Cf) {
			to = append(to, key[:size]...)
		}
		key = key[size:]
	}
	return to
}

// canonical returns JSON with sorted fields, and with one spelling of each string and number. Other keys are unchanged. It decodes only
// those that can have another spelling.
func canonical(key []byte) []byte {
	key = bytes.TrimSpace(key)
	if !bytes.ContainsAny(key, `,.\`) || !bytes.ContainsAny(key[:1], `{["-0123456789`) || !json.Valid(key) {
		return key
	}
	decoder := json.NewDecoder(bytes.NewReader(key))
	decoder.UseNumber() // a float64 would make neighbouring 64-bit ids equal
	var value any
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if decoder.Decode(&value) != nil || encoder.Encode(canonicalNumbers(value)) != nil {
		return key
	}
	return text.Bytes()
}

func canonicalNumbers(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			v[name] = canonicalNumbers(field)
		}
	case []any:
		for i, element := range v {
			v[i] = canonicalNumbers(element)
		}
	case json.Number:
		if f, err := v.Float64(); err == nil && strings.Contains(string(v), ".") {
			return json.Number(strconv.FormatFloat(f, 'f', -1, 64))
		}
	}
	return value
}
