package mirror

import (
	"cmp"
	"context"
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

// checkpoints is the connector that translates the offsets of groups.
func (k *Connectors) checkpoints() connect.Source {
	return connect.Source{
		Class: "org.apache.kafka.connect.mirror.MirrorCheckpointConnector", Version: version, Doc: "Translates the offsets of groups for a cluster that has copies.",
		Config: checkpointKeys, Validate: validate, Plan: k.planCheckpoints, Open: k.openCheckpoints, NoBoundaries: true,
		Watch: func(ctx context.Context, c connect.Config, replan func()) error {
			if keyEnabled.Get(c) && keyRefreshGroups.Get(c) {
				every(ctx, keyGroupsEvery.Get(c), func() error { replan(); return nil }, nil)
			}
			return nil
		},
		CheckOffsets: onlyZero, ExactlyOnce: func(connect.Config) bool { return true },
	}
}

// onlyZero refuses positions of connectors that have none.
func onlyZero(_ connect.Config, at map[*connect.Partition]connect.Fields) error {
	for _, position := range at {
		if position != nil && (position["offset"] == nil || position.Int("offset") != 0) {
			return errors.New("the offset of this connector is always 0")
		}
	}
	return nil
}

func (k *Connectors) planCheckpoints(ctx context.Context, c connect.Config, most int) ([]connect.Config, error) {
	if !keyEnabled.Get(c) || !keyCheckpoints.Get(c) && !keyOffsets.Get(c) {
		return nil, nil
	}
	f, err := flowOf(c)
	if err != nil {
		return nil, err
	}
	groups, err := newFilter(keyGroups.Get(c), keyGroupsOut.Get(c))
	if err != nil {
		return nil, err
	}
	a, err := k.admins(c)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
	defer cancel()
	if err := ensureCompacted(ctx, a.target, f.policy.checkpoints(f.Source), keyCheckReplicas, c); err != nil {
		return nil, err
	}
	names, err := groupsOf(ctx, a.source, groups, func(topic string) bool { return f.copies(topic, false) || f.returns(topic) != "" })
	if err != nil {
		return nil, fmt.Errorf("listing the groups of %s: %w", f.Source, err)
	}
	for i, name := range names {
		names[i] = escapeComma.Replace(name)
	}
	return deal(c, keyAssigned, names, most), nil
}

// groupsOf returns the groups that have offsets in a topic.
func groupsOf(ctx context.Context, admin *kadm.Client, chosen filter, in func(topic string) bool) (out []string, err error) {
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, g := range listed.Sorted() {
		wanted, err := chosen.decide(g.Group)
		if err != nil {
			return nil, fmt.Errorf("matching the group %s: %w", g.Group, err)
		}
		if (g.ProtocolType == "consumer" || g.ProtocolType == "") && wanted {
			names = append(names, g.Group)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	fetched := admin.FetchManyOffsets(ctx, names...)
	for _, name := range names {
		for topic := range fetched[name].Fetched {
			if in(topic) {
				out = append(out, name)
				break
			}
		}
	}
	return out, nil
}

// returns says which topic of the target a topic of the source is a copy of, if it came from there: a group that has worked with the copy can go
// back.
func (f Flow) returns(topic string) string {
	if alias, upstream := f.policy.split(topic); !f.policy.identity && alias == f.Target && f.topics.has(upstream) && !f.policy.isHeartbeats(topic) {
		return upstream
	}
	return ""
}

// The names of groups are listed with commas between, and may have some.
var (
	escapeComma   = strings.NewReplacer("%", "%25", ",", "%2C")
	unescapeComma = strings.NewReplacer("%25", "%", "%2C", ",")
)

// translation turns the offsets of groups in the source into those of the target.
type translation struct {
	admins
	c      connect.Config
	flow   Flow
	groups []string
	last   map[checkpointKey]checkpoint
	ids    live.IDs        // of the target's topics that checkpoints are about, when last seen
	anew   map[string]bool // those that were deleted and made again since
	stale  map[string]bool // those of them whose syncs and blocks without an id are not dropped yet

	syncs   *tail
	offset  translator
	exact   *tail
	index   index
	back    *tail // the index of the flow in the other direction, for topics that came from the target
	reverse index
	refused error // the source does not let this user read that index; only groups with offsets in such topics need it
}

type checkpointKey struct {
	group string
	connect.TopicPartition
}

func (k checkpointKey) fields() connect.Fields {
	return connect.Fields{"group": k.group, "topic": k.Topic, "partition": int64(k.Partition)}
}

func (k checkpointKey) compare(l checkpointKey) int {
	return cmp.Or(cmp.Compare(k.group, l.group), cmp.Compare(k.Topic, l.Topic), cmp.Compare(k.Partition, l.Partition))
}

// translation loads the earlier checkpoints of the groups; nil means all groups.
func (client Client) translation(ctx context.Context, c connect.Config, groups []string) (_ *translation, err error) {
	k := &translation{c: c, groups: groups, last: map[checkpointKey]checkpoint{}, ids: live.IDs{}, anew: map[string]bool{},
		stale: map[string]bool{}, index: index{}, reverse: index{}}
	if k.flow, err = flowOf(c); err != nil {
		return nil, err
	}
	if k.admins, err = client.admins(c); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			k.Close()
		}
	}()
	_, topic := k.admins.syncs(k.flow, c)
	if k.syncs, err = client.tail(c, keySyncsAt.Get(c), topic); err != nil {
		return nil, err
	}
	if k.exact, err = client.tail(c, "target", k.flow.policy.offsetIndex(k.flow.Source)); err != nil {
		return nil, err
	}
	if k.back, err = client.tail(c, "source", k.flow.policy.offsetIndex(k.flow.Target)); err != nil {
		return nil, err
	}
	k.syncs.optional, k.exact.optional, k.back.optional = !keySyncs.Get(c), true, true
	k.syncs.forget = func() { k.offset = translator{} }
	// What was written before must not be taken back: the topic of syncs may have lost some that were finer.
	before, err := client.tail(c, "target", k.flow.policy.checkpoints(k.flow.Source))
	if err != nil {
		return nil, err
	}
	defer before.client.Close()
	err = before.read(ctx, func(r *kgo.Record) {
		if p, err := decodeCheckpoint(r.Key, r.Value); err == nil && (groups == nil || slices.Contains(groups, p.group)) {
			p.copy = copyIDOf(r)
			k.last[checkpointKey{p.group, p.TopicPartition}] = p
		}
	})
	if err != nil {
		return nil, connect.Retry(fmt.Errorf("reading the checkpoints: %w", err))
	}
	return k, nil
}

func (k *translation) Close() error {
	k.admins.Close()
	for _, t := range []*tail{k.syncs, k.exact, k.back} {
		if t != nil {
			t.client.Close()
		}
	}
	return nil
}

// renew looks up the topics of the target that have checkpoints, and more. It forgets those that were created again.
func (k *translation) renew(ctx context.Context, more ...string) (map[string]live.Topic, error) {
	for key := range k.last {
		more = append(more, key.Topic)
	}
	slices.Sort(more)
	found, err := live.Describe(ctx, k.exact.client, slices.Compact(more)...) // a cached id would let old offsets pass
	if err != nil {
		return nil, fmt.Errorf("asking %s whether topics were made anew: %w", k.flow.Target, err)
	}
	for topic, now := range found {
		if was := k.id(topic); now.Err == nil && copyID(now.ID).known() {
			if k.ids[topic] = now.ID; was.differs(k.id(topic)) {
				k.forget(topic)
			}
		}
	}
	for _, p := range k.last {
		if p.copy.differs(k.id(p.Topic)) {
			k.forget(p.Topic)
		}
	}
	return found, nil
}

func (k *translation) id(topic string) copyID { return copyID(k.ids[topic]) }

// forget drops the checkpoints in a topic of the target that has replaced another, except those with the new id.
func (k *translation) forget(topic string) {
	k.anew[topic], k.stale[topic] = true, true
	maps.DeleteFunc(k.last, func(_ checkpointKey, p checkpoint) bool { return p.Topic == topic && p.copy != k.id(topic) })
}

// dropWithoutID drops the syncs and blocks of a partition of the source that do not say which topic of the target they are about.
func (k *translation) dropWithoutID(tp connect.TopicPartition) {
	if h := k.offset.syncs[tp]; h != nil && !h[0].copy.known() {
		delete(k.offset.syncs, tp)
	} else if h != nil && !h[len(h)-1].copy.known() {
		h.reset(h[0])
	}
	if p := (place{TopicPartition: tp}); k.index[p] != nil {
		k.index[p] = slices.DeleteFunc(k.index[p], func(b packed) bool { return !b.copy.known() })
	}
}

// dropStale drops what has no id, of the topics that were just found replaced.
func (k *translation) dropStale() {
	for tp := range k.offset.syncs {
		if k.stale[k.flow.remote(tp.Topic)] {
			k.dropWithoutID(tp)
		}
	}
	for p := range k.index {
		if k.stale[k.flow.remote(p.Topic)] {
			k.dropWithoutID(p.TopicPartition)
		}
	}
	for p, blocks := range k.reverse {
		if k.stale[p.Topic] {
			k.reverse[p] = slices.DeleteFunc(blocks, func(b packed) bool { return b.epoch == 0 })
		}
	}
	clear(k.stale)
}

// read takes in what is new about the positions of records.
func (k *translation) read(ctx context.Context) error {
	err := k.syncs.read(ctx, func(r *kgo.Record) {
		if s, err := decodeSync(r.Key, r.Value); err == nil {
			s.copy = copyIDOf(r)
			k.learn(s)
		}
	})
	if err != nil {
		return fmt.Errorf("reading the offset syncs: %w", err)
	}
	err, k.refused = k.back.readIndex(ctx, k.reverse), nil
	if errors.Is(err, kerr.TopicAuthorizationFailed) { // also the answer for a topic that does not exist
		err, k.refused = nil, err
	}
	return errors.Join(k.exact.readIndex(ctx, k.index), err)
}

// learn takes an offset sync. Checkpoints in a partition whose offsets have gone back are void: they may point past unread records.
func (k *translation) learn(s offsetSync) {
	if k.offset.add(s) {
		to := connect.TopicPartition{Topic: k.flow.remote(s.Topic), Partition: s.Partition}
		maps.DeleteFunc(k.last, func(key checkpointKey, _ checkpoint) bool { return key.TopicPartition == to })
	}
}

// note takes a checkpoint, and reports whether it is new.
func (k *translation) note(p checkpoint) bool {
	id := checkpointKey{p.group, p.TopicPartition}
	if last, is := k.last[id]; is && (last == p || p.upstream >= last.upstream && p.downstream < last.downstream) {
		return false // a group that did not go back does not go back in the target
	}
	k.last[id] = p
	return true
}

// counterpart returns the topic of the target that has the copies of one of the source, or that it has copies of, or "".
func (f Flow) counterpart(topic string) string {
	if own := f.returns(topic); own != "" || !f.copies(topic, false) {
		return own
	}
	return f.remote(topic)
}

// translate returns the offset where a reader of a partition resumes in its counterpart, the topic to. Both the syncs and the index skip
// nothing, so the higher of their offsets is right. Those with the id of another topic, and all before them, do not count. A topic that
// was created again is read from its start until one of them knows more.
func (k *translation) translate(tp connect.TopicPartition, to string, at int64) (offset int64, known bool) {
	p := place{TopicPartition: tp}
	if k.flow.returns(tp.Topic) != "" {
		p.Topic = to
		now := generation(idText(k.ids[to]))
		blocks, replaced := k.reverse.since(p, func(b packed) bool { return b.epoch != now && b.epoch != 0 && now != 0 })
		offset, known = blocks.back(p, at)
		return offset, known || replaced || k.anew[to]
	}
	id := k.id(to)
	sparse, one := k.offset.translate(tp, at)
	h := k.offset.syncs[tp]
	deleted := h != nil && h[0].copy.differs(id)
	if deleted {
		sparse = 0
	}
	outdated := deleted || k.indexOutdated(tp, k.anew[to])
	blocks, replaced := k.index.since(p, func(b packed) bool { return b.copy.differs(id) || !b.copy.known() && outdated })
	exact, two := blocks.target(p, at)
	return max(sparse, exact), one || two || deleted || replaced || k.anew[to]
}

// indexOutdated reports whether blocks without an id may be about a deleted copy. Syncs are written sooner than blocks, so such an
// index ends before the oldest sync. A sync at an offset that the index has given to an earlier record shows the deletion after a restart.
func (k *translation) indexOutdated(tp connect.TopicPartition, anew bool) bool {
	syncs, blocks := k.offset.syncs[tp], k.index[place{TopicPartition: tp}]
	if syncs == nil || len(blocks) == 0 {
		return false
	}
	last, oldest := blocks[len(blocks)-1].last, syncs[len(syncs)-1]
	return last.up+last.n <= oldest.upstream && (anew || oldest.downstream < last.down+last.n)
}

// checkpointer is a task of the checkpoint connector.
type checkpointer struct {
	*translation
	t       *connect.SourceContext
	figures *figures

	emit, commit time.Time              // when they are due
	positions    []connect.SourceRecord // of checkpoints that were written before, if they need others
}

func (k *Connectors) openCheckpoints(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	groups := []string{}
	for _, name := range list(keyAssigned.Get(c)) {
		groups = append(groups, unescapeComma.Replace(name))
	}
	of, err := k.translation(ctx, c, groups)
	if err != nil {
		return nil, err
	}
	task := &checkpointer{translation: of, t: t, figures: &k.figures}
	if err := task.resume(ctx); err != nil {
		of.Close()
		return nil, connect.Retry(err)
	}
	return task, nil
}

// resume looks which topics were made anew while the connector was away: positions have the ids of the topics that the checkpoints are about.
func (k *checkpointer) resume(ctx context.Context) error {
	if _, err := k.renew(ctx); err != nil {
		return err
	}
	gone := map[string]bool{}
	for key := range k.last {
		id := k.t.Partition(key.fields()).Stored().Text("topicID")
		if now := idText(k.ids[key.Topic]); now != "" && id != now {
			gone[key.Topic] = gone[key.Topic] || id != ""
			k.positions = append(k.positions, k.position(key))
		}
	}
	for topic, is := range gone {
		if is {
			k.forget(topic)
		}
	}
	return nil
}

// position returns what is stored with a checkpoint.
func (k *checkpointer) position(key checkpointKey) connect.SourceRecord {
	at := connect.Fields{"offset": int64(0)}
	if id := idText(k.ids[key.Topic]); id != "" {
		at["topicID"] = id
	}
	return connect.SourceRecord{From: k.t.Partition(key.fields()), At: at}
}

func (k *checkpointer) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	next := k.emit
	if keyOffsets.Get(k.c) && k.commit.Before(next) {
		next = k.commit
	}
	select {
	case <-time.After(time.Until(next)):
	case <-ctx.Done():
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(k.c))
	defer cancel()
	if err := k.read(ctx); err != nil {
		return nil, connect.Retry(err)
	}
	news, err := k.checkpoints(ctx)
	if err != nil {
		return nil, connect.Retry(err)
	}
	now := time.Now()
	if keyOffsets.Get(k.c) && !now.Before(k.commit) {
		if _, err := k.commitOffsets(ctx); err == nil {
			k.t.Retrying(nil)
		} else if !errors.Is(err, context.Canceled) {
			k.t.Retrying(fmt.Errorf("committing the offsets of groups in %s: %w", k.flow.Target, err))
			k.t.Event("offsets of groups were not committed; the next try comes soon", "error", err)
		}
		k.commit = now.Add(time.Duration(keyOffsetsEvery.Get(k.c)) * time.Second)
	}
	if !now.Before(k.emit) {
		k.emit = now.Add(time.Duration(keyCheckEvery.Get(k.c)) * time.Second)
	}
	if !keyCheckpoints.Get(k.c) {
		return nil, nil
	}
	var zero int32
	records := make([]connect.SourceRecord, len(news), len(news)+len(k.positions))
	for i, p := range news {
		key, value := p.encode()
		records[i] = k.position(checkpointKey{p.group, p.TopicPartition})
		records[i].Record = connect.Record{Topic: k.flow.policy.checkpoints(k.flow.Source), Partition: &zero, Key: raw(key), Value: raw(value), Time: now}
		if p.copy.known() {
			records[i].Headers = []connect.Header{{Key: copyHeader, Value: raw(p.copy[:])}}
		}
	}
	records, k.positions = append(records, k.positions...), nil
	return records, nil
}

// Delivered measures how long checkpoints took.
func (k *checkpointer) Delivered(_ context.Context, done []connect.Delivery) error {
	for _, d := range done {
		if p, err := decodeCheckpoint(d.Record.Key.Bytes(), d.Record.Value.Bytes()); err == nil && !d.Dropped {
			k.figures.checkpointed(k.flow, p, time.Now(), d.Record.Time)
		}
	}
	return nil
}

// checkpoints translates what the groups have committed, and returns what is new.
func (k *translation) checkpoints(ctx context.Context) (news []checkpoint, err error) {
	var all []committed
	counterparts := map[string]string{}
	fetched := k.source.FetchManyOffsets(ctx, k.groups...)
	for _, group := range k.groups {
		if err := fetched[group].Err; err != nil {
			return nil, fmt.Errorf("reading the offsets of the group %s in %s: %w", group, k.flow.Source, err)
		}
		for _, o := range fetched[group].Fetched.Offsets().Sorted() {
			if to := k.flow.counterpart(o.Topic); to != "" && o.At >= 0 {
				if k.refused != nil && k.flow.returns(o.Topic) != "" {
					return nil, fmt.Errorf("translating the offsets of the group %s in %s: %w", group, o.Topic, k.refused)
				}
				all, counterparts[o.Topic] = append(all, committed{k.flow.Source, group, o}), to
			}
		}
	}
	topics := slices.Compact(slices.Sorted(maps.Values(counterparts)))
	found, err := k.renew(ctx, topics...)
	if k.dropStale(); err != nil || len(all) == 0 {
		return nil, err
	}
	ends, _ := k.target.ListEndOffsets(ctx, topics...) // a partition without a leader must not hold up the others
	for _, o := range all {
		from := connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		to := connect.TopicPartition{Topic: counterparts[o.Topic], Partition: o.Partition}
		downstream, known := k.translate(from, to.Topic, o.At)
		if !known || kerr.IsRetriable(found[to.Topic].Err) { // the topic is missing, and the next one has other offsets
			continue
		}
		p := checkpoint{o.group, to, o.At, downstream, o.Metadata, k.id(to.Topic)}
		if end, listed := ends.Lookup(to.Topic, to.Partition); listed && end.Err == nil {
			k.bound(&p, from, end.Offset)
		}
		if k.note(p) {
			news = append(news, p)
		}
	}
	return news, nil
}

// identified reports whether the newest sync or block of a partition of the source says which topic of the target it is about.
func (k *translation) identified(tp connect.TopicPartition) bool {
	h, blocks := k.offset.syncs[tp], k.index[place{TopicPartition: tp}]
	return h != nil && h[0].copy.known() || len(blocks) > 0 && blocks[len(blocks)-1].copy.known()
}

// bound keeps a checkpoint within its partition. With acks=1 the end lags behind the syncs. Without ids, an offset beyond the end may
// also be one of a deleted copy, so the group stays at its last checkpoint, or at 0.
func (k *translation) bound(p *checkpoint, from connect.TopicPartition, end int64) {
	key := checkpointKey{p.group, p.TopicPartition}
	if k.last[key].downstream > end {
		delete(k.last, key)
	}
	switch {
	case p.downstream <= end:
	case k.identified(from):
		p.downstream = end
	case end == 0: // they would pass for those of this copy once it has grown
		k.dropWithoutID(from)
		p.downstream, k.anew[p.Topic] = 0, true
	default:
		p.downstream = 0 // note prefers the last checkpoint
	}
}

// commitOffsets moves the groups of the target forward that have no members there. It returns the groups that were moved.
func (k *translation) commitOffsets(ctx context.Context) (moved []string, err error) {
	return moveGroups(ctx, k.targetClient, offsetsOf(k.last, k.id))
}
