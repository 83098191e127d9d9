package wire_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The encoder of answers with ranges writes what the generated one does.
func TestShareFetchEncoder(t *testing.T) {
	for seed := range uint64(200) {
		dice := rand.New(rand.NewPCG(seed, 3))
		message := func() *string {
			if dice.IntN(2) == 0 {
				return nil
			}
			s := strings.Repeat("m", dice.IntN(200))
			return &s
		}
		want := wire.NewShareFetchResponse()
		want.ErrorCode, want.ErrorMessage, want.AcquisitionLockTimeoutMs = kafka.ErrorCode(dice.IntN(3)), message(), int32(dice.IntN(60000))
		for range dice.IntN(4) {
			topic := wire.ShareFetchResponseResponses{TopicID: kafka.NewUUID()}
			for p := range dice.IntN(4) {
				part := wire.ShareFetchResponsePartitions{PartitionIndex: int32(p), ErrorCode: kafka.ErrorCode(dice.IntN(9)), ErrorMessage: message(), AcknowledgeErrorCode: kafka.ErrorCode(dice.IntN(9)), AcknowledgeErrorMessage: message(), Records: []byte{}}
				part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = int32(dice.IntN(5)), int32(dice.IntN(5))
				part.Records = append(part.Records, bytes.Repeat([]byte{byte(p)}, dice.IntN(3)*200)...)
				for a := range dice.IntN(3) {
					part.AcquiredRecords = append(part.AcquiredRecords, wire.ShareFetchResponseAcquiredRecords{FirstOffset: int64(a * 10), LastOffset: int64(a*10 + 9), DeliveryCount: 1})
				}
				topic.Partitions = append(topic.Partitions, part)
			}
			want.Responses = append(want.Responses, topic)
		}
		for i := range dice.IntN(3) {
			want.NodeEndpoints = append(want.NodeEndpoints, wire.ShareFetchResponseNodeEndpoints{NodeID: int32(i), Host: "a-host", Port: 9092, Rack: message()})
		}
		var e wire.ShareFetchEncoder
		e.Begin(7, want.ErrorCode, want.ErrorMessage, want.AcquisitionLockTimeoutMs, len(want.Responses))
		for _, topic := range want.Responses {
			e.Topic(topic.TopicID, len(topic.Partitions))
			for _, p := range topic.Partitions {
				result := wire.ShareFetchResult{Partition: p.PartitionIndex, Err: p.ErrorCode, Message: p.ErrorMessage, AcknowledgeErr: p.AcknowledgeErrorCode, AcknowledgeMsg: p.AcknowledgeErrorMessage, Leader: p.CurrentLeader, Acquired: p.AcquiredRecords}
				if len(p.Records) > 0 {
					result.Records = wire.BytesRange(p.Records)
				}
				e.Partition(&result)
			}
		}
		response := e.End(want.NodeEndpoints)
		got, err := response.AppendTo(nil)
		if err != nil {
			t.Fatal(err)
		}
		for version := int16(1); version <= 2; version++ {
			generated := wire.MessageResponse(wire.KeyShareFetch, version, 7, want)
			if all, _ := generated.AppendTo(nil); !bytes.Equal(got, all) {
				t.Fatalf("seed %d, version %d:\n%x, want\n%x", seed, version, got, all)
			}
		}
	}
}

// file is a range in a file, as far as it says.
type file struct {
	wire.BytesRange
	released *int
}

func (file) File() (uintptr, int64, bool) { return 3, 1000, true }
func (f file) Release()                   { *f.released++ }

func TestSection(t *testing.T) {
	released := 0
	s := wire.Section(file{wire.BytesRange("0123456789"), &released}, 2, 5)
	read := func(n int, at int64) string {
		b := make([]byte, n)
		got, err := s.ReadAt(b, at)
		return fmt.Sprintf("%s %v", b[:got], err)
	}
	for _, test := range []struct{ got, want string }{
		{read(5, 0), "23456 <nil>"}, {read(2, 1), "34 <nil>"}, {read(9, 3), "56 " + io.EOF.Error()}, {read(1, 6), " " + io.ErrUnexpectedEOF.Error()}, {read(1, -1), " " + io.ErrUnexpectedEOF.Error()},
	} {
		if test.got != test.want {
			t.Errorf("%q, want %q", test.got, test.want)
		}
	}
	if fd, at, ok := s.File(); fd != 3 || at != 1002 || !ok || s.Len() != 5 || s.Intact() != nil {
		t.Error(fd, at, ok, s.Len())
	}
	if s.Release(); released != 1 {
		t.Error("not released")
	}
}
