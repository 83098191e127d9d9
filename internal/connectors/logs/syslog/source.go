package syslog

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// At most maxLong messages of more than shortBytes are parsed at a time.
const shortBytes, maxLong = 1024, 8

// source receives messages in its own goroutines and returns them from Poll.
type source struct {
	*connect.SourceContext
	*accept.Queue
	io.Closer
	topic   string
	zone    *time.Location
	largest int
	reverse bool
	joining *lines.Joining // nil: each line is a message

	long  chan struct{} // has a token for each long message that is parsed and not yet queued
	names names
}

// Held gives the worker the messages that are left when it stops the task. Their senders do not send them again.
func (s *source) Held() []connect.SourceRecord { return s.TakeAll() }

func open(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	location, err := locationOf(zone.Get(c))
	if err != nil {
		return nil, err
	}
	s := &source{SourceContext: t, topic: topic.Get(c), zone: location, largest: largest.Get(c), reverse: reverse.Get(c),
		Queue: newQueue(waiting.Get(c), batchSize.Get(c)), long: make(chan struct{}, maxLong)}
	if s.joining, err = lines.JoiningOf(c); err != nil {
		return nil, err
	}
	if s.joining != nil {
		s.joining.MaxBytes = min(s.joining.MaxBytes, s.largest)
	}
	endpoint, err := endpointOf(c)
	if err != nil {
		return nil, err
	}
	if listener.Get(c) == udp {
		p := newParser(s.zone)
		s.Closer, err = endpoint.Datagrams(ctx, t, func(raw []byte, from netip.Addr) bool { return s.Offer(s.record(p, raw, from.String(), false)) })
	} else {
		s.Closer, err = endpoint.Streams(ctx, t, s.stream)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// queueBytes bounds the text of the messages that wait, unless syslog.queue.size allows more than that at 1 KiB each.
const queueBytes = 16 << 20

// entryBytes is the weight of an element or a parameter of structured data, in addition to its text.
const entryBytes = 48

// newQueue returns a queue for so many messages. One that is longer than its share of queueBytes counts as several.
func newQueue(messages, batch int) *accept.Queue {
	share := max(queueBytes/messages, 1024)
	return accept.NewQueue(messages, batch, func(r *connect.SourceRecord) int {
		raw, _ := r.Value.Field("rawMessage")
		data, _ := r.Value.Field("structuredData")
		size := len(raw.Str())
		for _, element := range data.Entries() {
			size += entryBytes * (1 + len(element.Value.Entries()))
		}
		return 1 + size/share
	})
}

func endpointOf(c connect.Config) (e accept.Endpoint, err error) {
	e = accept.Endpoint{Address: net.JoinHostPort(host.Get(c), strconv.Itoa(port.Get(c))), Idle: time.Hour}
	if listener.Get(c) != tcpSSL {
		return e, nil
	}
	files := accept.Certificates{Prefix: "syslog.", Chain: certificate.Get(c), Key: key.Get(c), Password: string(keyPassword.Get(c))}
	if file := authorities.Get(c); file != "" {
		files.Authorities = []string{file}
	}
	e.TLS, err = files.Load()
	return e, err
}

func (s *source) stream(ctx context.Context, conn *accept.Conn) error {
	p, in := newParser(s.zone), frames{in: bufio.NewReaderSize(conn, 16<<10), largest: s.largest}
	from, _ := conn.Sender()
	put := func(raw []byte, truncated bool) { s.put(ctx, p, raw, from, truncated) }
	joiner := lines.Joiner{Joining: s.joining, Emit: func(j lines.Joined) { put(j.Text, false) }}
	if s.joining != nil {
		conn.OnPause(s.joining.Timeout, joiner.Flush)
	}
	conn.Measure(func(trim bool) int { return cap(in.raw) + lines.Copies*len(in.raw) + joiner.Memory(trim) })
	defer joiner.Flush()
	for {
		raw, truncated, err := in.read()
		switch {
		case len(raw) == 0, err != nil && ctx.Err() != nil: // the end of the task may have cut the last message
		case s.joining != nil && !truncated:
			joiner.Add(bytes.TrimRight(raw, "\r\n\x00"), len(raw))
		default:
			joiner.Flush()
			put(raw, truncated)
		}
		if err != nil {
			return err
		}
	}
}

// put waits for the queue, or until the task ends. A record can be twenty times its text, so only a few long messages wait as records.
func (s *source) put(ctx context.Context, p *parser, raw []byte, from string, truncated bool) {
	if len(raw) > shortBytes {
		s.long <- struct{}{}
		defer func() { <-s.long }()
	}
	if ctx.Err() == nil || !s.Full() {
		_ = s.Put(ctx, s.record(p, raw, from, truncated))
	}
}

func (s *source) record(p *parser, raw []byte, from string, truncated bool) connect.SourceRecord {
	truncated = truncated || len(raw) > s.largest
	raw = bytes.TrimRight(raw[:min(len(raw), s.largest)], "\r\n\x00")
	now := time.Now()
	r := connect.Record{Topic: s.topic, Value: p.parse(raw, s.sender(from), now), Time: now}
	if truncated {
		r.Headers = []connect.Header{{Key: "syslog.cut", Value: connect.Bool(true)}}
	}
	return connect.SourceRecord{Record: r}
}

// sender returns the address, and the name that DNS has for it when that is asked for.
func (s *source) sender(address string) string {
	if !s.reverse {
		return address
	}
	name, resolve := s.names.get(address)
	if resolve {
		s.Go("look up a sender", func(ctx context.Context) error {
			found, _ := net.DefaultResolver.LookupAddr(ctx, address) // the address stays if it fails
			s.names.store(address, found)
			return nil
		})
	}
	return name
}
