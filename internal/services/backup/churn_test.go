package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// churning is a steady source with a second topic, which a test replaces. Each topic has a group of its name.
type churning struct {
	steady
	name   string
	id     byte
	purged int64 // the log start of the second topic
}

func (s *churning) view(ctx context.Context) (*view, error) {
	v, err := s.steady.view(ctx)
	v.topics[s.name] = topicView{kafka.TopicID{2, s.id}, 1, make([]leader, 1)}
	return v, err
}

func (s *churning) topicSettings(_ context.Context, topics []string) map[string]described {
	all := map[string]described{}
	for _, name := range topics {
		all[name] = described{}
	}
	return all
}

func (s *churning) groups(_ context.Context, v *view, _ []format.Group, _ bool) (all []format.Group, _ error) {
	for _, name := range slices.Sorted(maps.Keys(v.topics)) {
		all = append(all, format.Group{Name: name, Offsets: []format.Offset{{Topic: name, Offset: s.end}}})
	}
	return all, nil
}

func (s *churning) offsets(ctx context.Context, of []*partition, which offsetKind) ([]int64, error) {
	all, err := s.steady.offsets(ctx, of, which)
	for i, p := range of {
		if which == logStart && p.topic.name == s.name {
			all[i] = s.purged
		}
	}
	return all, err
}

func (s *churning) fetch(ctx context.Context, copies []*logCopy, bytes int) (all []fetched) {
	for i := range copies {
		all = append(all, s.steady.fetch(ctx, copies[i:i+1], bytes)...)
	}
	return all
}

// churn writes an exact point, after which commits never pause. next replaces the second topic, and writes a point.
func churn(t *testing.T) (s *churning, next func(name string) *format.Point) {
	m, s := newMemory(), &churning{steady: steady{partitions: 1}, name: "first"}
	w, point := s.start(t, m)
	w.source = s
	same(t, point().Kind, format.Exact)
	s.lists, s.open = errCommitting, 1
	return s, func(name string) *format.Point {
		s.name, s.id = name, s.id+1
		number := point().Number
		same(t, must(Verify(t.Context(), m, VerifyOptions{ReadData: 1})).Faults, nil)
		return must(must(format.Open(t.Context(), m)).Point(t.Context(), number))
	}
}

func TestPointsStayLooseWhileTopicsAreCreatedAndDeleted(t *testing.T) {
	s, next := churn(t)
	for _, name := range []string{"a", "a", "z", "b", "b"} {
		p := next(name)
		same(t, p.Kind, format.Loose)
		same(t, p.Groups, []format.Group{{Name: "t", Offsets: []format.Offset{{Topic: "t", Offset: s.end - 1}}}})
		says(t, p.Reasons, fmt.Sprintf("first offsets of the groups %s,", name))
		for _, topic := range p.Topics {
			same(t, [2]int64{topic.Partitions[0].Start, topic.Partitions[0].End}, [2]int64{0, s.end})
		}
	}
}

func TestALoosePointHasNoPositionsFromANewTopic(t *testing.T) {
	_, next := churn(t)
	p := next("connect-offsets")
	same(t, p.Kind, format.Loose)
	same(t, p.Topics[0].Partitions[0].End, 0)
}

func TestANewTopicThatWasPurgedGivesNoLoosePoint(t *testing.T) {
	s, next := churn(t)
	s.purged = 1
	same(t, next("a").Kind, format.Partial)
}

func TestTheLastPointOfATopicSaysHowFarTheBackupWasBehind(t *testing.T) {
	m, source := newMemory(), &steady{partitions: 2, end: 5, removed: 2}
	w, point := source.start(t, m)
	point()
	w.source = recreated{source}
	succeeds(t, w.refresh(t.Context()))
	says(t, w.last.Reasons, "has deleted t (at least 4 records not copied)")
}
