// Package serve offers one restore point of a backup as a read-only Kafka with one broker.
//
// A link gets the batches as they are stored. Other clients get what they would read after a restore: a transaction that is open at
// the point counts as aborted. Groups have offsets, but take no members and no commits.
package serve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	nodeID          = 0
	requestBytesMax = 16 << 20
	connectionsMax  = 1024
	// firstRequestWithin bounds the handshake of TLS, and idleMax the time between later requests.
	firstRequestWithin, idleMax = 30 * time.Second, 10 * time.Minute
)

// Server answers requests about a view until Close.
type Server struct {
	view   *View
	broker wire.MetadataResponseBrokers
	byName map[string]*topic
	byID   map[kafka.TopicID]*topic
	groups map[string][]format.Offset // without share groups
	packs  *cache

	ctx      context.Context
	stop     context.CancelFunc
	running  sync.WaitGroup
	fetching chan struct{} // a token for each answer that is being put together
	failed   func(error)
}

type topic struct {
	*Topic
	logs []partition
}

type partition struct {
	format.Cut
	epoch int32 // no batch has a higher one

	mu       sync.Mutex
	outcomes map[int64]outcome // by producer: the transaction that a reader has met last
}

// log returns a partition, or nil. t may be nil.
func (t *topic) log(number int32) *partition {
	if t == nil || number < 0 || int(number) >= len(t.logs) {
		return nil
	}
	return &t.logs[number]
}

// Start serves a view on a listener, which Close closes. Clients reach it at the advertised HOST:PORT. failed gets each error of
// the store, from any goroutine; the client then gets an error that it retries.
func Start(v *View, l net.Listener, advertised string, failed func(error)) (*Server, error) {
	host, text, _ := net.SplitHostPort(advertised)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || host == "" {
		l.Close()
		return nil, fmt.Errorf("the advertised address %q is not HOST:PORT", advertised)
	}
	s := &Server{view: v, broker: wire.MetadataResponseBrokers{NodeID: nodeID, Host: host, Port: int32(port)}, failed: failed,
		byName: map[string]*topic{}, byID: map[kafka.TopicID]*topic{}, groups: map[string][]format.Offset{},
		fetching: make(chan struct{}, fetchesAtOnce)}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.packs = newCache(s.ctx, v)
	for i := range v.Topics {
		s.add(&v.Topics[i])
	}
	for _, g := range v.Groups {
		if !g.Share {
			s.groups[g.Name] = g.Offsets
		}
	}
	s.running.Go(func() {
		<-s.ctx.Done()
		l.Close()
	})
	s.running.Go(func() { s.accept(l) })
	return s, nil
}

func (s *Server) add(shown *Topic) {
	t := &topic{shown, make([]partition, len(shown.Partitions))}
	for i, p := range shown.Partitions {
		t.logs[i].Cut, t.logs[i].epoch = p.Cut, max(p.LeaderEpoch, 0)
		for _, c := range p.Copies { // a partial point may have records of a leader that came after its metadata
			t.logs[i].epoch = max(t.logs[i].epoch, c.Epoch)
		}
	}
	s.byName[t.Name], s.byID[t.ID] = t, t
}

// Close ends all connections and reads.
func (s *Server) Close() {
	s.stop()
	s.running.Wait()
	s.packs.reading.Wait()
}

func (s *Server) accept(l net.Listener) {
	var open atomic.Int32
	for s.ctx.Err() == nil {
		c, err := l.Accept()
		if err != nil { // closed, or out of descriptors
			_ = retry.Sleep(s.ctx, 100*time.Millisecond)
			continue
		}
		s.running.Go(func() {
			defer open.Add(-1)
			defer c.Close()
			defer context.AfterFunc(s.ctx, func() { c.Close() })()
			if open.Add(1) <= connectionsMax {
				s.converse(c)
			}
		})
	}
}

// converse answers requests in order. As Kafka does, it hangs up after one that it does not understand.
func (s *Server) converse(c net.Conn) {
	var head [wire.FrameHead]byte
	var frame bytes.Buffer // grows with the bytes that arrive, whatever the head claims
	for c.SetDeadline(time.Now().Add(firstRequestWithin)); ; frame.Reset() {
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return
		}
		c.SetDeadline(time.Now().Add(idleMax))
		size, err := wire.FrameSize(head[:], requestBytesMax)
		if err == nil {
			_, err = io.CopyN(&frame, c, int64(size))
		}
		if err != nil || s.respond(c, frame.Bytes()) != nil {
			return
		}
	}
}

func (s *Server) respond(w io.Writer, frame []byte) error {
	h, body, err := wire.ParseRequestHeader(frame)
	if newer, is := errors.AsType[*wire.UnsupportedError](err); is && newer.Header.Key == wire.KeyApiVersions {
		_, err = w.Write(wire.UnsupportedAPIVersions(newer.Header.CorrelationID).Parts[0].Bytes)
		return err
	}
	if err != nil {
		return err
	}
	if !offers(h.Key, h.Version) {
		return kafka.UnsupportedVersion
	}
	request := wire.NewRequest(h.Key)
	if err := wire.DecodeRequest(request, h.Version, body); err != nil {
		return err
	}
	if fetch, is := request.(*wire.FetchRequest); is {
		return sendFetched(w, h, fetch, s.fetch(fetch, linkproto.IsLink(h.ClientID)))
	}
	_, err = w.Write(wire.MessageResponse(h.Key, h.Version, h.CorrelationID, s.handle(request)).Parts[0].Bytes)
	return err
}

// storageError reports an error of the store, and returns the code for the client.
func (s *Server) storageError(err error) kafka.ErrorCode {
	if s.ctx.Err() == nil {
		s.failed(err)
	}
	return kafka.KafkaStorageError
}
