package link

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun/slownet"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// distantBrokers is a source that answers Metadata, with brokers 1 and 2 on the ports of these numbers.
type distantBrokers struct {
	slownet.Network
	fenced atomic.Bool // broker 1
}

func (d *distantBrokers) Dial(ctx context.Context, at peer.Endpoint) (net.Conn, error) {
	return d.Dialer(func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go d.serve(server)
		return client, nil
	})(ctx, "tcp", at.String())
}

func (d *distantBrokers) serve(c net.Conn) {
	for head := make([]byte, wire.FrameHead); ; {
		if _, err := io.ReadFull(c, head); err != nil {
			return
		}
		size, _ := wire.FrameSize(head, 1<<20)
		frame := make([]byte, size)
		io.ReadFull(c, frame)
		h, _, _ := wire.ParseRequestHeader(frame)
		c.Write(wire.MessageResponse(h.Key, h.Version, h.CorrelationID, d.answer(h.Key)).Parts[0].Bytes)
	}
}

func (d *distantBrokers) answer(key wire.APIKey) wire.Message {
	switch key {
	case wire.KeyApiVersions:
		return &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{
			{ApiKey: int16(wire.KeyMetadata), MaxVersion: 12}, {ApiKey: int16(wire.KeyListGroups), MaxVersion: 4}}}
	case wire.KeyListGroups:
		return &wire.ListGroupsResponse{Groups: make([]wire.ListGroupsResponseGroups, 50_000)}
	}
	brokers := []wire.MetadataResponseBrokers{{NodeID: 1, Host: "127.0.0.1", Port: 1}, {NodeID: 2, Host: "127.0.0.1", Port: 2}}
	if d.fenced.Load() {
		brokers = brokers[1:]
	}
	return &wire.MetadataResponse{Brokers: brokers}
}

func (d *distantBrokers) open(t *testing.T) *source {
	s, err := newSource(&Options{Network: d, Keys: config.NewTable(Keys()...), Log: slog.New(slog.DiscardHandler)}, "l",
		map[string]string{kafka.LinkServers: "127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.pool.Close)
	if _, _, err := s.metadata(t.Context(), viewLane, nil); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestALinkLeavesASilentBrokerOnceItIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(distantBrokers)
		s, begun := d.open(t), time.Now()
		d.Silence("127.0.0.1:1")
		time.AfterFunc(5*time.Second, func() { d.fenced.Store(true) })
		_, err := call[*wire.ListGroupsResponse](t.Context(), s, 1, viewLane, wire.NewListGroupsRequest())
		_, answering, _ := s.metadata(t.Context(), viewLane, nil)
		if took := time.Since(begun); err == nil || answering != 2 || took < 5*time.Second || took > 7*time.Second {
			t.Errorf("after %s, the request has ended with %v, and node %d has answered", took, err, answering)
		}
	})
}

func TestALinkLeavesASilentBootstrapServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(distantBrokers)
		s, begun := d.open(t), time.Now()
		d.Silence("127.0.0.1:1")
		d.fenced.Store(true)
		if _, _, err := s.metadata(t.Context(), viewLane, nil); err != nil || time.Since(begun) > 3*time.Second {
			t.Errorf("after %s: %v", time.Since(begun), err)
		}
	})
}

func TestALinkAwaitsAResponseThatIsArriving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &distantBrokers{Network: slownet.Network{BytesPerSecond: 4000}}
		s, begun := d.open(t), time.Now()
		_, err := call[*wire.ListGroupsResponse](t.Context(), s, 1, viewLane, wire.NewListGroupsRequest())
		if err != nil || time.Since(begun) < 2*requestTimeout {
			t.Errorf("after %s: %v", time.Since(begun), err)
		}
	})
}
