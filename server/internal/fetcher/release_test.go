package fetcher

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// lender is a leader that counts the responses that are not released. It answers after 10 ms, even if the request was given up.
type lender struct {
	code       kafka.ErrorCode
	empty      bool
	high       int64
	made, lent atomic.Int64
}

func (l *lender) Fetch(_ context.Context, _ int32, _, _ int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	time.Sleep(10 * time.Millisecond)
	response, records := wire.NewFetchResponse(), []byte{1}
	response.ErrorCode = l.code
	for _, t := range request.Topics {
		answer := wire.FetchResponseResponses{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			answer.Partitions = append(answer.Partitions, wire.FetchResponsePartitions{PartitionIndex: p.Partition, Records: records, HighWatermark: l.high})
		}
		if !l.empty {
			response.Responses = append(response.Responses, answer)
		}
	}
	l.made.Add(1)
	l.lent.Add(1)
	return response, func() {
		clear(records)
		l.lent.Add(-1)
	}, nil
}

// disk is a directory that takes its time, and looks at the records last.
type disk struct {
	t     *testing.T
	takes time.Duration
}

func (d *disk) Store(answers []PartitionResponse) {
	time.Sleep(d.takes)
	if answers[0].Response.Records[0] == 0 {
		d.t.Error("the records were released before they were stored")
	}
}

func TestEveryResponseIsReleasedOnceAfterItsUse(t *testing.T) {
	for name, c := range map[string]struct {
		leader      *lender
		directories int
		slow        time.Duration
	}{
		"one directory":                 {new(lender), 1, time.Millisecond},
		"two directories":               {new(lender), 2, time.Millisecond},
		"one directory of two hangs":    {new(lender), 2, 4 * storeTimeout},
		"the responses are empty":       {&lender{empty: true}, 2, 0},
		"the leader refuses the caller": {&lender{code: kafka.ClusterAuthorizationFailed}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPool(c.leader, new(quota.Throttle))
				p.o.Directories = c.directories
				disks := []*disk{{t, c.slow}, {t, 0}}
				for i := range 20 { // some of them overtake a request
					p.Follow(new(Slot), Partition{Replica: new(stub), Directory: disks[i%c.directories], Key: kafka.TopicIDPartition{Partition: int32(i)}}, 1, 0)
					time.Sleep(103 * time.Millisecond)
				}
				p.Close()
				time.Sleep(time.Second)
				if made, lent := c.leader.made.Load(), c.leader.lent.Load(); made < 5 || lent != 0 {
					t.Errorf("of %d responses, %d are not released", made, lent)
				}
			})
		})
	}
}
