package front

import (
	"context"
	"slices"
)

// What a decoder allocates for an element of an array, with the copies of a slice that grows, and for a member of an object.
const elementBytes, memberBytes = 256, 32

// ReserveJSON takes the memory for decoding a body, and reports whether the server had it. An element of three bytes can become a
// struct of a hundred. The values of members with the names in raw stay texts, and cost nothing. The memory is released with that
// of the body. ReserveJSON is for the goroutine of the handler. Outside a Server it reports true.
func ReserveJSON(ctx context.Context, body []byte, raw ...string) bool {
	v, served := ctx.Value(visitKey{}).(*visit)
	if !served || v.body == nil {
		return true
	}
	n := decodedSize(body, raw)
	if n <= small {
		return true
	}
	if !v.s.Memory.TryAcquire(n) {
		return false
	}
	v.body.mine += n
	return true
}

// decodedSize leaves invalid JSON to the decoder.
func decodedSize(text []byte, raw []string) (size int64) {
	const depthMost = 10_000 // encoding/json refuses more
	var open, name []byte    // the brackets that are not closed; the last string
	rawAt := 0               // the depth of the object in whose raw member the scan is; 0 for none
	for i := 0; i < len(text) && len(open) <= depthMost; i++ {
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
				size += elementBytes
			} else if rawAt == 0 {
				size += memberBytes
			}
			if c != ',' {
				open = open[:len(open)-1]
			}
		}
	}
	return size
}
