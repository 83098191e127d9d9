package beats

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// keepAlive is the interval of the acknowledgements with sequence number 0, which keep a Beat from timing out on a batch. Tests shorten it.
var keepAlive = 5 * time.Second

const (
	// pipelined is how many batches of a connection may wait for Kafka. Filebeat sends two ahead.
	pipelined    = 16
	writeTimeout = 30 * time.Second
)

type source struct {
	*accept.Queue
	io.Closer
	task   *connect.SourceContext
	format *lines.Format
}

func open(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	format, err := lines.NewFormat(c)
	if err != nil {
		return nil, err
	}
	endpoint, err := accept.EndpointOf(c, port.Get(c))
	if err != nil {
		return nil, err
	}
	s := &source{Queue: accept.NewEventQueue(), task: t, format: format}
	if s.Closer, err = endpoint.Streams(ctx, t, s.serve); err != nil {
		return nil, err
	}
	return s, nil
}

// Delivered implements [connect.Deliverer].
func (s *source) Delivered(_ context.Context, done []connect.Delivery) error {
	s.Advance(len(done))
	return nil
}

// window is a batch between its first frame and its acknowledgement.
type window struct {
	read chan struct{} // is closed when the fields below are set

	last    uint32
	written <-chan struct{} // nil if the batch could not be read completely
}

// serve reads batches, while a second goroutine acknowledges them in order.
func (s *source) serve(ctx context.Context, conn *accept.Conn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	windows, acknowledged := make(chan *window, pipelined), make(chan error, 1)
	s.task.Go("acknowledge batches", func(context.Context) error {
		defer close(acknowledged)
		err := acknowledge(ctx, conn, windows)
		if acknowledged <- err; err != nil {
			cancel()
			conn.Close()
		}
		return nil
	})
	err := s.read(ctx, conn, windows)
	close(windows) // the whole batches are still acknowledged, so that the Beat does not send them again
	return cmp.Or(<-acknowledged, err)
}

func (s *source) read(ctx context.Context, conn *accept.Conn, windows chan<- *window) error {
	ip, _ := conn.Sender()
	origin := s.format.Origin(lines.Field{ECS: "[@metadata][input][beats][host][ip]", Legacy: "[@metadata][ip_address]", Value: ip})
	f, batch := frames{in: bufio.NewReader(conn), grows: conn.Charge}, s.format.NewBatch()
	conn.Measure(func(trim bool) int {
		return f.text.Cap() + lines.Copies*f.text.Len() + batch.Memory(trim || f.left == 0)
	})
	for {
		if err := f.window(); err != nil {
			return err
		}
		w := &window{read: make(chan struct{})}
		select {
		case windows <- w:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.batch(ctx, &f, batch, origin, w); err != nil {
			return err
		}
	}
}

// batch queues the events of a window.
func (s *source) batch(ctx context.Context, f *frames, batch *lines.Batch, origin *lines.Origin, w *window) (err error) {
	defer close(w.read)
	spill := func() error {
		if batch.Full() {
			return s.Put(ctx, batch.Take(nil)...)
		}
		return nil
	}
	f.event = func(object []byte) error {
		batch.Event(origin, object)
		return spill()
	}
	f.other = func(text []byte, part bool) error {
		batch.Unparsed(origin, text, part)
		return spill()
	}
	defer func() { f.event, f.other = nil, nil }()
	if w.last, err = f.batch(); err != nil {
		return err
	}
	if err := s.Put(ctx, batch.Take(nil)...); err != nil {
		return err
	}
	w.written = s.Written()
	return nil
}

func acknowledge(ctx context.Context, conn *accept.Conn, windows <-chan *window) error {
	for w := range windows {
		if err := await(ctx, conn, w.read); err != nil || w.written == nil {
			return err
		}
		if err := await(ctx, conn, w.written); err != nil {
			return err
		}
		if err := send(conn, w.last); err != nil {
			return err
		}
	}
	return nil
}

// await waits for done, and keeps the Beat waiting meanwhile.
func await(ctx context.Context, conn *accept.Conn, done <-chan struct{}) error {
	tick := time.NewTicker(keepAlive)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			if err := send(conn, 0); err != nil {
				return err
			}
		}
	}
}

func send(conn *accept.Conn, sequence uint32) error {
	conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, err := conn.Write(ack(sequence))
	return err
}
