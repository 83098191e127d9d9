package replicas

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/verifyproto"
	"github.com/millrace-io/millrace/kafka"
)

const (
	// leaderPatience is how long a partition waits for a leader that answers. leaderLook is the pause between two tries.
	leaderPatience = 10 * time.Second
	leaderLook     = 250 * time.Millisecond
)

// Verification compares the replicas of partitions. Each leader works on one partition at a time.
type Verification struct {
	Client *kgo.Client
	Ask    verifyproto.CompareAsk
	// Progress hears how many bytes a leader has read of a partition so far, and Done each result. Their calls do not overlap.
	Progress func(p Partition, read int64)
	Done     func(p Partition, result *verifyproto.Result)
}

// Run returns an error if the caller may not verify, or if ctx ends. Any other failure is in the LeftOut of a result.
func (v *Verification) Run(ctx context.Context, partitions []Partition) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	byLeader := map[int32][]Partition{}
	for _, p := range partitions {
		byLeader[p.Leader] = append(byLeader[p.Leader], p)
	}
	var leaders sync.WaitGroup
	var reporting sync.Mutex
	for _, led := range byLeader {
		leaders.Go(func() {
			patience := leaderPatience
			for _, p := range led {
				result, err := v.compare(ctx, p, patience, func(read int64) {
					reporting.Lock()
					defer reporting.Unlock()
					v.Progress(p, read)
				})
				if ctx.Err() != nil || kafka.CodeOf(err) == kafka.ClusterAuthorizationFailed {
					cancel(err)
					return
				}
				if patience = leaderPatience; err != nil {
					patience = 0 // the other partitions of this leader have had that time too
					result = leftOut(p.Topic, p.Index, err.Error())
				}
				reporting.Lock()
				v.Done(p, result)
				reporting.Unlock()
			}
		})
	}
	leaders.Wait()
	return context.Cause(ctx)
}

// leftOut is the result of a partition that was not compared.
func leftOut(topic string, partition int32, why string) *verifyproto.Result {
	result := &verifyproto.Result{Topic: topic, Partition: partition, Nodes: []int32{}}
	result.LeftOut = []verifyproto.Omission{{Node: kafka.NoNode, Text: why}}
	result.Judge()
	return result
}

// compare follows the leadership. It tries twice at least.
func (v *Verification) compare(ctx context.Context, p Partition, patience time.Duration, progress func(int64)) (*verifyproto.Result, error) {
	var limit time.Time
	for {
		result, err := v.askLeader(ctx, p, progress)
		final := errors.Is(err, verifyproto.ErrUnsupported) || kafka.CodeOf(err) == kafka.ClusterAuthorizationFailed
		switch {
		case err == nil || final || ctx.Err() != nil:
			return result, err
		case limit.IsZero():
			limit = time.Now().Add(patience)
		case !time.Now().Before(limit):
			return nil, err
		default:
			if err := sleep(ctx, leaderLook); err != nil {
				return nil, err
			}
		}
		leader, err := leaderOf(ctx, v.Client, p)
		if errors.Is(err, errDeleted) {
			return nil, err
		}
		if err == nil {
			p.Leader = leader
		}
	}
}

func (v *Verification) askLeader(ctx context.Context, p Partition, progress func(int64)) (*verifyproto.Result, error) {
	if p.Leader < 0 {
		return nil, errors.New("it has no leader")
	}
	ask := p.ask()
	ask.Compare = &v.Ask
	answer, err := verifyproto.Await(ctx, ask, sender(v.Client, p.Leader), progress)
	if err == nil && answer.Result == nil {
		err = verifyproto.ErrUnsupported
	}
	if err != nil && kafka.CodeOf(err) != kafka.ClusterAuthorizationFailed {
		err = fmt.Errorf("its leader, node %d, cannot compare: %w", p.Leader, err)
	}
	return answer.Result, err
}
