package replicas

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	// leaderTimeout is how long a partition waits for a leader that answers. leaderPollInterval is the pause between two tries.
	leaderTimeout      = 10 * time.Second
	leaderPollInterval = 250 * time.Millisecond

	// smallPerLeader is how many small partitions a leader compares at once. smallInAll bounds their sum, because a broker may follow all
	// leaders, and accepts 256 jobs.
	smallPerLeader, smallInAll = 16, 128
	smallBytes                 = 4 << 20
)

// Verification compares the replicas of partitions. Each leader works on several small partitions at once, for which the
// round trip takes longer than the comparison, and then on one large partition at a time.
type Verification struct {
	Client  *kgo.Client
	Request verifyproto.CompareRequest
	// Size returns the bytes of a partition, if they are known. It may be nil.
	Size func(p Partition) (bytes int64, known bool)
	// Progress is called with the bytes that a leader has read of a partition so far, and Done with each result. Their calls do not overlap.
	Progress func(p Partition, read int64)
	Done     func(p Partition, result *verifyproto.Result)
}

// Run returns an error if the caller may not verify, or if ctx ends. Any other failure is in the LeftOut of a result.
func (v *Verification) Run(ctx context.Context, partitions []Partition) error {
	var small, large []Partition
	for _, p := range partitions {
		if v.isSmall(p) {
			small = append(small, p)
		} else {
			large = append(large, p)
		}
	}
	if err := v.run(ctx, small, smallPerLeader); err != nil {
		return err
	}
	return v.run(ctx, large, 1)
}

// isSmall reports whether a broker reads smallPerLeader such partitions in about a second.
func (v *Verification) isSmall(p Partition) bool {
	if v.Size == nil || v.Request.ReadTier { // the size is only that of the local log
		return false
	}
	size, known := v.Size(p)
	return known && size <= smallBytes && (v.Request.Rate == 0 || size*smallPerLeader <= v.Request.Rate)
}

func (v *Verification) run(ctx context.Context, partitions []Partition, perLeader int) error {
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
			var failing atomic.Bool
			parallel.Do(len(led), min(perLeader, max(1, smallInAll/len(byLeader))), func(i int) {
				p, timeout := led[i], leaderTimeout
				if failing.Load() {
					timeout = 0 // another partition of this leader has waited for it
				}
				result, err := v.compare(ctx, p, timeout, func(read int64) {
					reporting.Lock()
					defer reporting.Unlock()
					v.Progress(p, read)
				})
				if ctx.Err() != nil || kafka.CodeOf(err) == kafka.ClusterAuthorizationFailed {
					cancel(err)
					return
				}
				failing.Store(err != nil)
				if err != nil {
					result = leftOut(p.Topic, p.Index, err.Error())
				}
				reporting.Lock()
				v.Done(p, result)
				reporting.Unlock()
			})
		})
	}
	leaders.Wait()
	return context.Cause(ctx)
}

// leftOut is the result of a partition that was not compared.
func leftOut(topic string, partition int32, why string) *verifyproto.Result {
	result := &verifyproto.Result{Topic: topic, Partition: partition, Nodes: []int32{}}
	result.LeftOut = []verifyproto.Omission{{Node: kafka.NoNode, Text: why}}
	result.SetOutcome()
	return result
}

// compare follows the leadership. It tries twice at least.
func (v *Verification) compare(ctx context.Context, p Partition, timeout time.Duration, progress func(int64)) (*verifyproto.Result, error) {
	var limit time.Time
	for {
		result, err := v.queryLeader(ctx, p, progress)
		final := errors.Is(err, verifyproto.ErrUnsupported) || kafka.CodeOf(err) == kafka.ClusterAuthorizationFailed
		switch {
		case err == nil || final || ctx.Err() != nil:
			return result, err
		case limit.IsZero():
			limit = time.Now().Add(timeout)
		case !time.Now().Before(limit):
			return nil, err
		default:
			if err := sleep(ctx, leaderPollInterval); err != nil {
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

func (v *Verification) queryLeader(ctx context.Context, p Partition, progress func(int64)) (*verifyproto.Result, error) {
	if p.Leader < 0 {
		return nil, errors.New("it has no leader")
	}
	query := p.newQuery()
	query.Compare = &v.Request
	response, err := verifyproto.Await(ctx, query, sender(v.Client, p.Leader), progress)
	if err == nil && response.Result == nil {
		err = verifyproto.ErrUnsupported
	}
	if err != nil && kafka.CodeOf(err) != kafka.ClusterAuthorizationFailed {
		err = fmt.Errorf("its leader, node %d, cannot compare: %w", p.Leader, err)
	}
	return response.Result, err
}
