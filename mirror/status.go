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
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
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

	waits    []wait             // the first of Records in each partition whose turn it is
	ends     kadm.ListedOffsets // of the source
	passed   map[Gap]time.Time  // when the flow has stored each gap that it has passed; the keys have no First
	position int64              // changes when the flow stores progress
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
	s.ends = ends
	s.passed = stored.passed()
	behind := map[string][]scan.Range{}
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(end.Topic, end.Partition)
		at := max(stored.next[connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}], start.Offset)
		if at < end.Offset {
			behind[end.Topic] = append(behind[end.Topic], scan.Range{Partition: end.Partition, From: at, To: end.Offset})
		}
	})
	err = r.oldest(ctx, s, behind)
	s.waits = slices.DeleteFunc(s.waits, func(w wait) bool { return stored.queued[w.TopicPartition] })
	slices.SortFunc(s.waits, func(a, b wait) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, next := range stored.next {
		s.position += next
	}
	return err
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
	p := progress{next: map[connect.TopicPartition]int64{}, held: map[connect.TopicPartition]int64{}, cluster: u.cluster,
		queued: map[connect.TopicPartition]bool{}}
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
		p.queued[tp] = state.awaitsTurn(u.key(tp.Topic))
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

// maxOldestTopics is how many topics oldest reads at once. Each costs two round trips to another region.
const maxOldestTopics = 16

// oldest finds the first record of each partition that is behind. A rest of offsets without records is nothing to copy.
func (r *Runner) oldest(ctx context.Context, s *Status, behind map[string][]scan.Range) error {
	client, err := r.open(s.Source, "admin", kgo.FetchMaxPartitionBytes(1<<10))
	if err != nil {
		return err
	}
	defer client.Close()
	var (
		mu      sync.Mutex // of s and err
		reading sync.WaitGroup
	)
	now, turns := time.Now(), make(chan struct{}, maxOldestTopics)
	for topic, ranges := range behind {
		turns <- struct{}{}
		reading.Go(func() {
			defer func() { <-turns }()
			log := scan.Tail{Client: client, Topic: topic}
			failed := log.Read(ctx, ranges, func(p scan.Part) error {
				if len(p.Records) == 0 {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				end := ranges[slices.IndexFunc(ranges, func(r scan.Range) bool { return r.Partition == p.Partition })].To
				s.Records += end - p.Records[0].Offset
				s.waits = append(s.waits, wait{connect.TopicPartition{Topic: topic, Partition: p.Partition}, p.Records[0].Offset})
				s.Behind = max(s.Behind, now.Sub(p.Records[0].Timestamp))
				return scan.ErrSkipPartition
			})
			mu.Lock()
			defer mu.Unlock()
			err = cmp.Or(err, failed)
		})
	}
	reading.Wait()
	return err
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
	t, err := r.tail(alias, topic)
	if err != nil {
		return err
	}
	defer t.client.Close()
	err = t.read(ctx, f)
	if absent(err) {
		err = errUnstarted
	}
	if err != nil {
		return fmt.Errorf("topic %s of %s: %w", topic, alias, err)
	}
	return nil
}
