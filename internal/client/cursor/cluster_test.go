package cursor_test

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/cursor"
)

const (
	name          = "t"
	maxPartitions = 4
	// assignedPartitions are those of a consumer that neither joins nor follows.
	assignedPartitions = 2
)

func partition(n int) cursor.Partition { return cursor.Partition{Topic: name, Partition: int32(n)} }

// cluster is one topic and one group.
type cluster struct {
	topic  *topic // nil while it is deleted
	former *topic // brokers with old metadata still name it
	topics byte   // that were created
	byName bool   // the coordinator takes offsets by the topic's name, as before Kafka 4.2

	generation int32
	members    map[string]bool
	joins      int
	owners     map[cursor.Partition]tenure
	tenures    int
}

// tenure is the last assignment of a partition.
type tenure struct {
	consumer *consumer // nil once it has ended
	number   int
}

type topic struct {
	id   cursor.TopicID
	logs []*log
}

// record is a record, with its line in the ledger.
type record struct {
	offset          int64
	epoch           int32
	large           bool // no client unpacks it
	taken, finished bool // by any owner
}

// log is a partition, with the ledger of its records.
type log struct {
	name       string
	id         cursor.TopicID
	records    []*record
	start, end int64
	cuts       []int64 // the end of each leader epoch but the current one
	compacted  []int64
	committed  cursor.Position // the group's offset

	begun bool  // the group has a start that no owner may move
	floor int64 // records before it need not be read, because of a start, a seek or a notice
}

func (l *log) epoch() int32 { return int32(len(l.cuts)) }

// endOf is OffsetForLeaderEpoch.
func (l *log) endOf(epoch int32) int64 {
	if epoch < 0 || epoch >= l.epoch() {
		return l.end
	}
	return slices.Min(l.cuts[epoch:])
}

func (l *log) from(offset int64) []*record {
	i := slices.IndexFunc(l.records, func(rec *record) bool { return rec.offset >= offset })
	if i < 0 {
		return nil
	}
	return l.records[i:]
}

// at returns what a leader lists for an offset.
func (l *log) at(offset int64) cursor.Position {
	if next := l.from(offset); len(next) > 0 {
		return cursor.Position{Offset: offset, Epoch: next[0].epoch}
	}
	return cursor.Position{Offset: offset, Epoch: l.epoch()}
}

// check is the ledger: a consumer that goes on at a position must leave out no record that is still wanted.
func (l *log) check(r *run, what string, at cursor.Position, served func(*record) bool) {
	for _, rec := range l.from(l.floor) {
		if rec.offset < min(at.Offset, l.endOf(at.Epoch)) && !served(rec) {
			r.violated("%s, %v in %s passes the record at %d", what, at, l.name, rec.offset)
		}
	}
}

// begin notes the position from which a consumer reads, or which it commits. The first one is the group's start.
func (l *log) begin(r *run, c *consumer, p cursor.Partition, offset int64, lasts bool) {
	l.floor = max(l.floor, min(offset, c.sought[p]))
	outlived := slices.ContainsFunc(c.readIn, func(id cursor.TopicID) bool { return id != l.id })
	if !l.begun && !outlived && r.policy.Reset.SkipsAhead() {
		l.floor = max(l.floor, offset)
	}
	l.begun = l.begun || lasts
}

// logOf returns the log of a partition, or nil.
func (r *run) logOf(p cursor.Partition) *log {
	if r.topic == nil || int(p.Partition) >= len(r.topic.logs) {
		return nil
	}
	return r.topic.logs[p.Partition]
}

// anyLog returns a log, or one that belongs to no topic.
func (r *run) anyLog() *log {
	if r.topic == nil {
		return &log{}
	}
	return pick(r, r.topic.logs...)
}

func (r *run) create() {
	r.topics++
	r.topic = &topic{id: cursor.TopicID{r.topics}}
	for range 1 + r.IntN(3) {
		r.grow()
	}
}

func (r *run) grow() {
	if t := r.topic; t != nil && len(t.logs) < maxPartitions {
		t.logs = append(t.logs, &log{name: fmt.Sprintf("t#%d-%d", t.id[0], len(t.logs)), id: t.id, committed: cursor.Nowhere})
		r.log("%s is created", t.logs[len(t.logs)-1].name)
	}
}

// replace deletes the topic, creates it again, or does both.
func (r *run) replace() {
	if r.byName && slices.ContainsFunc(r.consumers, func(c *consumer) bool { return len(c.committing) > 0 }) {
		return // see the package comment
	}
	if r.topic != nil {
		r.log("the topic is deleted")
		r.former, r.topic = r.topic, nil
	}
	if r.IntN(3) > 0 {
		r.create()
		for range r.IntN(12) {
			r.write()
		}
	}
}

func (r *run) write() {
	l := r.anyLog()
	for range 1 + r.IntN(3) {
		l.records = append(l.records, &record{offset: l.end, epoch: l.epoch(), large: r.sometimes(40)})
		l.end++
	}
}

// trim is retention.
func (r *run) trim() {
	l := r.anyLog()
	l.start += r.Int64N(l.end - l.start + 1)
	l.records = l.from(l.start)
	r.log("%s starts at %d of %d", l.name, l.start, l.end)
}

// truncate is an unclean election.
func (r *run) truncate() {
	l := r.anyLog()
	l.end = max(l.start, l.end-r.Int64N(8))
	l.records = slices.Clone(l.records[:len(l.records)-len(l.from(l.end))])
	l.cuts = append(l.cuts, l.end)
	r.log("%s is cut at %d, and has the epoch %d", l.name, l.end, l.epoch())
}

func (r *run) compact() {
	if l := r.anyLog(); len(l.records) > 0 {
		i := r.IntN(len(l.records))
		l.compacted = append(l.compacted, l.records[i].offset)
		l.records = slices.Concat(l.records[:i], l.records[i+1:])
	}
}

// describe is Metadata. The answer may be that of a broker that has not seen the last deletion.
func (r *run) describe(mayLag bool) cursor.Topic {
	t := r.topic
	if mayLag && r.former != nil && r.sometimes(30) {
		t = r.former
	}
	switch {
	case r.sometimes(30):
		return cursor.Topic{Err: kerr.RequestTimedOut}
	case t == nil:
		return cursor.Topic{Err: kerr.UnknownTopicOrPartition}
	}
	return cursor.Topic{ID: t.id, Partitions: int32(len(t.logs))}
}

// store is OffsetCommit for one partition. held is the tenure in which the consumer got it.
func (r *run) store(c *consumer, as cursor.Member, commit cursor.Commit, held int) error {
	l := r.logOf(commit.Partition)
	switch {
	case r.grouped && !r.members[as.ID]:
		return kerr.UnknownMemberID
	case r.grouped && as.Generation != r.generation:
		return kerr.IllegalGeneration
	case l == nil:
		return kerr.UnknownTopicOrPartition
	case !r.byName && commit.TopicID != l.id:
		return kerr.UnknownTopicID
	}
	r.log("%s commits %v in %s", c.name, commit.At, l.name)
	if commit.TopicID != l.id {
		r.violated("3: %s commits an offset of t#%d in %s", c.name, commit.TopicID[0], l.name)
	}
	if r.grouped && r.owners[commit.Partition].number != held {
		r.violated("4: %s commits in %s after it was assigned again", c.name, l.name)
	}
	l.begin(r, c, commit.Partition, commit.At.Offset, true)
	l.check(r, "2: a commit", commit.At, func(rec *record) bool { return rec.finished })
	l.committed = commit.At
	return nil
}

// reads reports whether the group has given a partition to a consumer.
func (r *run) reads(p cursor.Partition, c *consumer) bool {
	return r.logOf(p) != nil && (!r.grouped || r.owners[p].consumer == c)
}

// join adds a member.
func (r *run) join() string {
	if r.members == nil {
		r.members, r.owners = map[string]bool{}, map[cursor.Partition]tenure{}
	}
	r.joins++
	id := fmt.Sprint("m", r.joins)
	r.members[id] = true
	return id
}

// grant gives a partition to a consumer.
func (r *run) grant(c *consumer, p cursor.Partition) {
	r.tenures++
	r.owners[p] = tenure{c, r.tenures}
}

// release ends the tenures of a consumer in some partitions.
func (r *run) release(c *consumer, partitions []cursor.Partition) {
	for _, p := range partitions {
		if t := r.owners[p]; t.consumer == c {
			r.owners[p] = tenure{number: t.number}
		}
	}
}

// assign ends a rebalance, which gives a member partitions that have no owner.
func (r *run) assign(c *consumer) {
	if !r.grouped || r.topic == nil || !r.members[c.as.ID] || len(c.callbacks) > 0 {
		return
	}
	var added []cursor.Partition
	for n := range r.topic.logs {
		if p := partition(n); r.owners[p].consumer == nil && !r.sometimes(3) {
			r.grant(c, p)
			added = append(added, p)
		}
	}
	if len(added) > 0 {
		r.generation++
		c.as.Generation = r.generation
		c.queueAssigned(added)
	}
}

// revoke begins a rebalance.
func (r *run) revoke(c *consumer) {
	if all := c.table.Assigned(); r.grouped && len(all) > 0 && len(c.callbacks) == 0 {
		if !r.eager {
			all = []cursor.Partition{pick(r, all...)}
		}
		c.queueRevoked(all)
	}
}

// drop ends the session of a member, which goes on until its next heartbeat.
func (r *run) drop(c *consumer) {
	if r.grouped {
		r.log("%s is dropped as %s", c.name, c.as.ID)
		delete(r.members, c.as.ID)
		for n := range maxPartitions {
			r.release(c, []cursor.Partition{partition(n)})
		}
	}
}

// restart kills a process, and starts another.
func (r *run) restart(c *consumer) {
	r.log("%s is killed", c.name)
	r.drop(c)
	n := slices.Index(r.consumers, c)
	r.consumers[n] = r.start(n)
}
