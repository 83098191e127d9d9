package listen

import (
	"context"
	"io"
	"net/netip"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// source receives in its own goroutines, and returns the events from Poll.
type source struct {
	*accept.Queue
	io.Closer
	format *lines.Format
}

// unacknowledged is a source for TCP or UDP, whose senders do not send an event again.
type unacknowledged struct{ *source }

// Held gives the worker the events that are left when it stops the task.
func (s unacknowledged) Held() []connect.SourceRecord { return s.TakeAll() }

func open(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	format, err := lines.NewTextFormat(c)
	if err != nil {
		return nil, err
	}
	endpoint, err := accept.EndpointOf(c, port.Get(c))
	if err != nil {
		return nil, err
	}
	s := &source{Queue: accept.NewEventQueue(), format: format}
	switch protocol.Get(c) {
	case overHTTP:
		return s.serveHTTP(ctx, c, t, endpoint)
	case overUDP:
		s.Closer, err = endpoint.Datagrams(ctx, t, s.datagrams())
	default:
		s.Closer, err = endpoint.Streams(ctx, t, s.stream)
	}
	if err != nil {
		return nil, err
	}
	return unacknowledged{s}, nil
}

// outlet returns a batch that moves its events to the queue whenever it is full, and blocks while the queue is full. The returned function queues
// the remaining events, and returns an error if ctx ended before all were queued.
func (s *source) outlet(ctx context.Context) (*lines.Batch, func() error) {
	var failed error
	batch := s.format.NewBatch()
	batch.Spill = func() {
		if records := batch.Take(nil); failed == nil {
			failed = s.Put(ctx, records...)
		}
	}
	return batch, func() error {
		batch.Spill()
		return failed
	}
}

func (s *source) stream(ctx context.Context, conn *accept.Conn) error {
	ip, port := conn.Sender()
	origin := s.format.Origin(
		lines.Field{ECS: "[@metadata][input][tcp][source][name]", Legacy: "host", Value: ip},
		lines.Field{ECS: "[@metadata][input][tcp][source][ip]", Legacy: "[@metadata][ip_address]", Value: ip},
		lines.Field{ECS: "[@metadata][input][tcp][source][port]", Legacy: "port", Value: int64(port)})
	batch, send := s.outlet(ctx)
	reader := batch.NewReader()
	reader.NoOriginal = true
	if joining := s.format.Joining; joining != nil {
		conn.OnPause(joining.Timeout, func() {
			reader.Flush()
			batch.Spill()
		})
	}
	const chunk = 16 << 10
	var unread []byte
	conn.Measure(func(trim bool) int {
		return max(0, cap(unread)-2*chunk) + lines.Copies*len(unread) + reader.Memory(trim)
	})
	for begun := false; ; {
		unread = slices.Grow(unread, chunk)
		n, err := conn.Read(unread[len(unread):cap(unread)])
		unread = unread[:len(unread)+n]
		used := 0
		if !begun {
			used = reader.Begin(origin, unread)
		}
		used += reader.Lines(unread[used:], err != nil && ctx.Err() == nil) // the end of the task may have cut the last line
		if begun = begun || used > 0; err != nil {
			reader.Flush()
		}
		if failed := send(); failed != nil || err != nil {
			return err
		}
		if rest := unread[used:]; cap(unread) > 2*chunk && len(rest) < cap(unread)/4 && used > 0 { // a long line has grown it
			unread = append(make([]byte, 0, len(rest)+chunk), rest...)
		} else if used > 0 {
			unread = unread[:copy(unread, rest)]
		}
	}
}

// datagrams returns the function that reads each datagram.
func (s *source) datagrams() func([]byte, netip.Addr) bool {
	const maxSenders = 4096
	var (
		origins = map[netip.Addr]*lines.Origin{}
		records []connect.SourceRecord
		queued  bool
	)
	batch := s.format.NewBatch()
	batch.Spill = func() {
		records = batch.Take(records[:0])
		queued = (len(records) == 0 || s.Offer(records...)) && queued
	}
	reader := batch.NewReader()
	return func(text []byte, from netip.Addr) bool {
		if origins[from] == nil {
			if len(origins) == maxSenders {
				clear(origins)
			}
			origins[from] = s.format.Origin(lines.Field{ECS: "[host][ip]", Legacy: "host", Value: from.String()})
		}
		queued = true
		reader.Whole(origins[from], text, false)
		batch.Spill()
		return queued
	}
}
