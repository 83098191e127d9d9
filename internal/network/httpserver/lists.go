package httpserver

import (
	"context"
	"errors"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

// What a decoder allocates for an element of an array, with the copies of a slice that grows, and for a member of an object.
const elementBytes, memberBytes = 256, 32

// ErrTooManyValues is the error of a body that the server could not decode even if it had no other request.
var ErrTooManyValues = errors.New("the lists of the request need more memory than the server has; send shorter ones")

// ReserveJSON takes the memory for decoding a body. An element of three bytes can become a struct of a hundred. The error is ErrMemory
// if a later attempt may succeed, and otherwise ErrTooManyValues. The values of members with the names in raw stay texts, and cost
// nothing. The memory is released with that of the body. ReserveJSON is for the goroutine of the handler. Outside a Server it does nothing.
func ReserveJSON(ctx context.Context, body []byte, raw ...string) error {
	v, served := ctx.Value(activeRequestKey{}).(*activeRequest)
	if !served || v.body == nil {
		return nil
	}
	n := decodedSize(body, raw)
	switch {
	case n <= small:
		return nil
	case v.body.mine+n > v.s.Memory.Size():
		return ErrTooManyValues
	case !v.s.Memory.TryAcquire(n):
		return ErrMemory
	}
	v.body.mine += n
	return nil
}

func decodedSize(text []byte, raw []string) int64 {
	elements, members := jsoncount.Of(text, raw...)
	return elements*elementBytes + members*memberBytes
}
