package streams

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// tombstonesKept is how long a changelog is certain to keep tombstones: delete.retention.ms, less an hour.
const tombstonesKept = 23 * time.Hour

// renewalInterval is how often the positions of stores that are up to date get a new date. Without that, a store that has had no
// write for tombstonesKept would be restored from the start.
const renewalInterval = 10 * time.Minute

// renewPositions renews the positions of the worker's tasks, between turns. While it is a member, nobody else writes their changelogs.
func (w *worker) renewPositions(ctx context.Context) error {
	if time.Since(w.renewed) < renewalInterval {
		return nil
	}
	w.renewed = time.Now()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if !isMember(ctx, w.client) {
		return nil
	}
	for id, t := range w.tasks {
		if t.unwritten() { // its stores have uncommitted changes
			continue
		}
		w.instance.mu.Lock()
		kept := maps.Clone(w.kept[id])
		w.instance.mu.Unlock()
		for changelog, next := range kept {
			if err := w.savePosition(t.db, id, changelog, next); err != nil {
				return err
			}
		}
		if err := t.db.Commit(); err != nil {
			return err
		}
	}
	return nil
}

// renewStandbys renews the positions of the standby stores that are at the end of their changelogs.
func (i *instance) renewStandbys(ctx context.Context, held map[taskID]*standby) error {
	var changelogs []kafka.TopicPartition
	for id, s := range held {
		for topic := range s.logs {
			changelogs = append(changelogs, kafka.TopicPartition{Topic: topic, Partition: id.partition})
		}
	}
	if len(changelogs) == 0 {
		return nil
	}
	ends, err := i.offsetsAt(ctx, changelogs, kafka.TimestampLatest)
	if err != nil { // the fetches report it
		return nil
	}
	for id, s := range held {
		for topic, p := range s.logs {
			tp := kafka.TopicPartition{Topic: topic, Partition: id.partition}
			if p.next != ends[tp] {
				continue
			}
			if err := errors.Join(i.savePosition(s.db, id, p.name, p.next), s.db.Commit()); err != nil {
				return err
			}
		}
	}
	return nil
}

// placement is the position of a task's store in its changelog.
type placement struct {
	store     state.Store
	name      string // of the changelog, without the application id
	next, end int64
	total     int64
	began     time.Time // when the changelog was first read
	told      time.Time // when the log last had a line about it
}

// tells reports whether the log gets a line: at the end of a restore that took longer than a second, and every ten seconds on the way.
func (p *placement) tells(now time.Time, ended bool) bool {
	if ended {
		return now.Sub(p.began) > time.Second
	}
	if now.Sub(p.told) < 10*time.Second {
		return false
	}
	p.told = now
	return true
}

// placements returns the positions of a task in its changelogs, by their full names. It clears a store that cannot be restored from
// its position. The end is the high watermark, because the last owner's transaction may be committed before its marker is written.
func (i *instance) placements(ctx context.Context, id taskID, t *Task, db state.DB) (map[string]*placement, error) {
	all, topics := map[string]*placement{}, []string{}
	for name, store := range t.stores {
		topic := i.name(name+"-changelog", true)
		all[topic], topics = &placement{store: store, name: name + "-changelog"}, append(topics, topic)
	}
	if len(topics) == 0 {
		return all, nil
	}
	starts, err := i.admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	ends, err := i.admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for topic, p := range all {
		start, end, err := bounds(topic, id.partition, starts, ends)
		if err != nil {
			return nil, err
		}
		at := int64(-1)
		if value, found, err := db.Get(i.positionKey(p.name, id.partition)); err != nil {
			return nil, err
		} else if found && len(value) == 16 && time.Since(time.UnixMilli(int64(binary.BigEndian.Uint64(value[8:])))) < tombstonesKept {
			at = int64(binary.BigEndian.Uint64(value))
		}
		same, err := i.adopt(db, topic, id.partition)
		if err != nil {
			return nil, err
		}
		promoted, err := adoptEpoch(db, topic, id.partition, ends[topic][id.partition].LeaderEpoch)
		if err != nil {
			return nil, err
		}
		if at > 0 && same && promoted {
			i.config.log().Info("streams: restoring a store from the start, because a failover may have replaced records of its changelog",
				"topic", topic, "partition", id.partition)
		} else if at > 0 && !same || at > end {
			// Verdict: elsewhere: The producer, an upstream task or an operator has broken the order, the partitioning or the changelog.
			i.config.log().Warn("streams: the changelog topic of a state store was deleted or truncated. The local store is discarded "+
				"and restored from the current changelog, so state that the changelog no longer has is lost",
				"topic", topic, "partition", id.partition)
		}
		fits, err := state.Fits(p.store)
		if err != nil {
			return nil, err
		}
		if !same || promoted || !fits || at < start || at > end {
			if err := errors.Join(p.store.Clear(), db.Delete(i.positionKey(p.name, id.partition))); err != nil {
				return nil, err
			}
			at = start
		}
		p.next, p.end, p.total = at, end, end-at
	}
	return all, nil
}

// adopt stores the id of a changelog, and reports whether the store has followed the same topic so far. A store of an earlier release
// has no id, and counts as one of this topic.
func (i *instance) adopt(db state.DB, topic string, partition int32) (same bool, err error) {
	key, now := changelogIDKey(topic, partition), i.topicIDs[topic]
	before, found, err := db.Get(key)
	if err != nil || now == [16]byte{} {
		return true, err
	}
	return !found || bytes.Equal(before, now[:]), db.Set(key, now[:])
}

// bounds returns the first and the next offset of a changelog. Its error has the cluster's error: a change of the leader passes.
func bounds(topic string, partition int32, starts, ends kadm.ListedOffsets) (first, next int64, err error) {
	start, ok := starts.Lookup(topic, partition)
	end, ok2 := ends.Lookup(topic, partition)
	if err = errors.Join(start.Err, end.Err); err == nil && !(ok && ok2) {
		err = kerr.UnknownTopicOrPartition // not known to every broker yet
	}
	if err != nil {
		return 0, 0, fmt.Errorf("the changelog %s has no offsets for partition %d: %w", topic, partition, err)
	}
	return start.Offset, end.Offset, nil
}

// catchUp reads the changelogs of a task from its positions to their ends. It commits as it reads, so that an interruption
// keeps the progress.
func (w *worker) catchUp(ctx context.Context, id taskID, t *Task, db state.DB) error {
	all, err := w.placements(ctx, id, t, db)
	if err != nil {
		return err
	}
	defer func() {
		w.instance.mu.Lock()
		defer w.instance.mu.Unlock()
		for _, p := range all {
			delete(w.restores, p)
		}
	}()
	var behind []string
	for topic, p := range all {
		if p.next < p.end {
			p.began, p.told = time.Now(), time.Now()
			behind = append(behind, topic)
			w.restoring(topic, id, p, false)
		}
	}
	if len(behind) > 0 {
		client, err := serially(transport.NewClient, w.options...) // the fetches of one client queue behind each other
		if err != nil {
			return err
		}
		defer client.Close()
		for _, topic := range behind {
			if err := w.readChangelog(ctx, w.tail(client, topic), id, all[topic], db); err != nil {
				return restartIfChanged(err)
			}
		}
	}
	for _, p := range all {
		if err := w.savePosition(db, id, p.name, p.next); err != nil {
			return err
		}
	}
	return db.Commit()
}

// readChangelog brings one store to the end of its changelog.
func (i *instance) readChangelog(ctx context.Context, tail *scan.Tail, id taskID, p *placement, db state.DB) error {
	told := time.Now()
	err := tail.Read(ctx, []scan.Range{{Partition: id.partition, From: p.next, To: p.end}}, func(part scan.Part) error {
		if err := i.restore(db, id, p, part.Records, part.Next); err != nil {
			return err
		}
		if err := db.Commit(); err != nil {
			return err
		}
		if ended := p.next >= p.end; ended || time.Since(told) > time.Second {
			told = time.Now()
			i.restoring(tail.Topic, id, p, ended)
		}
		return nil
	})
	if errors.Is(err, scan.ErrTruncated) { // the store may have records that the changelog has lost
		return errors.Join(err, p.store.Clear(), db.Delete(i.positionKey(p.name, id.partition)), db.Commit())
	}
	return err
}

// restore takes records of a changelog into its store, and saves the position after them. The caller commits.
func (i *instance) restore(db state.DB, id taskID, p *placement, records []*kgo.Record, next int64) error {
	for _, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		if err := p.store.Restore(r.Key, r.Value, r.Timestamp.UnixMilli()); err != nil {
			return err
		}
	}
	i.app.counts.restored.Add(int64(len(records)))
	p.next = next
	return i.savePosition(db, id, p.name, p.next)
}

func (i *instance) restoring(topic string, id taskID, p *placement, ended bool) {
	r := Restoring{Topic: topic, Partition: id.partition, Done: p.total - max(0, p.end-p.next), Total: p.total, Ended: ended}
	i.mu.Lock()
	i.restores[p] = r
	i.mu.Unlock()
	if i.config.OnRestore != nil {
		i.config.OnRestore(r)
		return
	}
	if now := time.Now(); !p.tells(now, ended) {
		return
	} else if ended {
		i.config.log().Info("streams: restored a state store",
			"topic", r.Topic, "partition", r.Partition, "records", r.Total, "took", now.Sub(p.began).Round(time.Millisecond))
	} else {
		i.config.log().Info("streams: restoring a state store",
			"topic", r.Topic, "partition", r.Partition, "done", r.Done, "total", r.Total, "share", fmt.Sprintf("%d%%", 100*r.Done/max(r.Total, 1)))
	}
}
