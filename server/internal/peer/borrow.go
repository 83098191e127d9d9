package peer

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Lender lends memory without waiting, and returns the function that takes it back. Both results are nil if it has none to spare.
type Lender func(size int) (memory []byte, release func())

// minLend is the size of the smallest frame that is worth a loan.
const minLend = 4 << 10

// Borrow is Call for responses with records, which it reads into memory of Options.Lend. The caller calls release once, and does not use the
// records after that. With an error there is nothing to release.
func (p *Pool) Borrow(ctx context.Context, to int32, lane Lane, request wire.Message) (response wire.Message, release func(), err error) {
	r := p.call(ctx, to, lane, request, p.o.Lend)
	return r.response, r.release, r.err
}

// frame returns the memory for a response of a size.
func (l Lender) frame(size int) (frame []byte, release func()) {
	if l != nil && size >= minLend {
		if frame, release = l(size); frame != nil {
			return frame, release
		}
	}
	return make([]byte, size), func() {}
}
