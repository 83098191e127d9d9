package restproxy

import (
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
)

// delivery remembers the positions of a consumer from before a request for records, until the response is written.
// It has the first cursor of each lease in which the request has moved a position.
type delivery map[cursor.Lease]cursor.Cursor

// remember is called before the position in a partition moves.
func (d delivery) remember(consumer *live.Consumer, topic string, partition int32) {
	at, assigned := consumer.Cursor(cursor.Partition{Topic: topic, Partition: partition})
	if _, known := d[at.Lease()]; assigned && !known {
		d[at.Lease()] = at
	}
}

// deliver takes the records for a response, and puts them back if the client cannot have got that response.
//
// The instance stays locked until the response is written. Without that: 1. a write blocks, 2. the client gives up and sends the next request, 3. that one
// commits the positions, 4. the write fails.
func (i *instance) deliver(c *call, b bounds) (any, error) {
	i.work.Lock()
	d := delivery{}
	c.responded = func(err error) {
		defer i.work.Unlock()
		if err != nil {
			for _, before := range d {
				i.consumer.PutBack(before)
			}
		}
	}
	return i.take(c.ctx, d, b)
}
