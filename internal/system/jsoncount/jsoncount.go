// Package jsoncount counts the values of a JSON text without decoding them. A value of two bytes can take a hundred when it is decoded.
package jsoncount

import (
	"fmt"
	"slices"
)

// MaxStored is how many JSON values a record in a service's internal topic may have. A list that fills 1 MiB has no more.
const MaxStored = 1 << 19

// CheckStored returns an error if a key, value or header of such a record has too many values. The service reads the record each time it
// starts, and max.message.bytes does not limit the count: a compressed batch of 3 KB holds 15 million values.
func CheckStored(parts ...[]byte) error {
	for _, text := range parts {
		if elements, members := Of(text); elements+members > MaxStored {
			return fmt.Errorf("the record has %d JSON values; at most %d are read", elements+members, MaxStored)
		}
	}
	return nil
}

// Of counts the elements of arrays and the members of objects, except within members with the names in raw.
// It leaves invalid JSON to the decoder.
func Of(text []byte, raw ...string) (elements, members int64) {
	const maxDepth = 10_000 // encoding/json refuses more
	var open, name []byte   // the brackets that are not closed; the last string
	rawAt := 0              // the depth of the object in whose raw member the scan is; 0 for none
	for i := 0; i < len(text) && len(open) <= maxDepth; i++ {
		switch c := text[i]; {
		case c == '"':
			start := i + 1
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			name = text[start:min(i, len(text))]
		case c == '[' || c == '{':
			open = append(open, c)
		case len(open) == 0:
		case c == ':' && rawAt == 0 && slices.ContainsFunc(raw, func(r string) bool { return r == string(name) }):
			rawAt = len(open)
		case c == ',' || c == ']' || c == '}': // each ends an element or a member
			if rawAt == len(open) {
				rawAt = 0
			}
			if rawAt == 0 && open[len(open)-1] == '[' {
				elements++
			} else if rawAt == 0 {
				members++
			}
			if c != ',' {
				open = open[:len(open)-1]
			}
		}
	}
	return elements, members
}
