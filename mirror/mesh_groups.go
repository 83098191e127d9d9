package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/mirror/provenance"
)

// Where several regions write, their logs interleave differently, and one offset does not say what a group has read. What it has read is a
// vector: by origin, the last position (provenance.Held). It follows from the group's offset and the index of the region. The group resumes in
// another region at the first record that is not in it. Some that come after it may have been read as well: Reader leaves them out.

// region is what is known of the records of one region.
type region struct {
	*upstream
	states, indexes *tail
	parts           map[connect.TopicPartition]*part
	index           index
}

func (g *region) Close() {
	g.admin.Close()
	g.states.client.Close()
	g.indexes.client.Close()
}

// refresh reads what is new. The states come first: what they count as held is then in the index.
func (g *region) refresh(ctx context.Context) error {
	if err := g.states.readStates(ctx, g.upstream, g.parts); err != nil {
		return err
	}
	return g.indexes.readIndex(ctx, g.index)
}

// origins returns the places of the index that are about a partition.
func (g *region) origins(tp connect.TopicPartition) map[provenance.Source]place {
	out := map[provenance.Source]place{}
	for p := range g.index {
		if o, err := parseOrigin(p.origin); err == nil && p.TopicPartition == tp {
			out[o] = p
		}
	}
	return out
}

// covered returns what a group has read that has read all of a partition before an offset. epoch is that of the record before it, -1 if it is
// not known.
func (g *region) covered(tp connect.TopicPartition, at int64, epoch int32) provenance.Held {
	own, places, seen := g.key(tp.Topic), g.origins(tp), provenance.Held{}
	if p := g.parts[tp]; p != nil {
		merge(seen, p.Held)
		for o, next := range p.Read { // all that was first written there lies before, whether it was copied or not
			merge(seen, provenance.Held{o: {Epoch: next.Epoch, Offset: next.Offset - 1}})
		}
	}
	v := provenance.Held{}
	for o := range seen {
		next, is, known := provenance.Position{}, false, true
		if p, copied := places[o]; copied {
			next, is, known = g.index.source(p, at)
		}
		switch {
		case o == own || !known:
		case is:
			v[o] = provenance.Position{Epoch: next.Epoch, Offset: next.Offset - 1}
		default: // no copy lies beyond the offset
			v[o] = seen[o]
		}
	}
	if at > 0 {
		v[own] = provenance.Position{Epoch: epoch, Offset: at - 1}
	}
	return v
}

func merge(to, from provenance.Held) {
	for o, p := range from {
		to.Note(provenance.Origin{Source: o, Position: p})
	}
}

// date gives the positions their epochs whose groups have not committed any.
func (g *region) date(tp connect.TopicPartition, v provenance.Held) {
	places := g.origins(tp)
	for o, p := range v {
		if p.Epoch < 0 {
			p.Epoch = g.index.epoch(places[o], p.Offset)
			v[o] = p
		}
	}
}

// next returns where a group that has read v resumes: at the first record that is not in it.
func (g *region) next(tp connect.TopicPartition, v provenance.Held, start, end int64) int64 {
	at := int64(0)
	if own, is := v[g.key(tp.Topic)]; is {
		at = own.Offset + 1
	}
	for o, p := range g.origins(tp) {
		read, is := v[o]
		if !is {
			read = provenance.Position{Epoch: -1, Offset: -1}
		}
		if down, found := g.index.after(p, read); found {
			at = min(at, down)
		}
	}
	return max(min(at, end), start)
}

// again returns the most records that a group reads twice if it has read v and resumes at an offset.
func (g *region) again(tp connect.TopicPartition, v provenance.Held, at int64) (n int64) {
	own := max(v[g.key(tp.Topic)].Offset+1-at, 0)
	for o, p := range g.origins(tp) {
		g.index.each(p, at, func(epoch int32, r run) {
			if read, is := v[o]; is && !(provenance.Position{Epoch: epoch, Offset: r.up}).After(read) {
				n += min(r.n, read.Offset-r.up+1)
			}
			own -= max(min(r.n, at+own-r.down), 0)
		})
	}
	return n + max(own, 0)
}

// following keeps the groups of a region in step with those of its upstreams.
type following struct {
	mesh    *mesh
	groups  filter
	regions map[string]*region
	written map[checkpointKey]checkpoint // by alias and group
	made    map[string]bool              // topics of checkpoints
	lost    atomic.Bool                  // one of them may have been deleted, with what was written
}

func (m *mesh) follow() (*following, connect.Config, error) {
	c, err := checkpointKeys.Parse(m.runner.Layout.connector(m.from[0], m.target, "MirrorCheckpointConnector"))
	if err != nil {
		return nil, c, err
	}
	groups, err := newFilter(keyGroups.Get(c), keyGroupsOut.Get(c))
	return &following{mesh: m, groups: groups, regions: map[string]*region{}, written: map[checkpointKey]checkpoint{}, made: map[string]bool{}}, c, err
}

func (f *following) Close() {
	for _, g := range f.regions {
		g.Close()
	}
}

// region returns a region with all that is new of it.
func (f *following) region(ctx context.Context, alias string) (*region, error) {
	u, err := f.mesh.reach(ctx, alias)
	if err != nil {
		return nil, err
	}
	g := f.regions[alias]
	if g != nil && g.shape() == u.shape() {
		u.admin.Close()
		return g, g.refresh(ctx)
	}
	if g != nil {
		g.Close()
		delete(f.regions, alias)
	}
	g = &region{upstream: u, parts: map[connect.TopicPartition]*part{}, index: index{}}
	var err1, err2 error
	g.states, err1 = f.mesh.runner.tail(alias, stateTopic)
	g.indexes, err2 = f.mesh.runner.tail(alias, indexTopic)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	g.states.optional, g.indexes.optional = true, true // a region that only gives has neither
	f.regions[alias] = g
	return g, g.refresh(ctx)
}

// committed is an offset of a group in an upstream.
type committed struct {
	alias, group string
	kadm.Offset
}

// memberID is what clients of franz-go commit as metadata by default. Nothing reads it, and a vector may take its place.
var memberID = regexp.MustCompile(`^$|^[A-Za-z0-9_-]{22}$|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// reading is what a group has read of a partition, in whatever region.
type reading struct {
	covered provenance.Held
	text    string // metadata of its own
}

// step is where a group resumes in the region.
type step struct {
	group string
	connect.TopicPartition
	at      int64
	again   int64 // records that it reads a second time at most
	text    string
	covered provenance.Held
	end     int64 // of the partition
}

// sharpen moves a step to the first record that the group has not read, by looking at the log. The index knows it only as far as the other regions
// have read this one.
func (f *following) sharpen(ctx context.Context, s *step) error {
	l := provenance.Log{Source: f.regions[f.mesh.target].key(s.Topic), Topic: s.Topic, Partition: s.Partition}
	unread := max(s.at, s.end)
	err := f.mesh.runner.readRange(ctx, f.mesh.target, s.TopicPartition, s.at, s.end, func(r *kgo.Record) bool {
		o, _ := l.Origin(header(r), r.ProducerID, provenance.Position{Epoch: r.LeaderEpoch, Offset: r.Offset})
		if read, is := s.covered[o.Source]; !is || o.After(read) {
			unread = r.Offset
			return false
		}
		s.at = r.Offset + 1
		return true
	})
	if err == nil {
		s.at = unread
	}
	return err
}

// look finds out where the groups of the upstreams resume in the region. It does not ask the upstreams in except. err names the
// others that cannot be reached.
func (f *following) look(ctx context.Context, except ...string) (steps []step, from []committed, err error) {
	target, err := f.region(ctx, f.mesh.target)
	if err != nil {
		return nil, nil, err
	}
	all := map[checkpointKey]*reading{}
	var away []error
	for _, alias := range append([]string{f.mesh.target}, f.mesh.from...) {
		if slices.Contains(except, alias) {
			continue
		}
		g := target
		if alias != f.mesh.target {
			if g, err = f.region(ctx, alias); err != nil {
				away = append(away, err)
				continue
			}
		}
		names, err := groupsOf(ctx, g.admin, f.groups, func(topic string) bool { return target.topics.Has(topic) && g.topics.Has(topic) })
		if err != nil {
			away = append(away, fmt.Errorf("the groups of %s: %w", alias, err))
			continue
		}
		if len(names) == 0 {
			continue
		}
		fetched := g.admin.FetchManyOffsets(ctx, names...)
		for _, group := range names {
			for _, o := range fetched[group].Fetched.Offsets().Sorted() {
				if o.At < 0 || !target.topics.Has(o.Topic) || !g.topics.Has(o.Topic) {
					continue
				}
				key := checkpointKey{group, connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}}
				if all[key] == nil {
					all[key] = &reading{covered: provenance.Held{}}
				}
				merge(all[key].covered, g.covered(key.TopicPartition, o.At, o.LeaderEpoch))
				if v, is := parseVector(o.Metadata); is {
					merge(all[key].covered, v)
				} else if !memberID.MatchString(o.Metadata) {
					all[key].text = o.Metadata
				}
				if alias != f.mesh.target {
					from = append(from, committed{alias, group, o})
				}
			}
		}
	}
	// What a group has read elsewhere may have been copied since the target was looked at. Without those copies in its index the group
	// would resume after records that it has not read.
	if err := target.refresh(ctx); err != nil {
		return nil, nil, err
	}
	starts, ends, err := bounds(ctx, target.admin, target.topics.Names()...)
	if err != nil {
		return nil, nil, err
	}
	for _, key := range slices.SortedFunc(maps.Keys(all), checkpointKey.compare) {
		if !slices.ContainsFunc(from, func(c committed) bool {
			return c.group == key.group && c.Topic == key.Topic && c.Partition == key.Partition
		}) {
			continue // it works here only
		}
		start, _ := starts.Lookup(key.Topic, key.Partition)
		end, _ := ends.Lookup(key.Topic, key.Partition)
		read := all[key]
		target.date(key.TopicPartition, read.covered)
		s := step{group: key.group, TopicPartition: key.TopicPartition, covered: read.covered, end: end.Offset, at: target.next(key.TopicPartition, read.covered, start.Offset, end.Offset), text: read.text}
		s.again = target.again(key.TopicPartition, read.covered, s.at)
		if s.text == "" {
			s.text = vectorText(read.covered)
		}
		steps = append(steps, s)
	}
	return steps, from, errors.Join(away...)
}

// id returns that of a topic of the region, as of the last look.
func (f *following) id(topic string) copyID { return copyID(f.regions[f.mesh.target].topics[topic].ID) }

// commit moves the groups that have no members in the region.
func (f *following) commit(ctx context.Context, steps []step) ([]string, error) {
	to := map[string]kadm.Offsets{}
	for _, s := range steps {
		offsets, id := to[s.group], f.regions[f.mesh.target].topics[s.Topic].ID // a topic that was created again gets no old offset
		offsets.Add(kadm.Offset{Topic: s.Topic, TopicID: id, Partition: s.Partition, At: s.at, LeaderEpoch: -1, Metadata: s.text})
		to[s.group] = offsets
	}
	return moveGroups(ctx, f.regions[f.mesh.target].client, to)
}

// followGroups writes checkpoints, and moves groups if it is asked to, until ctx ends.
func (m *mesh) followGroups(ctx context.Context) {
	f, c, err := m.follow()
	if err != nil {
		m.log.Error("offsets of groups are not translated", "error", err)
		return
	}
	if !keyCheckpoints.Get(c) && !keyOffsets.Get(c) {
		return
	}
	defer f.Close()
	producer, err := newWriter(m.runner.options(m.target, "producer"))
	if err != nil {
		m.log.Error("offsets of groups are not translated", "error", err)
		return
	}
	defer producer.Close()
	producer = producer.For(live.Owner{Notify: func(live.Notice) { f.lost.Store(true) }})
	seconds, pruned, before := keyCheckEvery.Get(c), time.Now(), ""
	if keyOffsets.Get(c) {
		seconds = min(seconds, keyOffsetsEvery.Get(c))
	}
	for ctx.Err() == nil {
		turn, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
		steps, from, err := f.look(turn)
		if keyCheckpoints.Get(c) {
			err = errors.Join(err, f.write(turn, producer, c, steps, from))
		}
		if keyOffsets.Get(c) && len(steps) > 0 {
			_, moving := f.commit(turn, steps)
			err = errors.Join(err, moving)
		}
		if g := f.regions[m.target]; g != nil && time.Since(pruned) > pruneSeconds*time.Second {
			if t, opening := m.runner.tail(m.target, indexTopic); opening == nil {
				same, none := func(topic string) string { return topic }, func(string) bool { return false }
				err = errors.Join(err, t.prune(turn, g.admin, same, none))
				t.client.Close()
			}
			pruned = time.Now()
		}
		cancel()
		if text := fmt.Sprint(err); err != nil && ctx.Err() == nil && text != before {
			m.log.Warn("offsets of groups are not in step; each round tries again", "error", err)
			before = text
		} else if err == nil {
			before = ""
		}
		select {
		case <-time.After(time.Duration(seconds) * time.Second):
		case <-ctx.Done():
		}
	}
}

// write writes the checkpoints that are new, by upstream.
func (f *following) write(ctx context.Context, producer *live.Writer, c connect.Config, steps []step, from []committed) error {
	if f.lost.Swap(false) {
		clear(f.written)
		clear(f.made)
	}
	at := map[checkpointKey]int64{}
	for _, s := range steps {
		at[checkpointKey{s.group, s.TopicPartition}] = s.at
	}
	var records []*kgo.Record
	for _, o := range from {
		tp := connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		p := checkpoint{o.group, tp, o.At, at[checkpointKey{o.group, tp}], o.Metadata, f.id(o.Topic)}
		key := checkpointKey{o.alias + "\x00" + o.group, tp}
		if f.written[key] == p {
			continue
		}
		topic := f.mesh.flow.policy.checkpoints(o.alias)
		if !f.made[topic] {
			if err := ensureCompacted(ctx, f.regions[f.mesh.target].admin, topic, keyCheckReplicas, c); err != nil {
				return err
			}
			f.made[topic] = true
		}
		f.written[key] = p
		k, v := p.encode()
		records = append(records, p.copy.record(topic, k, v))
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		f.lost.Store(true)
		return fmt.Errorf("writing checkpoints: %w", err)
	}
	return nil
}
