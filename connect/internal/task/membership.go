package task

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
)

const (
	confirmationLasts = time.Second     // far less than another task needs to take a partition over
	confirmTimeout    = 5 * time.Second // the task may hold locks meanwhile
)

var errJoining = errors.New("the task is joining its group")

// Confirm asks the coordinator, because the client finds out too late: after a pause of the process, its heartbeat races with the
// task. A member that got the task's partitions and is still known has them, since a rebalance waits until it gives them up.
func (h sinkHost) Confirm(ctx context.Context) error {
	owner := h.member.Load() // the client can become another member during this call
	if owner == nil || !h.sameMember() {
		return connect.Retry(errJoining)
	}
	now := time.Now().UnixNano() // the monotonic clock can stand still while a machine is suspended
	if time.Duration(now-h.confirmed.Load()).Abs() < confirmationLasts {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if err := checkMembership(ctx, h.reader.Client(), *owner); err != nil {
		return connect.Retry(fmt.Errorf("the group has not confirmed that the task still has its partitions: %w", err))
	}
	h.confirmed.Store(now)
	return nil
}

// sameMember reports whether the client is the member that got the task's partitions. If a cooperative rebalance drops it during a
// long Put, it joins as a new member without a notice of the loss, and then revokes or keeps partitions that others have had meanwhile.
func (r *sink) sameMember() bool {
	assigned := r.member.Load()
	if assigned == nil {
		return false
	}
	member, _ := r.reader.Client().GroupMetadata()
	return member == *assigned
}

// asOwner returns the context of a commit that only the member that got the partitions sends. The client holds a commit back while
// it joins, and the coordinator would then take it from the new member, for any partition.
func (r *sink) asOwner(ctx context.Context) context.Context {
	owner := r.member.Load()
	return kgo.PreCommitFnContext(ctx, func(commit *kmsg.OffsetCommitRequest) error {
		if owner == nil || commit.MemberID != *owner {
			return errJoining
		}
		return nil
	})
}

// joined follows the end of a rebalance. A new member reads the partitions that the client has kept from the group's offsets,
// since another task may have stored older values meanwhile. It runs in the loop.
func (r *sink) joined(member string) {
	if old := r.member.Load(); old != nil && *old == member {
		return
	}
	kept := r.keptOffsets()
	r.revoked(namesOf(kept), true)
	r.member.Store(&member) // Confirm fails until the task knows of the loss, and succeeds in Assigned
	r.regain(kept)
}

// keptOffsets returns the committed offsets of the partitions that the client is reading. Without an answer of the group, they are
// the task's last commits, before which no other task has begun.
func (r *sink) keptOffsets() map[*part]int64 {
	at := map[*part]int64{}
	r.mu.Lock()
	for _, p := range r.parts {
		if !p.fresh && !p.gone {
			at[p] = p.committed
		}
	}
	r.mu.Unlock()
	if len(at) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.stop, confirmTimeout)
	defer cancel()
	client := r.reader.Client()
	group, _ := client.OptValue(kgo.ConsumerGroup).(string)
	committed, _ := kadm.NewClient(client).FetchOffsets(ctx, group)
	for p, own := range at {
		if its, found := committed.Lookup(p.from.Topic, p.from.Partition); found && its.Err == nil && its.At >= 0 {
			at[p] = its.At
		} else if own < 0 { // the task has read nothing
			delete(at, p)
		}
	}
	return at
}

// checkMembership returns an error unless the coordinator knows this member in the client's group.
func checkMembership(ctx context.Context, client *kgo.Client, member string) error {
	group, _ := client.OptValue(kgo.ConsumerGroup).(string)
	_, generation := client.GroupMetadata()
	classic, err := isClassic(ctx, client, group)
	if err != nil {
		return err
	}
	if !classic { // a heartbeat of KIP-848 would take an assignment away from the client
		fetch := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
			{Group: group, MemberID: &member, MemberEpoch: generation, Topics: []kmsg.OffsetFetchRequestGroupTopic{}},
		}}
		answer, err := fetch.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, g := range answer.Groups {
			err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
		}
		return err
	}
	heartbeat := &kmsg.HeartbeatRequest{Group: group, MemberID: member, Generation: generation}
	if id, _ := client.OptValue(kgo.InstanceID).(string); id != "" {
		heartbeat.InstanceID = &id
	}
	answer, err := heartbeat.RequestWith(ctx, client)
	if err != nil || answer.ErrorCode == kerr.RebalanceInProgress.Code { // a rebalance waits until the task has given partitions up
		return err
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}

// isClassic reports whether the group uses the classic protocol. A client that asks for KIP-848 falls back to it on an old broker, and
// does not say so. DescribeGroups finds only classic groups.
func isClassic(ctx context.Context, client *kgo.Client, group string) (bool, error) {
	if client.OptValue(kgo.ServerSideBalancer) != true {
		return true, nil
	}
	answer, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, client)
	if err != nil {
		return false, err
	}
	for _, g := range answer.Groups {
		if g.ErrorCode != kerr.GroupIDNotFound.Code {
			return g.State != "Dead", kerr.ErrorForCode(g.ErrorCode)
		}
	}
	return false, nil
}
