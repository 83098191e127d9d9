package restproxy

import (
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// delivery remembers the positions of a consumer from before a request for records, until the next request.
// It has the first cursor of each lease in which the request has moved a position.
type delivery map[cursor.Lease]cursor.Cursor

// remember is called before the position in a partition moves.
func (d delivery) remember(consumer *live.Consumer, topic string, partition int32) {
	at, assigned := consumer.Cursor(cursor.Partition{Topic: topic, Partition: partition})
	if _, known := d[at.Lease()]; assigned && !known {
		d[at.Lease()] = at
	}
}

// putBack returns the records to the consumer.
func (d delivery) putBack(consumer *live.Consumer) {
	for _, before := range d {
		consumer.PutBack(before)
	}
}

// inFlight is the last response with records, until the client's next request. The zero value has none.
type inFlight struct {
	delivery delivery
	receipt  *httpserver.Receipt
}

// settle puts the records of the last response back if they have not arrived. It is called before the positions are used or changed.
// The caller holds i.work.
func (i *instance) settle() {
	if i.last.delivery == nil {
		return
	}
	if i.last.receipt.Fate() == httpserver.Unreceived {
		i.last.delivery.putBack(i.consumer)
	}
	i.last = inFlight{}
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
			d.putBack(i.consumer)
		} else if len(d) > 0 {
			i.last.delivery, i.last.receipt = d, httpserver.Follow(c.Request)
		}
	}
	return i.take(c.ctx, d, b)
}
