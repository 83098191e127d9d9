package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// topic is a topic that the writer copies.
type topic struct {
	name       string
	id         kafka.TopicID
	role       role
	partitions []*partition
	hidden     bool // the user may no longer describe it

	linked      bool
	settings    *format.TopicSettings // the last that were read, or nil
	settingsErr error                 // of the last reading
}

func (t *topic) setting(key string) string {
	if t.settings == nil {
		return ""
	}
	return t.settings.Value(key)
}

func (t *topic) compacted() bool { return strings.Contains(t.setting("cleanup.policy"), "compact") }

// deleteRetention is how long the source keeps a tombstone.
func (t *topic) deleteRetention() time.Duration {
	ms, err := strconv.ParseInt(t.setting("delete.retention.ms"), 10, 64)
	if err != nil {
		return day
	}
	return amount.Millis(ms)
}

// lag returns how many of the known offsets are not copied.
func (t *topic) lag() (offsets int64) {
	for _, p := range t.partitions {
		if p.current != nil {
			offsets += max(0, p.high-p.current.Next)
		}
	}
	return offsets
}

type partition struct {
	topic  *topic
	index  int32
	leader leader
	high   int64 // the last known high watermark

	current  *logCopy // nil until the log start is known
	renewal  *logCopy // replaces current when it has caught up
	renewNow bool
	origin   origin
	copiedTo int64 // the end of the copy that was given up, if origin is afterDamage
	keySeen  bool  // recognize has examined the first record key
	startErr error // why there is no copy
}

// origin says when the backup first saw a partition, and so what it means if its first records are gone.
type origin int

const (
	fromStart   origin = iota // before the backup's first point, or in an earlier run
	inNewTopic                // they were missed, or the topic was restored, hidden or not selected before
	added                     // to a topic that was being copied: they were missed
	afterDamage               // its copy was given up: those after copiedTo were missed
)

func (p *partition) name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: p.topic.name, Partition: p.index}
}

func (p *partition) failed(err error) error { return fmt.Errorf("%s: %w", p.name(), err) }

// copies yields the current copy and the renewal, if they exist.
func (p *partition) copies(yield func(*logCopy) bool) {
	if p.current != nil && yield(p.current) && p.renewal != nil {
		yield(p.renewal)
	}
}

var (
	errNoLeader   = errors.New("the partition has no leader")
	errNoResponse = errors.New("the leader has not answered")
)

// problem returns why the partition cannot be part of an attempt, or nil.
func (p *partition) problem() error {
	switch t := p.topic; {
	case t.hidden:
		return fmt.Errorf("%w: DESCRIBE on the topic %s", errDenied, t.name)
	case t.settings == nil:
		return cmp.Or(t.settingsErr, errChanged)
	case p.leader.node < 0:
		return p.failed(errNoLeader)
	case p.current == nil:
		return cmp.Or(p.startErr, p.failed(errNoResponse))
	case p.current.err != nil || p.current.checked != p.leader:
		return p.failed(cmp.Or(p.current.err, errNoResponse))
	}
	return nil
}

func (w *writer) addTopic(name string, id kafka.TopicID) *topic {
	t := &topic{name: name, id: id}
	if w.patterns.positions.Match(name) {
		t.role = positions
	} else if w.patterns.schemas.Match(name) {
		t.role = schemas
	}
	w.topics[name] = t
	return t
}

func (t *topic) addPartition() *partition {
	p := &partition{topic: t, index: int32(len(t.partitions)), leader: noLeader}
	t.partitions = append(t.partitions, p)
	return p
}

func (w *writer) topicNames() []string { return slices.Sorted(maps.Keys(w.topics)) }

func (w *writer) listPartitions() {
	w.partitions = make([]*partition, 0, len(w.partitions))
	for _, name := range w.topicNames() {
		w.partitions = append(w.partitions, w.topics[name].partitions...)
	}
}

// refresh reads the metadata, and brings the topics in step with it.
func (w *writer) refresh(ctx context.Context) error {
	v, err := w.source.view(ctx)
	if err != nil {
		return err
	}
	if err := w.sameCluster(v); err != nil {
		w.fatal = err
		return err
	}
	if err := w.retireTopics(ctx, v); err != nil {
		return err
	}
	var undescribed []string
	for name, seen := range v.topics {
		t, since := w.topics[name], added
		if t == nil {
			t, since = w.addTopic(name, seen.id), inNewTopic
		}
		if w.number == 1 {
			since = fromStart
		}
		for len(t.partitions) < len(seen.leaders) {
			t.addPartition().origin = since
		}
		if t.settings == nil {
			undescribed = append(undescribed, name)
		}
	}
	w.view = v
	w.listPartitions()
	for _, p := range w.partitions {
		p.leader = noLeader
		if leaders := v.topics[p.topic.name].leaders; int(p.index) < len(leaders) {
			p.leader = leaders[p.index]
		}
	}
	w.describeTopics(ctx, undescribed)
	w.abandonBroken() // not earlier: for a deleted topic or a lost cluster, a damaged copy has more than an empty one
	w.beginCopies(ctx)
	return nil
}

func (w *writer) sameCluster(v *view) error {
	if v.clusterID == w.identity.ClusterID {
		return nil
	}
	return fmt.Errorf("%s is a backup of the cluster %s, and this cluster is %s; give each cluster its own location",
		w.Store, w.identity.ClusterID, v.clusterID)
}

// retireTopics retires the topics that were deleted (rule 8a).
func (w *writer) retireTopics(ctx context.Context, v *view) error {
	var gone []string
	for name, t := range w.topics {
		t.hidden = false
		if v.topics[name].id != t.id {
			gone = append(gone, name)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	hidden, err := w.source.hidden(ctx, gone)
	for _, name := range hidden {
		w.topics[name].hidden = true
	}
	if gone = slices.DeleteFunc(gone, func(name string) bool { return w.topics[name].hidden }); err != nil || len(gone) == 0 {
		return err
	}
	all, err := w.source.views(ctx, v) // one broker may have old metadata
	for _, other := range all {
		if slices.ContainsFunc(gone, func(name string) bool { return other.topics[name].id == w.topics[name].id }) {
			return errChanged
		}
	}
	if err != nil {
		return err
	}
	slices.Sort(gone)
	return w.retire(ctx, gone)
}

// retire writes a last point with deleted topics, from which they can be restored, and then forgets them.
func (w *writer) retire(ctx context.Context, gone []string) error {
	texts := slices.Clone(gone)
	for i, name := range gone {
		t := w.topics[name]
		w.deleted = append(w.deleted, format.Deleted{Name: name, ID: t.id, Time: w.now(), Point: w.number})
		if lag := t.lag(); lag > 0 {
			texts[i] += fmt.Sprintf(" (at least %s not copied)", amount.Of(lag, "record"))
		}
	}
	why := fmt.Errorf("the source has deleted %s", kafka.SomeOf(texts))
	if w.rounds == 0 { // this run has fetched nothing, and a killed one may have lost what it had fetched
		why = fmt.Errorf("%w while the backup was stopped, so the last records may be missing", why)
	}
	if err := w.write(ctx, w.partialCut(), why); err != nil {
		return err
	}
	for _, name := range gone {
		delete(w.topics, name)
	}
	w.groups = w.ofCopiedTopics(w.groups)
	w.evaluator = evaluator{settled: w.withoutRetired(w.evaluator.settled), waiting: w.withoutRetired(w.evaluator.waiting)}
	return nil
}

// withoutRetired returns what a cut has of the writer's topics. c may be nil.
func (w *writer) withoutRetired(c *cut) *cut {
	if c == nil {
		return nil
	}
	spans := slices.DeleteFunc(slices.Clone(c.spans), func(s span) bool { return w.topics[s.name.Topic] == nil })
	return &cut{c.kind, c.time, spans, w.ofCopiedTopics(c.groups)}
}

// ofCopiedTopics returns the offsets that groups have in the writer's topics.
func (w *writer) ofCopiedTopics(groups []format.Group) (kept []format.Group) {
	foreign := func(o format.Offset) bool {
		return w.topics[o.Topic] == nil || int(o.Partition) >= len(w.topics[o.Topic].partitions)
	}
	for _, g := range groups {
		if slices.ContainsFunc(g.Offsets, foreign) {
			g.Offsets = slices.DeleteFunc(slices.Clone(g.Offsets), foreign)
		}
		if len(g.Offsets) > 0 {
			kept = append(kept, g)
		}
	}
	return kept
}

// describeTopics reads the settings of topics. The request goes by name, so the ids are checked afterwards.
func (w *writer) describeTopics(ctx context.Context, names []string) {
	if len(names) == 0 {
		return
	}
	all := w.source.topicSettings(ctx, names)
	v, err := w.source.view(ctx)
	if ctx.Err() != nil { // the last point has the settings of the one before
		return
	}
	for name, d := range all {
		t := w.topics[name]
		if err == nil && v.topics[name].id != t.id {
			continue
		}
		if t.settingsErr = cmp.Or(err, d.err); t.settingsErr == nil {
			d.Replicas = v.topics[name].replicas
			t.settings, t.linked = &d.TopicSettings, d.linked
		}
	}
}

const aclTopic, aclTransactionalID = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeTransactionalId

// deniedNames returns the names in DENY rules. Lists omit what the user may not describe, so the backup asks for these names.
func (w *writer) deniedNames(kind kmsg.ACLResourceType) (names []string) {
	for _, r := range w.settings.ACLs {
		if r.ResourceType == int8(kind) && r.Permission == int8(kmsg.ACLPermissionTypeDeny) && r.ResourceName != "*" {
			names = append(names, r.ResourceName)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// describeCluster reads the settings other than those of topics, and finds out which topics the user cannot see.
func (w *writer) describeCluster(ctx context.Context) {
	w.clusterWarnings, w.blind = w.source.clusterSettings(ctx, &w.settings, w.groups)
	names := slices.Concat(w.deniedNames(aclTopic), w.patterns.topics.Names(), []string{probePrefix})
	names = slices.DeleteFunc(names, func(name string) bool { return !w.patterns.selects(name) })
	hidden, err := w.source.hidden(ctx, append(names, kafka.TransactionStateTopic, kafka.ConsumerOffsetsTopic))
	w.blind = cmp.Or(w.blind, err)
	if len(hidden) == 0 {
		return
	}
	lacks := fmt.Errorf("%w: DESCRIBE on the topics %s", errDenied, strings.Replace(kafka.SomeOf(hidden), probePrefix, "*", 1))
	if slices.ContainsFunc(hidden, kafka.IsInternalTopic) {
		w.blind = lacks
	}
	w.clusterWarnings = append(w.clusterWarnings, "topics may be missing: "+lacks.Error())
}
