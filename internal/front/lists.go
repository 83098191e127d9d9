package front

import (
	"context"

	"github.com/millrace-io/millrace/internal/jsoncount"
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

func decodedSize(text []byte, raw []string) int64 {
	elements, members := jsoncount.Of(text, raw...)
	return elements*elementBytes + members*memberBytes
}
