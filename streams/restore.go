package streams

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams/state"
)

// tombstonesKept is how long a changelog surely keeps deletions: delete.retention.ms, less an hour.
const tombstonesKept = 23 * time.Hour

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
		if at > 0 && !same || at > end {
			i.config.log().Warn("streams: dropping a store whose changelog was deleted; only what the new changelog has is restored",
				"topic", topic, "partition", id.partition)
		}
		if !same || at < start || at > end {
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
	from, left := map[string]map[int32]kgo.Offset{}, map[string]bool{}
	for topic, p := range all {
		if p.next < p.end {
			p.began, p.told = time.Now(), time.Now()
			from[topic], left[topic] = map[int32]kgo.Offset{id.partition: kgo.NewOffset().At(p.next)}, true
			w.restoring(topic, id, p, false)
		}
	}
	if len(left) > 0 {
		client, err := kgo.NewClient(append(w.options, kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())...)
		if err != nil {
			return err
		}
		defer client.Close()
		told := time.Now()
		for len(left) > 0 {
			short, cancel := context.WithTimeout(ctx, quiet)
			fetches := client.PollRecords(short, 50_000)
			cancel()
			if err := fetches.Err(); err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
				return err
			}
			if fetches.NumRecords() == 0 {
				for topic := range left {
					if p := all[topic]; w.vacant(ctx, topic, id.partition, p.next, p.end) {
						p.next = p.end
					}
				}
			}
			if err := w.restore(fetches, func(string, int32) (*placement, taskID, state.DB) { return nil, id, db }, all); err != nil {
				return err
			}
			tell := time.Since(told) > time.Second
			for topic := range left {
				p := all[topic]
				if p.next >= p.end {
					delete(left, topic)
					w.restoring(topic, id, p, true)
				} else if tell {
					w.restoring(topic, id, p, false)
				}
			}
			if tell {
				told = time.Now()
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

// restore takes fetched records of changelogs into their stores, and commits.
func (i *instance) restore(fetches kgo.Fetches, find func(topic string, partition int32) (*placement, taskID, state.DB), all map[string]*placement) error {
	var err error
	touched := map[state.DB]bool{}
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 || err != nil {
			return
		}
		p, id, db := find(f.Topic, f.Partition)
		if p == nil {
			p = all[f.Topic]
		}
		if p == nil || db == nil {
			return
		}
		for _, r := range f.Records {
			if !r.Attrs.IsControl() {
				if err = p.store.Restore(r.Key, r.Value, r.Timestamp.UnixMilli()); err != nil {
					return
				}
			}
		}
		i.app.counts.restored.Add(int64(len(f.Records)))
		p.next = f.Records[len(f.Records)-1].Offset + 1
		err = i.savePosition(db, id, p.name, p.next)
		touched[db] = true
	})
	for db := range touched {
		if err == nil {
			err = db.Commit()
		}
	}
	return err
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
		i.config.log().Info("streams: read a store back", "topic", r.Topic, "partition", r.Partition, "records", r.Total, "took", now.Sub(p.began).Round(time.Millisecond))
	} else {
		i.config.log().Info("streams: reading a store back", "topic", r.Topic, "partition", r.Partition, "done", r.Done, "total", r.Total, "share", fmt.Sprintf("%d%%", 100*r.Done/max(r.Total, 1)))
	}
}
