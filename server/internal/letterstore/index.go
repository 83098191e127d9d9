package letterstore

import (
	"cmp"
	json "encoding/json/v2"
	"slices"
	"unique"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The index takes about 150 bytes for a letter, and the list of a group is one response.
const (
	maxPerGroup = 100_000
	// Beyond maxInAll, only the groups that have less than an equal share of it get more letters. So full groups do not stop the others,
	// and the index still grows only with the logarithm of the number of groups.
	maxInAll = 500_000
)

// origin is the record that a letter names.
type origin struct {
	topic     kafka.TopicID
	partition int32
	offset    int64
}

// letter is a letter in the index.
type letter struct {
	id, writtenMs, originalMs int64
	topic                     unique.Handle[string]
	deliveries                int16
	rejected, resent          bool
}

// storedKey and storedValue are the stored format (doc.go).
type storedKey struct {
	Group     string `json:"group"`
	TopicID   string `json:"topicId"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

type storedValue struct {
	Topic      string        `json:"topic"`
	OriginalMs int64         `json:"originalMs"`
	Deliveries int16         `json:"deliveries"`
	Rejected   bool          `json:"rejected,omitzero"`
	Resent     *storedResend `json:"resent,omitzero"`
}

type storedResend struct {
	ID        int64 `json:"id"`
	WrittenMs int64 `json:"writtenMs"`
}

// change is a record to append. Without a value it is a tombstone.
type change struct {
	group string
	origin
	value *storedValue
}

// encode fails only for a group whose name is not UTF-8.
func (c change) encode(nowMs int64) (r record.Record, err error) {
	r.Timestamp = nowMs
	r.Key, err = json.Marshal(storedKey{c.group, c.topic.String(), c.partition, c.offset})
	if err == nil && c.value != nil {
		r.Value, err = json.Marshal(c.value)
	}
	return r, err
}

// index has the letters of all groups. It is a pure decider, and changes only by replay.
type index struct {
	groups map[string]map[origin]letter
	size   int
	// resent counts the resent letters of each group that has some. Without it: 1. a full group keeps adding letters, 2. each attempt
	// searches all letters for resent ones, 3. the other groups wait for their turn.
	resent map[string]int
}

func newIndex() index { return index{groups: map[string]map[origin]letter{}, resent: map[string]int{}} }

// replay applies a record of the topic.
func (x *index) replay(r *record.Record) {
	var key storedKey
	var value storedValue
	if json.Unmarshal(r.Key, &key) != nil || r.Value != nil && json.Unmarshal(r.Value, &value) != nil {
		return
	}
	topic, err := kafka.ParseUUID(key.TopicID)
	if err != nil {
		return
	}
	at, letters := origin{topic, key.Partition, key.Offset}, x.groups[key.Group]
	x.size -= len(letters)
	if letters[at].resent {
		x.resent[key.Group]--
	}
	if r.Value == nil {
		delete(letters, at)
	} else {
		l := letter{id: r.Offset, writtenMs: r.Timestamp, originalMs: value.OriginalMs, topic: unique.Make(value.Topic),
			deliveries: value.Deliveries, rejected: value.Rejected}
		if value.Resent != nil {
			l.id, l.writtenMs, l.resent = value.Resent.ID, value.Resent.WrittenMs, true
		}
		if letters == nil {
			letters = map[origin]letter{}
			x.groups[key.Group] = letters
		}
		letters[at] = l
	}
	x.size += len(letters)
	if letters[at].resent {
		x.resent[key.Group]++
	}
	if x.resent[key.Group] == 0 {
		delete(x.resent, key.Group)
	}
	if len(letters) == 0 {
		delete(x.groups, key.Group)
	}
}

// decide returns the records that carry out a query. It ignores the ids that the group does not have.
func (x *index) decide(q *Query) ([]change, error) {
	changes, err := x.makeSpace(q.GroupID, len(q.AddedLetters))
	if err != nil {
		return nil, err
	}
	for _, l := range q.AddedLetters {
		changes = append(changes, change{q.GroupID, origin{l.TopicID, l.Partition, l.Offset},
			&storedValue{Topic: l.Topic, OriginalMs: l.OriginalMs, Deliveries: l.Deliveries, Rejected: l.Rejected}})
	}
	if len(q.ResentIDs)+len(q.DismissedIDs) == 0 {
		return changes, nil
	}
	resent, dismissed := slices.Sorted(slices.Values(q.ResentIDs)), slices.Sorted(slices.Values(q.DismissedIDs))
	for at, l := range x.groups[q.GroupID] {
		if _, is := slices.BinarySearch(dismissed, l.id); is {
			changes = append(changes, change{q.GroupID, at, nil})
		} else if _, is := slices.BinarySearch(resent, l.id); is && !l.resent {
			changes = append(changes, change{q.GroupID, at, &storedValue{Topic: l.topic.Value(), OriginalMs: l.originalMs,
				Deliveries: l.deliveries, Rejected: l.rejected, Resent: &storedResend{l.id, l.writtenMs}}})
		}
	}
	return changes, nil
}

// makeSpace returns the tombstones of resent letters if n more letters of a group need their space, or an error if that is not enough.
func (x *index) makeSpace(group string, n int) (tombstones []change, _ error) {
	crowded := x.size+n > maxInAll
	if n == 0 || !crowded && len(x.groups[group])+n <= maxPerGroup {
		return nil, nil
	}
	own, all := len(x.groups[group])-x.resent[group]+n, x.size+n
	for _, resent := range x.resent {
		all -= resent
	}
	if own > maxPerGroup || all > maxInAll && own-n >= maxInAll/max(1, len(x.groups)) {
		return nil, kafka.PolicyViolation.Errorf("the cluster keeps at most %d dead letters of a group, or its share of %d in all; resend or "+
			"dismiss some, or give the group a dead-letter topic", maxPerGroup, maxInAll)
	}
	for name := range x.resent {
		if name != group && !crowded {
			continue
		}
		for at, l := range x.groups[name] {
			if l.resent {
				tombstones = append(tombstones, change{name, at, nil})
			}
		}
	}
	return tombstones, nil
}

// list returns the letters of a group, in the order of their ids.
func (x *index) list(group string) []wire.DescribeClusterResponseLetters {
	all := make([]wire.DescribeClusterResponseLetters, 0, len(x.groups[group]))
	for at, l := range x.groups[group] {
		all = append(all, wire.DescribeClusterResponseLetters{ID: l.id, WrittenMs: l.writtenMs, Topic: l.topic.Value(), TopicID: at.topic,
			Partition: at.partition, Offset: at.offset, Deliveries: l.deliveries, Rejected: l.rejected, Resent: l.resent})
	}
	slices.SortFunc(all, func(a, b wire.DescribeClusterResponseLetters) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Backlog is the letters of one group and topic that were neither resent nor dismissed.
type Backlog struct {
	Topic string
	Count int64
	// OldestMs is the lowest timestamp of their records. For a record without one, the time of its letter counts.
	OldestMs int64
}

// backlogs returns those of each group, in the order of their topics.
func (x *index) backlogs() map[string][]Backlog {
	all := map[string][]Backlog{}
	for group, letters := range x.groups {
		byTopic := map[unique.Handle[string]]Backlog{}
		for _, l := range letters {
			if l.resent {
				continue
			}
			ms := l.originalMs
			if ms < 0 {
				ms = l.writtenMs
			}
			b, known := byTopic[l.topic]
			if known {
				ms = min(ms, b.OldestMs)
			}
			byTopic[l.topic] = Backlog{l.topic.Value(), b.Count + 1, ms}
		}
		for _, b := range byTopic {
			all[group] = append(all[group], b)
		}
		slices.SortFunc(all[group], func(a, b Backlog) int { return cmp.Compare(a.Topic, b.Topic) })
	}
	return all
}
