package scripts

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial"
	"github.com/millrace-io/millrace/kafka"
)

// Reassignment is one partition of a plan, with the replicas that it has and those that it is to have.
type Reassignment struct {
	kafka.TopicPartition
	From, To []int32
}

// ReassignmentFile returns a plan as the file of --reassignment-json-file.
func ReassignmentFile(plan []Reassignment) string {
	replicas := make(map[kafka.TopicPartition][]int32)
	for _, one := range plan {
		replicas[one.TopicPartition] = one.To
	}
	return reassignmentJSON(replicas, nil)
}

// What Reassign has under way at once.
const (
	arrivingAtOnce   = 10 // replicas, for each broker
	partitionsAtOnce = 1000
)

// Reassign carries a plan out as --execute and --verify would, but a few partitions at a time, and elects their new first replicas. A rate
// of 0 sets no throttle. It skips and counts the partitions that were reassigned or deleted since the plan was made.
func Reassign(ctx context.Context, client *kgo.Client, plan []Reassignment, rate int64, progress func(done int)) (skipped int, err error) {
	if len(plan) == 0 {
		return 0, nil
	}
	r := quietReassigner(ctx, client)
	if moving, err := r.movingNow(nil); err != nil {
		return 0, err
	} else if len(moving) > 0 {
		return 0, errors.New("other reassignments are under way; wait for their end, or cancel them with kafka-reassign-partitions")
	}
	if rate > 0 {
		defer func() {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
			defer cancel()
			r := quietReassigner(ending, client)
			if failed := r.forExisting(plan, func(plan []Reassignment) error { return r.clearThrottles(wantedOf(plan)) }); failed != nil {
				err = errors.Join(err, fmt.Errorf("the throttles are still set: %w", failed))
			}
		}()
		if err := r.forExisting(plan, func(plan []Reassignment) error { return r.throttlePlan(plan, rate) }); err != nil {
			return 0, err
		}
	}
	for w := (waves{r, slices.Clone(plan), nil, 0}); ; {
		if err := w.step(); err != nil || len(w.waiting)+len(w.begun) == 0 {
			return w.skipped, err
		}
		progress(len(plan) - len(w.waiting) - len(w.begun))
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return w.skipped, ctx.Err()
		}
	}
}

func quietReassigner(ctx context.Context, client *kgo.Client) *reassigner {
	return &reassigner{call: &call{Context: ctx, out: bufio.NewWriter(io.Discard), err: io.Discard}, client: client}
}

// forExisting runs a step on a plan. If it fails and topics of the plan have been deleted, it runs again without them.
func (r *reassigner) forExisting(plan []Reassignment, step func([]Reassignment) error) error {
	for {
		failed := step(plan)
		if failed == nil {
			return nil
		}
		now, err := r.cluster(topicsOf(partitionsIn(wantedOf(plan))))
		left := slices.DeleteFunc(slices.Clone(plan), func(one Reassignment) bool { return now.replicas[one.TopicPartition] == nil })
		if err != nil || len(left) == len(plan) {
			return failed
		}
		plan = left
	}
}

func wantedOf(plan []Reassignment) []wanted {
	file := make([]wanted, len(plan))
	for i, one := range plan {
		file[i] = wanted{TopicPartition: one.TopicPartition, replicas: one.To}
	}
	return file
}

func (r *reassigner) throttlePlan(plan []Reassignment, rate int64) error {
	now, err := r.cluster(nil)
	if err != nil {
		return err
	}
	current := make(map[kafka.TopicPartition][]int32)
	for _, one := range plan {
		current[one.TopicPartition] = one.From
	}
	return r.throttleBrokers(wantedOf(plan), nil, current, now, rate)
}

// waves is a plan that is being carried out.
type waves struct {
	*reassigner
	waiting, begun []Reassignment
	skipped        int
}

// step finishes the partitions that have arrived, and begins as many as their brokers have slots for.
func (w *waves) step() error {
	moving, err := w.movingNow(nil)
	if err != nil {
		return err
	}
	var done []kafka.TopicPartition
	var next []Reassignment
	w.begun = slices.DeleteFunc(w.begun, func(one Reassignment) bool {
		_, is := moving[one.TopicPartition]
		if !is {
			done = append(done, one.TopicPartition)
		}
		return !is
	})
	if err := ElectPreferred(w, w.client, done); err != nil {
		return err
	}
	arriving := make(map[int32]int)
	for _, m := range moving {
		for _, id := range m.adding {
			arriving[id]++
		}
	}
	w.waiting = slices.DeleteFunc(w.waiting, func(one Reassignment) bool {
		adding := slices.DeleteFunc(slices.Clone(one.To), func(id int32) bool { return slices.Contains(one.From, id) })
		if len(next) == partitionsAtOnce || slices.ContainsFunc(adding, func(id int32) bool { return arriving[id] >= arrivingAtOnce }) {
			return false
		}
		for _, id := range adding {
			arriving[id]++
		}
		next = append(next, one)
		return true
	})
	return w.begin(next)
}

func (w *waves) begin(next []Reassignment) error {
	if len(next) == 0 {
		return nil
	}
	now, err := w.cluster(topicsOf(partitionsIn(wantedOf(next))))
	if err != nil {
		return err
	}
	planned := len(next)
	next = slices.DeleteFunc(next, func(one Reassignment) bool { return !slices.Equal(now.replicas[one.TopicPartition], one.From) })
	w.skipped, w.begun = w.skipped+planned-len(next), append(w.begun, next...)
	failed, err := w.alter(wantedOf(next), true)
	if len(failed) > 0 {
		return fmt.Errorf("the cluster refuses to reassign\n%s", strings.Join(failed, "\n"))
	}
	return err
}

// ElectPreferred makes the first replicas lead. One that cannot lead now is left to the cluster's own elections.
func ElectPreferred(ctx context.Context, client *kgo.Client, partitions []kafka.TopicPartition) error {
	if len(partitions) == 0 {
		return nil
	}
	request := kmsg.NewPtrElectLeadersRequest()
	for _, one := range slices.SortedFunc(slices.Values(partitions), comparePartitions) {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != one.Topic {
			request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: one.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, one.Partition)
	}
	answer, err := quietReassigner(ctx, client).ask(request)
	if err != nil {
		return err
	}
	if code := answer.(*kmsg.ElectLeadersResponse).ErrorCode; !kerr.IsRetriable(kerr.ErrorForCode(code)) {
		return dial.Code(code, nil)
	}
	return nil
}
