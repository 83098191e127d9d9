package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// Takeover is what a region has when clients go there.
type Takeover struct {
	Flows []Status // into the region; of those with Away or a Doubt, it may lack more than Missing says
	Moved []string // groups whose offsets were committed
	Busy  []string // groups that still have members elsewhere, as GROUP in REGION
}

// Missing returns how many records the region does not have, of the regions that could be asked.
func (t *Takeover) Missing() (n int64) {
	for _, f := range t.Flows {
		n += f.Records
	}
	return n
}

// Lost returns how many offsets are in the gaps of the flows. Waiting does not bring them.
func (t *Takeover) Lost() (n int64) {
	for _, f := range t.Flows {
		n += f.Lost()
	}
	return n
}

// Promote prepares a region for clients that worked elsewhere: it waits until the region has the records of the others, at most so long, and
// commits the offsets of groups. A region that is away is left out, with what was known of its groups.
func (r *Runner) Promote(ctx context.Context, region string, wait time.Duration) (*Takeover, error) {
	if !slices.Contains(r.Layout.Clusters, region) {
		return nil, fmt.Errorf("there is no cluster %s; the file has %s", region, strings.Join(r.Layout.Clusters, ", "))
	}
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	flows = slices.DeleteFunc(flows, func(f Flow) bool { return f.Target != region })
	if len(flows) == 0 {
		return nil, fmt.Errorf("no flow leads to %s, so that it has nothing of the others; SOURCE->%s.enabled = true is one", region, region)
	}
	t := &Takeover{Flows: make([]Status, len(flows))}
	for deadline := time.Now().Add(wait); ; {
		for i, f := range flows {
			t.Flows[i] = Status{Flow: f}
			asking, cancel := context.WithTimeout(ctx, 30*time.Second)
			t.Flows[i].Err = r.status(asking, &t.Flows[i])
			cancel()
		}
		unstarted := slices.IndexFunc(t.Flows, func(s Status) bool { return errors.Is(s.Err, errUnstarted) })
		if unstarted >= 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("%s: %w", t.Flows[unstarted].Flow, t.Flows[unstarted].Err)
		}
		unknown := slices.ContainsFunc(t.Flows, func(s Status) bool { return s.Err != nil && !s.Away && !refusal(s.Err) })
		if !unknown && t.Missing() == 0 || time.Now().After(deadline) || ctx.Err() != nil {
			break
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	var errs []error
	for _, s := range t.Flows {
		if !s.provenance {
			moved, err := r.moveGroups(ctx, s.Flow, s.Err != nil)
			t.Moved, errs = append(t.Moved, moved...), append(errs, err)
		}
		if s.Err == nil {
			busy, err := r.busy(ctx, s.Source)
			t.Busy, errs = append(t.Busy, busy...), append(errs, err)
		}
	}
	meshes, err := r.meshes()
	if m := meshes[region]; err == nil && m != nil {
		var moved []string
		moved, err = m.moveGroups(ctx, t.Flows)
		t.Moved = append(t.Moved, moved...)
	}
	slices.Sort(t.Moved)
	t.Moved = slices.Compact(t.Moved)
	return t, errors.Join(append(errs, err)...)
}

// busy returns the groups of a cluster that have members.
func (r *Runner) busy(ctx context.Context, alias string) (out []string, err error) {
	client, err := r.open(alias, "admin")
	if err != nil {
		return nil, err
	}
	defer client.Close()
	groups, err := kadm.NewClient(client).ListGroups(ctx)
	for _, g := range groups.Sorted() {
		if g.ProtocolType == "consumer" && g.State != "Empty" && g.State != "Dead" && !strings.HasPrefix(g.Group, "mm2-") {
			out = append(out, g.Group+" in "+alias)
		}
	}
	return out, err
}

// moveGroups commits the offsets of the groups of a flow's source in its target. Of a source that is away they are those of the last checkpoints.
func (r *Runner) moveGroups(ctx context.Context, f Flow, away bool) ([]string, error) {
	c, err := checkpointKeys.Parse(r.Layout.connector(f.Source, f.Target, "MirrorCheckpointConnector"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
	defer cancel()
	client, err := r.open(f.Target, "admin")
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if err := ensureCompacted(ctx, kadm.NewClient(client), f.policy.checkpoints(f.Source), keyCheckReplicas, c); err != nil {
		return nil, err
	}
	k, err := r.Client.translation(ctx, c, nil)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	replaced, err := r.replacedCopies(ctx, f, k)
	if err != nil {
		return nil, err
	}
	if !away {
		chosen, err := newFilter(keyGroups.Get(c), keyGroupsOut.Get(c))
		if err != nil {
			return nil, err
		}
		if k.groups, err = groupsOf(ctx, k.source, chosen, func(topic string) bool { return f.copies(topic, false) || f.returns(topic) != "" }); err != nil {
			return nil, err
		}
		select { // the index may be as much behind
		case <-time.After(2 * indexPause):
		case <-ctx.Done():
		}
		if err := k.read(ctx); err != nil {
			return nil, err
		}
	}
	for topic := range replaced {
		k.forget(topic)
	}
	if !away {
		if _, err := k.checkpoints(ctx); err != nil {
			return nil, err
		}
	}
	return k.commitOffsets(ctx)
}

// replacedCopies drops the checkpoints in topics of the target that were created again since, and returns those topics unless a
// checkpoint shows that the mirror has met the new one. The checkpoint connector stores the topic's id as the position of each checkpoint.
func (r *Runner) replacedCopies(ctx context.Context, f Flow, k *translation) (map[string]bool, error) {
	if _, err := k.renew(ctx); err != nil {
		return nil, err
	}
	ids := map[checkpointKey]string{}
	err := r.scan(ctx, f.Target, r.Layout.worker(f.Source, f.Target)["offset.storage.topic"], func(rec *kgo.Record) {
		if of, is := partitionOf("MirrorCheckpointConnector", rec.Key); is {
			at, _ := connect.ParseFields(rec.Value) // a tombstone has no id
			tp := connect.TopicPartition{Topic: of.Text("topic"), Partition: int32(of.Int("partition"))}
			ids[checkpointKey{of.Text("group"), tp}] = at.Text("topicID")
		}
	})
	if err != nil && !errors.Is(err, errUnstarted) {
		return nil, err
	}
	replaced, met := map[string]bool{}, map[string]bool{}
	for key, p := range k.last {
		switch then, now := ids[key], idText(k.ids[key.Topic]); {
		case now == "":
		case then == now || p.copy.known(): // renew has checked its id, and the position is stored later
			met[key.Topic] = true
		case then == "":
		default:
			replaced[key.Topic] = true
			delete(k.last, key)
		}
	}
	maps.DeleteFunc(replaced, func(topic string, _ bool) bool { return met[topic] })
	return replaced, nil
}

func (m *mesh) moveGroups(ctx context.Context, flows []Status) ([]string, error) {
	f, c, err := m.follow()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
	defer cancel()
	var unchecked []string // their groups get the last checkpoints
	for _, s := range flows {
		if s.Err != nil {
			unchecked = append(unchecked, s.Source)
		}
	}
	steps, _, err := f.look(ctx, unchecked...)
	if f.regions[m.target] == nil {
		return nil, err
	}
	for i := range steps {
		err = errors.Join(err, f.sharpen(ctx, &steps[i]))
	}
	moved, moving := f.commit(ctx, steps)
	err = errors.Join(err, moving)
	for _, s := range flows {
		if !s.provenance || s.Err == nil {
			continue
		}
		t, opening := m.runner.tail(m.target, s.policy.checkpoints(s.Source))
		if opening != nil {
			return moved, opening
		}
		t.optional = true
		last := map[checkpointKey]checkpoint{}
		reading := t.read(ctx, func(r *kgo.Record) {
			if p, err := decodeCheckpoint(r.Key, r.Value); err == nil {
				p.copy = copyIDOf(r)
				last[checkpointKey{p.group, p.TopicPartition}] = p
			}
		})
		t.client.Close()
		more, moving := moveGroups(ctx, f.regions[m.target].client, offsetsOf(last, f.id))
		moved, err = append(moved, more...), errors.Join(err, reading, moving)
	}
	return moved, err
}

// offsetsOf returns the offsets of checkpoints in the target, by group. It leaves out those whose topic has another id now.
func offsetsOf(last map[checkpointKey]checkpoint, id func(topic string) copyID) map[string]kadm.Offsets {
	to := map[string]kadm.Offsets{}
	for _, p := range last {
		if p.copy.differs(id(p.Topic)) {
			continue
		}
		offsets := to[p.group]
		offsets.Add(kadm.Offset{Topic: p.Topic, TopicID: kadm.TopicID(id(p.Topic)), Partition: p.Partition, At: p.downstream,
			LeaderEpoch: -1, Metadata: p.metadata})
		to[p.group] = offsets
	}
	return to
}
