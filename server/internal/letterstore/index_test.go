package letterstore

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func adding(group string, offsets ...int64) *Query {
	q := &Query{GroupID: group}
	for _, offset := range offsets {
		q.AddedLetters = append(q.AddedLetters, wire.DescribeClusterRequestAddedLetters{Topic: "jobs", TopicID: kafka.TopicID{15: 1},
			Offset: offset, OriginalMs: 100 + offset, Deliveries: 6})
	}
	return q
}

func TestTheStoredFormat(t *testing.T) {
	const key = `{"group":"g","topicId":"AAAAAAAAAAAAAAAAAAAAAQ","partition":0,"offset":7}`
	x := newIndex()
	x.replay(&record.Record{Key: []byte("written while 0.10.0 led the topic")})
	for i, step := range []struct {
		query           *Query
		value, backlogs string
	}{
		{adding("g", 7), `{"topic":"jobs","originalMs":107,"deliveries":6}`, "map[g:[{jobs 1 107}]]"},
		{adding("g", 7), `{"topic":"jobs","originalMs":107,"deliveries":6}`, "map[g:[{jobs 1 107}]]"},
		{&Query{GroupID: "g", ResentIDs: []int64{1}}, `{"topic":"jobs","originalMs":107,"deliveries":6,"resent":{"id":1,"writtenMs":501}}`, "map[]"},
		{&Query{GroupID: "g", DismissedIDs: []int64{1}}, "", "map[]"},
	} {
		if foreign, _ := x.decide(&Query{GroupID: "other", DismissedIDs: []int64{0, 1}}); foreign != nil {
			t.Fatalf("another group changes %v", foreign)
		}
		changes, err := x.decide(step.query)
		if err != nil || len(changes) != 1 {
			t.Fatalf("step %d: %v, %v", i, changes, err)
		}
		r, err := changes[0].encode(500 + int64(i))
		r.Offset = int64(i)
		x.replay(&r)
		if backlogs := fmt.Sprint(x.backlogs()); err != nil || string(r.Key) != key || string(r.Value) != step.value || backlogs != step.backlogs {
			t.Errorf("step %d writes %s %s, %v, and leaves %s", i, r.Key, r.Value, err, backlogs)
		}
	}
	if x.size != 0 || len(x.groups) != 0 || len(x.resent) != 0 {
		t.Errorf("the index keeps %+v", x)
	}
}

func TestOnlyResentLettersMakeSpace(t *testing.T) {
	full := map[origin]letter{}
	for offset := range int64(maxPerGroup) {
		full[origin{offset: offset}] = letter{resent: offset == 5}
	}
	x := index{groups: map[string]map[origin]letter{"g": full}, size: len(full), resent: map[string]int{"g": 1}}
	if changes, err := x.decide(adding("g", 1)); err != nil || len(changes) != 2 || changes[0].offset != 5 || changes[0].value != nil {
		t.Errorf("one more letter: %v, %v", changes, err)
	}
	if changes, err := x.decide(adding("g", 1, 2)); kafka.CodeOf(err) != kafka.PolicyViolation || changes != nil {
		t.Errorf("two more letters: %v, %v", changes, err)
	}
	if changes, err := x.decide(adding("other", 1, 2)); err != nil || len(changes) != 2 {
		t.Errorf("another group: %v, %v", changes, err)
	}
}

func TestFullGroupsDoNotStopTheOthers(t *testing.T) {
	const groups = 10
	share := map[origin]letter{}
	for offset := range int64(maxInAll / groups) {
		share[origin{offset: offset}] = letter{}
	}
	x := newIndex()
	for i := range groups {
		x.groups[fmt.Sprint("full ", i)] = share
		x.size += len(share)
	}
	if _, err := x.decide(adding("full 0", 1)); kafka.CodeOf(err) != kafka.PolicyViolation {
		t.Errorf("a group with its share: %v", err)
	}
	for offset := range int64(3) {
		changes, err := x.decide(adding("other", offset))
		if err != nil || len(changes) != 1 {
			t.Fatalf("another group: %v, %v", changes, err)
		}
		r, _ := changes[0].encode(0)
		x.replay(&r)
	}
}
