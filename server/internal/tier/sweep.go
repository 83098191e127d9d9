package tier

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// The leaders of a deleted topic delete its objects, unless they are down. Sweep deletes what they leave, but only if a broker has seen the
// deletion in the metadata. That the cluster lacks a topic proves nothing: its controllers may have been restored from a backup, or another
// cluster may have the same id and bucket.

// deletedName is an empty object in the directory of a topic. It says that a broker has seen the topic's deletion.
const deletedName = "deleted"

// MarkDeleted notes in the store that a topic was deleted, if objects of it are left.
func (t *Tier) MarkDeleted(ctx context.Context, topic string, id kafka.TopicID) error {
	dir := t.root + topicDir(topic, id) + "/"
	err := t.options.Store.List(ctx, dir, func(Object) error { return errFound })
	if !errors.Is(err, errFound) {
		return err
	}
	return t.options.Store.Put(ctx, dir+deletedName, bytes.NewReader(nil), 0)
}

// Sweep deletes the objects of topics that are marked as deleted, once known has returned false for them for an hour, during which Sweep was
// called at least twice. known must answer from current cluster metadata. When that is uncertain, Forget restarts the hour.
func (t *Tier) Sweep(ctx context.Context, now time.Time, known func(kafka.TopicID) bool) (deleted int, err error) {
	const gracePeriod = time.Hour
	t.sweeping.Lock()
	defer t.sweeping.Unlock()
	seen := make(map[kafka.TopicID]time.Time)
	dirs := make(map[kafka.TopicID]string)
	marked := make(map[string]bool)
	last := ""
	err = t.options.Store.List(ctx, t.root, func(o Object) error {
		dir, name, ok := strings.Cut(strings.TrimPrefix(o.Key, t.root), "/")
		if name == deletedName {
			marked[dir] = true
		}
		if !ok || dir == last {
			return nil
		}
		last = dir
		if id, ours := parseTopicDir(dir); ours && !known(id) {
			seen[id], dirs[id] = now, dir
			if since, before := t.unknown[id]; before {
				seen[id] = since
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	t.unknown = seen
	for id, since := range seen {
		if now.Sub(since) < gracePeriod || known(id) {
			continue
		}
		dir := t.root + dirs[id] + "/"
		if !marked[dirs[id]] {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			t.options.Log.Warn("object storage has a topic that this cluster lacks and has no record of deleting, so its objects are "+
				"kept. After a loss or a restore of the metadata, they may be the topic's only copy; delete the directory only if "+
				"nobody needs its records", logged.TieredTopicUnknown, "directory", dir)
			continue
		}
		// A link may copy the topic again meanwhile, with the same id. The mark goes last, so that the next sweep ends an interrupted one.
		failed := t.deleteAll(ctx, dir, func(key string) bool { return key != dir+deletedName && !known(id) })
		if failed == nil {
			failed = t.options.Store.Delete(ctx, dir+deletedName)
		}
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		t.options.Log.Info("deleted the tiered segments of a deleted topic", "topic", dirs[id])
		delete(t.unknown, id)
		deleted++
	}
	return deleted, err
}

// Forget forgets which topics Sweep has not known.
func (t *Tier) Forget() {
	t.sweeping.Lock()
	defer t.sweeping.Unlock()
	clear(t.unknown)
}
