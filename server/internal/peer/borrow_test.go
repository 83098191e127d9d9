package peer_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// loans is a Lender of one buffer, and a pool that borrows it.
type loans struct {
	*peer.Pool
	memory         []byte
	lent, released chan struct{}
}

func newLoans(t *testing.T, to *other, size int) *loans {
	l := &loans{memory: make([]byte, size), lent: make(chan struct{}, 1), released: make(chan struct{}, 1)}
	l.Pool = peer.New(peer.Options{Locate: func(int32) (peer.Endpoint, bool) { return to.endpoint(), true }, Lend: func(size int) ([]byte, func()) {
		if size > len(l.memory) {
			return nil, nil
		}
		l.lent <- struct{}{}
		return l.memory[:size], func() { l.released <- struct{}{} }
	}})
	t.Cleanup(l.Close)
	return l
}

// large is a response with records.
var large = &wire.FetchSnapshotResponse{Topics: []wire.FetchSnapshotResponseTopics{{
	Partitions: []wire.FetchSnapshotResponsePartitions{{UnalignedRecords: bytes.Repeat([]byte{7}, 10_000)}},
}}}

func recordsOf(m wire.Message) []byte {
	return m.(*wire.FetchSnapshotResponse).Topics[0].Partitions[0].UnalignedRecords
}

func TestAResponseLiesInLentMemory(t *testing.T) {
	o := newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message { return large })
	for size, lends := range map[int]bool{1 << 20: true, 0: false} {
		l := newLoans(t, o, size)
		m, release, err := l.Borrow(t.Context(), 2, peer.Requests, &wire.FetchSnapshotRequest{})
		if err != nil || !bytes.Equal(recordsOf(m), recordsOf(large)) || len(l.released) > 0 {
			t.Fatalf("a lender of %d bytes: error %v, %d releases", size, err, len(l.released))
		}
		release()
		clear(l.memory)
		if wiped := recordsOf(m)[0] == 0; wiped != lends || lends != (len(l.released) == 1) {
			t.Errorf("a lender of %d bytes: the response lay in them: %v; %d releases", size, wiped, len(l.released))
		}
	}
}

func TestALateResponseIsReleased(t *testing.T) {
	ctx, giveUp := context.WithCancel(t.Context())
	gone := make(chan struct{})
	l := newLoans(t, newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message {
		giveUp()
		<-gone
		return large
	}), 1<<20)
	if _, _, err := l.Borrow(ctx, 2, peer.Requests, &wire.FetchSnapshotRequest{}); err == nil {
		t.Error("the call that was given up has a response")
	}
	close(gone)
	<-l.released
}

func TestABrokenResponseIsReleased(t *testing.T) {
	for name, sent := range map[string]int{"it is cut": 100, "it is garbage": 10_000} {
		var o *other
		o = newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message {
			o.mu.Lock()
			defer o.mu.Unlock()
			c := o.conns[0].(*net.TCPConn)
			c.Write(append(binary.BigEndian.AppendUint32(nil, 10_000), make([]byte, sent)...))
			c.CloseWrite()
			return nil
		})
		l := newLoans(t, o, 1<<20)
		if _, _, err := l.Borrow(t.Context(), 2, peer.Requests, &wire.FetchSnapshotRequest{}); err == nil || len(l.lent) != 1 || len(l.released) != 1 {
			t.Errorf("%s: error %v, %d loans, %d releases", name, err, len(l.lent), len(l.released))
		}
	}
}
