package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Step is one partition of a plan, with the replicas that it has and those that it is to have.
type Step struct {
	kafka.TopicPartition
	From, To []int32
}

func (s Step) adding() []int32 {
	return slices.DeleteFunc(slices.Clone(s.To), func(id int32) bool { return slices.Contains(s.From, id) })
}

// Plan is a list of reassignments.
type Plan []Step

// Wanted returns the replicas after the plan.
func (p Plan) Wanted() Replicas {
	wanted := make(Replicas, len(p))
	for _, s := range p {
		wanted[s.TopicPartition] = s.To
	}
	return wanted
}

// Brokers returns the brokers that have a replica before or after the plan, sorted.
func (p Plan) Brokers() (ids []int32) {
	for _, s := range p {
		ids = append(append(ids, s.From...), s.To...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// The limits of the reassignments that Run has in progress at once.
const (
	arrivingAtOnce   = 10 // replicas, for each broker
	partitionsAtOnce = 1000
)

// Run reassigns a few partitions at a time, and elects their new first replicas. A rate of 0 sets no throttle. It skips and counts the
// partitions that were reassigned or deleted since the plan was made.
func (p Plan) Run(ctx context.Context, client *kgo.Client, rate int64, progress func(done int)) (skipped int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	if moving, err := Reassignments(ctx, client, nil); err != nil {
		return 0, err
	} else if len(moving) > 0 {
		return 0, errors.New("other reassignments are under way; wait for their end, or cancel them with kafka-reassign-partitions")
	}
	if rate > 0 {
		defer func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
			defer cancel()
			unthrottle := func(p Plan, up []int32) error { return Unthrottle(ctx, client, up, p.Wanted().topics()) }
			if failed := p.forExisting(ctx, client, unthrottle); failed != nil {
				err = errors.Join(err, fmt.Errorf("the throttles are still set: %w", failed))
			}
		}()
		if err := p.forExisting(ctx, client, func(p Plan, up []int32) error {
			return Throttle(ctx, client, p, slices.DeleteFunc(p.Brokers(), func(id int32) bool { return !slices.Contains(up, id) }), rate)
		}); err != nil {
			return 0, err
		}
	}
	for w := (waves{client: client, waiting: slices.Clone(p)}); ; {
		if err := w.step(ctx); err != nil || len(w.waiting)+len(w.begun) == 0 {
			return w.skipped, err
		}
		progress(len(p) - len(w.waiting) - len(w.begun))
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil {
			return w.skipped, err
		}
	}
}

// forExisting calls do with the plan and the brokers that are up. If that fails and topics of the plan have been deleted, it calls do
// again without them.
func (p Plan) forExisting(ctx context.Context, client *kgo.Client, do func(p Plan, up []int32) error) error {
	for {
		up, err := listBrokers(ctx, client)
		if err != nil {
			return err
		}
		failed := do(p, up)
		if failed == nil {
			return nil
		}
		_, now, err := Current(ctx, client, p.Wanted().topics()...)
		left := slices.DeleteFunc(slices.Clone(p), func(s Step) bool { return now[s.TopicPartition] == nil })
		if err != nil || len(left) == len(p) {
			return failed
		}
		p = left
	}
}

// waves is a plan that runs.
type waves struct {
	client         *kgo.Client
	waiting, begun Plan
	skipped        int
}

// step finishes the partitions that have arrived, and begins as many as their brokers have slots for.
func (w *waves) step(ctx context.Context) error {
	moving, err := Reassignments(ctx, w.client, nil)
	if err != nil {
		return err
	}
	var done []kafka.TopicPartition
	w.begun = slices.DeleteFunc(w.begun, func(s Step) bool {
		_, is := moving[s.TopicPartition]
		if !is {
			done = append(done, s.TopicPartition)
		}
		return !is
	})
	if err := ElectPreferred(ctx, w.client, done); err != nil {
		return err
	}
	arriving := make(map[int32]int)
	for _, m := range moving {
		for _, id := range m.Adding {
			arriving[id]++
		}
	}
	var next Plan
	w.waiting = slices.DeleteFunc(w.waiting, func(s Step) bool {
		if len(next) == partitionsAtOnce || slices.ContainsFunc(s.adding(), func(id int32) bool { return arriving[id] >= arrivingAtOnce }) {
			return false
		}
		for _, id := range s.adding() {
			arriving[id]++
		}
		next = append(next, s)
		return true
	})
	return w.begin(ctx, next)
}

func (w *waves) begin(ctx context.Context, next Plan) error {
	if len(next) == 0 {
		return nil
	}
	_, now, err := Current(ctx, w.client, next.Wanted().topics()...)
	if err != nil {
		return err
	}
	planned := len(next)
	next = slices.DeleteFunc(next, func(s Step) bool { return !slices.Equal(now[s.TopicPartition], s.From) })
	w.skipped, w.begun = w.skipped+planned-len(next), append(w.begun, next...)
	refused, err := Assign(ctx, w.client, next.Wanted(), true)
	if len(refused) > 0 {
		return fmt.Errorf("the cluster refuses to reassign\n%v", refused.Err())
	}
	return err
}
