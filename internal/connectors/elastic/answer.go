package elastic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/millrace-io/millrace/connect"
)

// answerCopies is the memory for a byte of an answer, with what it is decoded to.
const answerCopies = 8

// decode reserves an answer while it reads it.
func (c *client) decode(ctx context.Context, body io.Reader, out any) error {
	answer := reservedAnswer{ctx: ctx, body: body}
	if c.task != nil {
		answer.memory = c.task.NewReservation()
	}
	defer answer.memory.Release()
	return json.NewDecoder(answer).Decode(out)
}

type reservedAnswer struct {
	ctx    context.Context
	body   io.Reader
	memory *connect.Reservation
}

func (a reservedAnswer) Read(into []byte) (int, error) {
	n, err := a.body.Read(into)
	if err := a.memory.Reserve(a.ctx, answerCopies*n); err != nil {
		return 0, fmt.Errorf("reading the answer of the cluster: %w", err)
	}
	return n, err
}
