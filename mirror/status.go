package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
)

// Status is how far a flow is.
type Status struct {
	Flow
	Topics  int
	Records int64         // that the source has and the target does not
	Behind  time.Duration // the age of the first of them
	Err     error         // why the rest is not known
	Gaps    []Gap         // their records are not among Records
	Away    bool          // Err is that the source does not answer
	Hidden  []string      // topics that the flow has read and may not see any more; the counts leave them out
}

// Doubt returns why the counts may be too low although the source answers, or nil.
func (s Status) Doubt() error {
	if s.Away {
		return nil
	}
	return cmp.Or(s.Err, hiddenError(s.Hidden))
}

// refusal reports whether an error is an answer of a broker that another try does not change.
func refusal(err error) bool {
	code, is := errors.AsType[*kerr.Error](err)
	return is && !code.Retriable
}

func hiddenError(topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	return fmt.Errorf("the flow has lost its rights to %s: grant them again, or add the names to topics.exclude",
		strings.Join(topics, ", "))
}

// Lost returns the number of offsets in the gaps.
func (s Status) Lost() (n int64) {
	for _, g := range s.Gaps {
		n += g.Last + 1 - g.First
	}
	return n
}

// Status compares the positions that the flows have stored with the ends of the source's topics.
func (r *Runner) Status(ctx context.Context) ([]Status, error) {
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	out := make([]Status, len(flows))
	for i, f := range flows {
		out[i].Flow = f
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		out[i].Err = r.status(ctx, &out[i])
		cancel()
	}
	return out, nil
}

func (r *Runner) status(ctx context.Context, s *Status) error {
	m := mesh{runner: r, target: s.Target, flow: s.Flow}
	u, err := m.reach(ctx, s.Source)
	if err != nil {
		s.Away = !refusal(err)
		return err
	}
	defer u.admin.Close()
	stored, err := r.progress(ctx, s.Flow, u)
	if err != nil {
		return err
	}
	if s.Hidden, err = r.hidden(ctx, s.Flow, stored); err != nil {
		return err
	}
	s.Topics = len(u.topics)
	if s.Topics == 0 {
		return nil
	}
	starts, ends, err := bounds(ctx, u.admin, u.topics.Names()...)
	if err != nil {
		return err
	}
	if s.Gaps, err = r.gaps(ctx, s.Flow, u, stored, starts); err != nil {
		return err
	}
	begin, until := map[string]map[int32]kgo.Offset{}, map[connect.TopicPartition]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		tp := connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}
		start, _ := starts.Lookup(tp.Topic, tp.Partition)
		at := max(stored.next[tp], start.Offset)
		if at >= end.Offset {
			return
		}
		until[tp] = end.Offset
		if begin[tp.Topic] == nil {
			begin[tp.Topic] = map[int32]kgo.Offset{}
		}
		begin[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	})
	return r.oldest(ctx, s, begin, until)
}

// hidden returns the topics that a flow has read and may not describe now. A list of all topics leaves them out without an error.
func (r *Runner) hidden(ctx context.Context, f Flow, p progress) (names []string, err error) {
	found, err := r.describe(ctx, f.Source, p.unlisted)
	for name, topic := range found {
		if errors.Is(topic.Err, kerr.TopicAuthorizationFailed) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// describe asks a cluster about topics by their names, which may repeat.
func (r *Runner) describe(ctx context.Context, alias string, names []string) (map[string]live.Topic, error) {
	client, err := r.open(alias, "admin")
	if err != nil {
		return nil, err
	}
	defer client.Close()
	found, err := live.Describe(ctx, client, slices.Compact(slices.Sorted(slices.Values(names)))...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", alias, err)
	}
	return found, nil
}

// progress reads what a flow has stored. Topics that it does not copy are taken out of u.
func (r *Runner) progress(ctx context.Context, f Flow, u *upstream) (p progress, err error) {
	if f.provenance {
		return r.meshProgress(ctx, f, u)
	}
	maps.DeleteFunc(u.topics, func(name string, _ kadm.TopicDetail) bool { return !f.copies(name, false) })
	p.next = map[connect.TopicPartition]int64{}
	gone := map[connect.TopicPartition]bool{} // the position is one of a topic that was deleted and made again
	err = r.scan(ctx, f.Target, r.Layout.worker(f.Source, f.Target)["offset.storage.topic"], func(rec *kgo.Record) {
		if tp, ok := positionOf(rec.Key); ok {
			delete(p.next, tp)
			delete(gone, tp)
			if at, err := connect.ParseFields(rec.Value); err == nil && at != nil {
				p.next[tp] = at.Int("offset") + 1
				if id := at.Text("topicID"); id != "" && id != idText(u.topics[tp.Topic].ID) {
					p.next[tp], gone[tp] = 0, true
				}
			}
		}
	})
	if err != nil {
		return p, err
	}
	p.index, err = r.indexOf(ctx, f.Target, f.policy.offsetIndex(f.Source)) // which is written sooner than positions
	for at, blocks := range p.index {
		b := blocks[len(blocks)-1]
		if at == lostPlace(at.TopicPartition) {
			continue
		}
		if b.epoch == generation(idText(u.topics[at.Topic].ID)) || b.epoch == 0 && !gone[at.TopicPartition] {
			p.next[at.TopicPartition] = max(p.next[at.TopicPartition], b.last.up+b.last.n)
		}
	}
	if err != nil {
		return p, err
	}
	for tp := range p.next {
		if _, listed := u.topics[tp.Topic]; !listed && f.copies(tp.Topic, false) {
			p.unlisted = append(p.unlisted, tp.Topic)
		}
	}
	return p, r.noteDeletedCopies(ctx, f, p.index)
}

func (r *Runner) meshProgress(ctx context.Context, f Flow, u *upstream) (progress, error) {
	p := progress{next: map[connect.TopicPartition]int64{}, held: map[connect.TopicPartition]int64{}, cluster: u.cluster}
	target, err := (&mesh{runner: r, target: f.Target, flow: f}).reach(ctx, f.Target)
	if err != nil {
		return p, err
	}
	defer target.admin.Close()
	parts := map[connect.TopicPartition]*part{}
	if err := r.scan(ctx, f.Target, stateTopic, func(rec *kgo.Record) { target.noteState(rec, parts) }); err != nil {
		return p, err
	}
	for tp, state := range parts {
		if next, begun := state.next(u.key(tp.Topic)); begun {
			p.next[tp], p.held[tp] = next, state.heldBefore(u.key(tp.Topic))
		}
		if _, listed := u.topics[tp.Topic]; !listed && state.hasRead(u.cluster) {
			p.unlisted = append(p.unlisted, tp.Topic)
		}
	}
	p.index, err = r.indexOf(ctx, f.Target, indexTopic)
	return p, err
}

// indexOf reads an offset index.
func (r *Runner) indexOf(ctx context.Context, alias, topic string) (index, error) {
	t, err := r.tail(alias, topic)
	if err != nil {
		return nil, err
	}
	defer t.client.Close()
	t.optional = true
	x := index{}
	return x, t.readIndex(ctx, x)
}

// GroupStatus says what it would cost a group to resume in another region.
type GroupStatus struct {
	Group, Region string
	Again         int64 // records that it reads a second time at most; package mirror's Reader reads none twice
}

// Groups looks at the groups whose topics have the same name in several regions: the logs interleave differently there.
func (r *Runner) Groups(ctx context.Context) (out []GroupStatus, err error) {
	meshes, err := r.meshes()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, target := range slices.Sorted(maps.Keys(meshes)) {
		steps, err := func() ([]step, error) {
			f, _, err := meshes[target].follow()
			if err != nil {
				return nil, err
			}
			defer f.Close()
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			steps, _, err := f.look(ctx)
			return steps, err
		}()
		if err != nil {
			errs = append(errs, fmt.Errorf("groups in %s: %w", target, err))
		}
		for _, s := range steps { // sorted by group
			if n := len(out); n == 0 || out[n-1].Group != s.group || out[n-1].Region != target {
				out = append(out, GroupStatus{Group: s.group, Region: target})
			}
			out[len(out)-1].Again += s.again
		}
	}
	return out, errors.Join(errs...)
}

// oldest finds the first record of each partition that is behind. A rest of markers of transactions is nothing to copy.
func (r *Runner) oldest(ctx context.Context, s *Status, begin map[string]map[int32]kgo.Offset,
	until map[connect.TopicPartition]int64) error {
	if len(until) == 0 {
		return nil
	}
	client, err := r.open(s.Source, "admin", kgo.ConsumePartitions(begin), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(1<<10))
	if err != nil {
		return err
	}
	defer client.Close()
	now := time.Now()
	for len(until) > 0 {
		fetches := client.PollFetches(ctx)
		if err := errors.Join(ctx.Err(), fetches.Err()); err != nil {
			return err
		}
		fetches.EachRecord(func(rec *kgo.Record) {
			tp := connect.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}
			end, open := until[tp]
			if !open {
				return
			}
			if !rec.Attrs.IsControl() {
				s.Records += end - rec.Offset
				s.Behind = max(s.Behind, now.Sub(rec.Timestamp))
				delete(until, tp)
			} else if rec.Offset+1 >= end {
				delete(until, tp)
			}
		})
	}
	return nil
}

// positionOf reads the key of a position of the source connector: ["MirrorSourceConnector",{"cluster":"A","partition":0,"topic":"t"}].
func positionOf(key []byte) (tp connect.TopicPartition, ok bool) {
	f, ok := partitionOf("MirrorSourceConnector", key)
	return connect.TopicPartition{Topic: f.Text("topic"), Partition: int32(f.Int("partition"))}, ok
}

// partitionOf reads the key of a position that a connector has stored.
func partitionOf(connector string, key []byte) (connect.Fields, bool) {
	var parts []json.RawMessage
	var name string
	if json.Unmarshal(key, &parts) != nil || len(parts) != 2 || json.Unmarshal(parts[0], &name) != nil || name != connector {
		return nil, false
	}
	f, err := connect.ParseFields(parts[1])
	return f, err == nil
}

var errUnstarted = errors.New("the flow has stored nothing yet; `millrace mirror run` runs it")

// scan reads a topic of a cluster from its start to its end.
func (r *Runner) scan(ctx context.Context, alias, topic string, f func(*kgo.Record)) error {
	client, err := r.open(alias, "admin")
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	starts, ends, err := bounds(ctx, admin, topic)
	if err != nil {
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = errUnstarted
		}
		return fmt.Errorf("topic %s of %s: %w", topic, alias, err)
	}
	left, begin := map[int32]int64{}, map[int32]kgo.Offset{}
	ends.Each(func(end kadm.ListedOffset) {
		if start, _ := starts.Lookup(topic, end.Partition); start.Offset < end.Offset {
			left[end.Partition], begin[end.Partition] = end.Offset, kgo.NewOffset().AtStart()
		}
	})
	if len(left) == 0 {
		return nil
	}
	reader, err := r.open(alias, "admin", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: begin}), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer reader.Close()
	for len(left) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := errors.Join(ctx.Err(), fetches.Err()); err != nil {
			return fmt.Errorf("reading the topic %s of %s: %w", topic, alias, err)
		}
		for _, rec := range slices.Collect(fetches.RecordsAll()) {
			if !rec.Attrs.IsControl() {
				f(rec)
			}
			if rec.Offset+1 >= left[rec.Partition] {
				delete(left, rec.Partition)
			}
		}
	}
	return nil
}
