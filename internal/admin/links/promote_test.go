package links

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The source ended at offset 2 when the promotion was decided.
func TestTheCheckAfterAPromotion(t *testing.T) {
	type partitions = []wire.DescribeConfigsResponseSourcePartitions
	view := func(link string, all partitions, notes ...string) *sourceView {
		return &sourceView{&wire.DescribeConfigsResponseSource{Notes: notes},
			map[string]*sourceTopic{"t": {Link: link, SourcePartitions: all}}}
	}
	const took, unknown = "took 1 record", "it is not known"
	for name, c := range map[string]struct {
		now   *sourceView
		away  error
		again bool
		want  string
	}{
		"a late record":          {now: view("", partitions{{EndOffset: 3, PromotedAt: 2}}), want: took},
		"an uncommitted one":     {now: view("", partitions{{EndOffset: 2}}, linkproto.UncommittedLate), want: "too few"},
		"one that was copied":    {now: view("", partitions{{EndOffset: 3, PromotedAt: 3}})},
		"one in a new partition": {now: view("", partitions{{EndOffset: 2}, {EndOffset: 1, PromotedAt: -1}}), want: took},
		"one of a third cluster": {now: view("far", partitions{{EndOffset: 3, PromotedAt: -1}}), want: took},
		"a swap":                 {now: view("far", partitions{{EndOffset: 3, PromotedAt: -1, LeaderEpoch: promotedEpoch}})},
		"an earlier release":     {now: view("", partitions{{EndOffset: 2, PromotedAt: -1}})},
		"no source":              {away: kerr.NetworkException, want: unknown},
		"no topic":               {now: &sourceView{new(wire.DescribeConfigsResponseSource), nil}, want: unknown},
		"no leader":              {now: view("", partitions{{ErrorCode: kafka.LeaderNotAvailable}}), want: unknown},
		"a second run":           {now: view("", partitions{{EndOffset: 2, PromotedAt: 2}}), again: true},
		"and a late record":      {now: view("", partitions{{EndOffset: 3, PromotedAt: 2}}), again: true, want: took},
		"and no end of the copy": {now: view("", partitions{{EndOffset: 2, PromotedAt: -1}}), again: true, want: unknown},
	} {
		p := promoting{Link: &Link{Name: "eu"}, chosen: localTopics{{name: "t", partitions: 1}}}
		if !c.again {
			p.chosen[0].settings, p.last = map[string]string{kafka.TopicLink: "eu"}, view("", partitions{{EndOffset: 2}})
		}
		done := Promotion{Findings: p.checkLate(c.now, c.away)}
		if done.Incomplete() != (c.want != "") || !strings.Contains(fmt.Sprint(done.Findings), c.want) {
			t.Errorf("%s: got %v, want %q", name, done.Findings, c.want)
		}
	}
}

func TestAGroupWithoutAStateBlocks(t *testing.T) {
	source := &wire.DescribeConfigsResponseSource{SourceGroups: []wire.DescribeConfigsResponseSourceGroups{{GroupID: "app"}}}
	l, all := Link{Settings: map[string]string{kafka.LinkGroups: "app"}}, findings{}
	if l.checkGroups(&all, &evidence{now: snapshot{source: &sourceView{DescribeConfigsResponseSource: source}}}); len(blocking(all)) != 1 {
		t.Errorf("got %v", all)
	}
}

func TestAForcedPromotionCountsWhatAPausedCopyLacks(t *testing.T) {
	theirs := &sourceTopic{SourcePartitions: []wire.DescribeConfigsResponseSourcePartitions{{EndOffset: 8, StableOffset: 8}}}
	now := snapshot{source: &sourceView{topics: map[string]*sourceTopic{"t": theirs}}}
	e, all := &evidence{Choice: Choice{Force: true}, before: now, now: now}, findings{}
	new(Link).checkCopy(&all, localTopic{name: "t"}, Topic{State: Paused, Partitions: []Partition{{End: new(int64(5))}}}, e)
	if !strings.Contains(fmt.Sprint(all), "3 records behind") {
		t.Errorf("got %v", all)
	}
}
