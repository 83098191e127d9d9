package canary_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/canary"
	"github.com/millrace-io/millrace/internal/admin/canary/check"
)

// tamperingConn changes requests on their way, so that the broker stores something else than it acknowledges.
type tamperingConn struct {
	net.Conn
	active *atomic.Bool
	tamper func(kmsg.Request)
}

// Write relies on franz-go writing each request in one call.
func (c tamperingConn) Write(frame []byte) (int, error) {
	if !c.active.Load() {
		return c.Conn.Write(frame)
	}
	request := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame[4:])))
	request.SetVersion(int16(binary.BigEndian.Uint16(frame[6:])))
	header := 14 + int(binary.BigEndian.Uint16(frame[12:]))
	if request.IsFlexible() {
		header++
	}
	if err := request.ReadFrom(slices.Clone(frame[header:])); err != nil {
		return 0, err
	}
	c.tamper(request)
	changed := request.AppendTo(slices.Clone(frame[:header]))
	binary.BigEndian.PutUint32(changed, uint32(len(changed)-4))
	_, err := c.Conn.Write(changed)
	return len(frame), err
}

// inBatches passes the keys and values of each batch's first two records to change.
func inBatches(change func(first, second []byte)) func(kmsg.Request) {
	const crcAt, attributesAt, recordsAt = 17, 21, 61
	return func(request kmsg.Request) {
		produce, is := request.(*kmsg.ProduceRequest)
		if !is {
			return
		}
		for _, p := range produce.Topics[0].Partitions {
			var records []kmsg.Record
			for rest := p.Records[recordsAt:]; len(rest) > 0; {
				length, n := binary.Varint(rest)
				var r kmsg.Record
				r.ReadFrom(rest)
				records, rest = append(records, r), rest[n+int(length):]
			}
			if len(records) > 1 {
				change(records[0].Key, records[1].Key)
				change(records[0].Value, records[1].Value)
				binary.BigEndian.PutUint32(p.Records[crcAt:], crc32.Checksum(p.Records[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
			}
		}
	}
}

func endingWith(commit bool) func(kmsg.Request) {
	return func(request kmsg.Request) {
		if end, is := request.(*kmsg.EndTxnRequest); is {
			end.Commit = commit
		}
	}
}

func TestPlantedFaultsAreFound(t *testing.T) {
	for kind, tamper := range map[check.Kind]func(kmsg.Request){
		check.Lost:        endingWith(false),
		check.Uncommitted: endingWith(true),
		check.Duplicated:  inBatches(func(first, second []byte) { copy(second, first) }),
		check.Corrupt:     inBatches(func(first, _ []byte) { first[0]++ }),
		check.Reordered: inBatches(func(first, second []byte) {
			for i := range first {
				first[i], second[i] = second[i], first[i]
			}
		}),
		check.GroupOffset: func(request kmsg.Request) {
			if commit, is := request.(*kmsg.OffsetCommitRequest); is {
				commit.Topics[0].Partitions[0].Offset += 1000
			}
		},
	} {
		t.Run(string(kind), func(t *testing.T) {
			requireFound(t, kind, func(conn net.Conn, active *atomic.Bool) net.Conn { return tamperingConn{conn, active, tamper} })
		})
	}
}

// corruptingConn changes a byte after the end of a key in responses, and leaves the batch's checksum as it is.
type corruptingConn struct {
	net.Conn
	active *atomic.Bool
}

func (c corruptingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	sizes := binary.AppendVarint(binary.BigEndian.AppendUint32(nil, testRecordSize), testRecordSize)
	if _, value, _ := bytes.Cut(b[:n], sizes); len(value) > 0 && c.active.Load() {
		value[0]++
	}
	return n, err
}

func TestAWrongChecksumIsWrongData(t *testing.T) {
	requireFound(t, check.Corrupt, func(conn net.Conn, active *atomic.Bool) net.Conn {
		return corruptingConn{conn, active}
	})
}

// requireFound runs a test through connections that have a fault for two seconds.
func requireFound(t *testing.T, kind check.Kind, wrap func(net.Conn, *atomic.Bool) net.Conn) {
	withCluster(t, func(t *testing.T, f *fixture) {
		var active atomic.Bool
		f.config.Options = append(f.config.Options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := f.Dialer()(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return wrap(conn, &active), nil
		}))
		r := f.run(canary.WrongData, func() {
			active.Store(true)
			time.Sleep(2 * time.Second)
			active.Store(false)
		})
		if r.Violations[kind] == 0 || r.Reason != "" {
			t.Errorf("the result is %+v", r)
		}
	})
}
