package peer_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// pipes is a network in memory. Its node sends what answer returns, in pieces with a pause of a second after each.
type pipes struct {
	answer func(wire.APIKey) wire.Message
	piece  int
}

func (n *pipes) Dial(context.Context, peer.Endpoint) (net.Conn, error) {
	here, there := net.Pipe()
	go func() {
		for head := make([]byte, wire.FrameHead); ; {
			if _, err := io.ReadFull(there, head); err != nil {
				return
			}
			size, _ := wire.FrameSize(head, 1<<20)
			frame := make([]byte, size)
			io.ReadFull(there, frame)
			h, _, _ := wire.ParseRequestHeader(frame)
			response := wire.MessageResponse(h.Key, h.Version, h.CorrelationID, n.answer(h.Key))
			for piece := range slices.Chunk(response.Parts[0].Bytes, n.piece) {
				if there.Write(piece); len(piece) == n.piece {
					time.Sleep(time.Second)
				}
			}
		}
	}()
	return here, nil
}

func (n *pipes) pool(t *testing.T, log io.Writer) *peer.Pool {
	p := peer.New(peer.Options{ClusterID: "ours", Network: n, Log: slog.New(slog.NewTextHandler(log, nil)),
		Locate: func(int32) (peer.Endpoint, bool) { return peer.Endpoint{Host: "127.0.0.1", Port: 1}, true }})
	t.Cleanup(p.Close)
	return p
}

func TestALargeFetchResponseArrivesOverASlowNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = wire.MaxFrameDefault + 1<<20
		network := &pipes{piece: 4 << 20, answer: func(key wire.APIKey) wire.Message {
			if key == wire.KeyApiVersions {
				return &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{{ApiKey: int16(wire.KeyFetch), MaxVersion: 12}}}
			}
			partitions := []wire.FetchResponsePartitions{{Records: make([]byte, size)}}
			return &wire.FetchResponse{Responses: []wire.FetchResponseResponses{{Partitions: partitions}}}
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		response, _, err := network.pool(t, io.Discard).Borrow(ctx, 2, peer.Fetching, wire.NewFetchRequest())
		if err != nil {
			t.Fatal(err)
		}
		if got := len(response.(*wire.FetchResponse).Responses[0].Partitions[0].Records); got != size {
			t.Errorf("%d of %d bytes came", got, size)
		}
	})
}

// The last byte comes at the instant of the deadline, so the caller finds the response arriving, whole or handed over.
func TestAFetchResponseThatEndsAtTheDeadlineIsTaken(t *testing.T) {
	for range 1000 {
		synctest.Test(t, func(t *testing.T) {
			answer := &wire.FetchResponse{Responses: make([]wire.FetchResponseResponses, 100)}
			network := &pipes{piece: 200, answer: func(key wire.APIKey) wire.Message {
				if key == wire.KeyApiVersions {
					return &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{{ApiKey: int16(wire.KeyFetch), MaxVersion: 12}}}
				}
				return answer // of two pieces
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, _, err := network.pool(t, io.Discard).Borrow(ctx, 2, peer.Fetching, wire.NewFetchRequest()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestANodeOfAnotherClusterIsLoggedOnceWithBothIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		code := kafka.RebootstrapRequired
		network := &pipes{piece: 1 << 20, answer: func(key wire.APIKey) wire.Message {
			if key == wire.KeyDescribeCluster {
				return &wire.DescribeClusterResponse{ClusterID: "theirs"}
			}
			return &wire.ApiVersionsResponse{ErrorCode: code}
		}}
		var log strings.Builder
		p := network.pool(t, &log)
		for range 60 {
			if _, err := p.Call(t.Context(), 2, peer.Requests, wire.NewApiVersionsRequest()); err == nil {
				t.Fatal("a node of another cluster was accepted")
			}
			time.Sleep(time.Second)
		}
		code = kafka.None
		if _, err := p.Call(t.Context(), 2, peer.Requests, wire.NewApiVersionsRequest()); err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(lines) != 2 || !strings.Contains(lines[0], "cluster theirs, and this node to the cluster ours") ||
			!strings.Contains(lines[1], "connected to another node again") {
			t.Errorf("the log has:\n%s", log.String())
		}
	})
}

func TestOnlyAFetchResponseMayExceedTheFrameLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &pipes{piece: wire.MaxFrame, answer: func(key wire.APIKey) wire.Message {
			if key == wire.KeyApiVersions {
				return &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{{ApiKey: int16(wire.KeyEnvelope)}}}
			}
			return &wire.EnvelopeResponse{ResponseData: make([]byte, wire.MaxFrameDefault)}
		}}
		_, err := network.pool(t, io.Discard).Call(t.Context(), 2, peer.Requests, wire.NewEnvelopeRequest())
		if kafka.CodeOf(err) != kafka.NetworkException {
			t.Errorf("got %v", err)
		}
	})
}
