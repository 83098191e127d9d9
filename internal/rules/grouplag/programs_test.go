package grouplag

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// program is the way in which an application commits. Its input gets one record a second.
type program struct {
	topic     string
	joins     bool
	interval  int64  // seconds between commits
	delay     int64  // seconds for which it holds each record back
	changelog string // a topic that it subscribes to, and never commits in
	standby   bool   // another member has that topic
}

func (p program) at(second, frozen int64) (*Group, []Lag) {
	commit := min(second, frozen) / p.interval * p.interval
	g := &Group{Standalone: !p.joins, LastCommit: time.Unix(1e9+commit, 0)}
	if p.joins {
		g.Members = []Member{{ID: "active"}}
	}
	lags := []Lag{{
		TopicPartition: kafka.TopicPartition{Topic: p.topic}, Members: g.Members, At: new(max(0, commit-p.delay)), Start: new(int64), End: &second,
	}}
	if p.standby {
		g.Members = append(g.Members, Member{ID: "standby"})
	}
	if p.changelog != "" {
		tp := kafka.TopicPartition{Topic: p.changelog}
		lags = append(lags, Lag{TopicPartition: tp, Members: g.Members[len(g.Members)-1:], Start: new(int64), End: &commit})
	}
	lags[0].Measure(false)
	MeasureUncommitted(lags)
	return g, lags
}

func TestProgramsAreHealthyUntilTheyFreeze(t *testing.T) {
	const frozen = 3600
	for name, c := range map[string]struct {
		program
		learnt  int64 // from this second on it is healthy
		minutes int64 // after the freeze, by which it is overdue
		want    string
	}{
		"checkpoints every 3 minutes":  {program{topic: "in", interval: 180}, 0, 11, NotRead},
		"checkpoints every 10 minutes": {program{topic: "in", interval: 600}, 0, 21, NotRead},
		"checkpoints every 20 minutes": {program{topic: "in", interval: 1200}, 1200, 41, NotRead},
		"a changelog of any name":      {program{topic: "in", joins: true, interval: 5, changelog: "state"}, 0, 11, Stuck},
		"a standby member":             {program{topic: "in", joins: true, interval: 5, changelog: "app-changelog", standby: true}, 0, 11, Stuck},
		"a numbered retry topic":       {program{topic: "in-retry-0", joins: true, interval: 5, delay: 600}, 0, 21, Stuck},
		"a retry after half an hour":   {program{topic: "in-retry-1800000", joins: true, interval: 5, delay: 1800}, 0, 41, Stuck},
	} {
		t.Run(name, func(t *testing.T) {
			var p Pace
			var f *Finding
			for second := int64(0); second <= frozen+60*c.minutes; second += 10 {
				g, lags := c.at(second, frozen)
				p.Observe(g, lags, time.Unix(1e9+second, 0))
				f = p.Evaluate(g, lags)
				if second >= c.learnt && second <= frozen && (!f.Healthy() || p.Overdue()) {
					t.Fatalf("after %d s it is %+v; overdue: %t", second, f, p.Overdue())
				}
			}
			if f.Condition != c.want || !p.Overdue() {
				t.Errorf("frozen, it is %+v; overdue: %t", f, p.Overdue())
			}
		})
	}
}

func TestAMemberThatCommitsNowhereIsStuck(t *testing.T) {
	var p Pace
	var f *Finding
	for second := int64(0); second <= 60; second += 10 {
		g, lags := program{topic: "in", joins: true, interval: 5, changelog: "payments", standby: true}.at(second, second)
		p.Observe(g, lags, time.Unix(1e9+second, 0))
		f = p.Evaluate(g, lags)
	}
	if f.Condition != Stuck {
		t.Errorf("it is %+v", f)
	}
}

func TestAChangelogIsForgottenAtTheFirstCommit(t *testing.T) {
	var p Pace
	for _, second := range []int64{100, 1000} {
		g, lags := program{topic: "in", joins: true, interval: 5, changelog: "state"}.at(second, second)
		if second == 100 {
			lags[0].At = nil
			MeasureUncommitted(lags)
		}
		p.Observe(g, lags, time.Unix(1e9+second, 0))
	}
	if p.Overdue() {
		t.Errorf("records have waited for %v", p.Delay())
	}
}

func TestAnUncompactedTopicIsAChangelogOnlyByName(t *testing.T) {
	for topic, want := range map[string]string{"payments": Stuck, "app-changelog": UpToDate} {
		var p Pace
		var f *Finding
		for second := int64(0); second <= 60; second += 10 {
			g, lags := program{topic: "in", joins: true, interval: 5, changelog: topic}.at(second, second)
			lags[1].Uncompacted = true
			MeasureUncommitted(lags)
			p.Observe(g, lags, time.Unix(1e9+second, 0))
			f = p.Evaluate(g, lags)
		}
		if f.Condition != want {
			t.Errorf("without a commit in %s it is %+v", topic, f)
		}
	}
}

func TestAnOverdueGroupIsNotHealthy(t *testing.T) {
	for _, joins := range []bool{true, false} {
		var p Pace
		for second := int64(0); second <= 1200; second += 10 {
			g, lags := program{topic: "in", joins: joins, interval: 5}.at(second, second)
			lags[0].At = new(second / 3)
			lags[0].Measure(false)
			p.Observe(g, lags, time.Unix(1e9+second, 0))
			if f := p.Evaluate(g, lags); p.Overdue() && f.Healthy() {
				t.Fatalf("after %d s it is overdue, and %+v", second, f)
			}
		}
		if !p.Overdue() {
			t.Error("it reads a third of its input, and is not overdue")
		}
	}
}

func TestANewCoordinatorCountsFromTheLastCommit(t *testing.T) {
	const now = 3600
	for name, c := range map[string]struct {
		program
		frozen  int64
		overdue bool
	}{
		"dead for 20 minutes":          {program{topic: "in", joins: true, interval: 5}, now - 1200, true},
		"dead for a minute":            {program{topic: "in", joins: true, interval: 5}, now - 60, false},
		"a retry after half an hour":   {program{topic: "in-retry-1800000", joins: true, interval: 5}, now - 1200, false},
		"checkpoints every 20 minutes": {program{topic: "in", interval: 1200}, now - 1200, false},
	} {
		var p Pace
		g, lags := c.at(now, c.frozen)
		p.Observe(g, lags, time.Unix(1e9+now, 0))
		if p.Overdue() != c.overdue {
			t.Errorf("%s: overdue is %t", name, p.Overdue())
		}
		g.LastCommit = time.Unix(1e9+now+5, 0)
		p.Observe(g, lags, time.Unix(1e9+now+10, 0))
		if p.Overdue() {
			t.Errorf("%s: it is overdue after a commit", name)
		}
	}
}

// The last commit was an hour before the takeover, which was 10 minutes ago.
func TestATimestampShortensAnInheritedWait(t *testing.T) {
	takeover := time.Unix(1e9+3600, 0)
	for age, want := range map[time.Duration]time.Duration{
		-time.Hour:     10 * time.Minute,
		time.Minute:    11 * time.Minute,
		24 * time.Hour: 70 * time.Minute,
	} {
		var p Pace
		g, lags := program{topic: "in", joins: true, interval: 5}.at(3600, 0)
		p.Observe(g, lags, takeover)
		for tp := range p.MissingTimestamps() {
			p.SetTimestamp(tp, takeover.Add(-age))
		}
		if f := p.Evaluate(g, lags); p.Overdue() != (age > maxWait) || f.Healthy() == p.Overdue() || len(p.MissingTimestamps()) > 0 {
			t.Errorf("with a record of age %v it is %+v; overdue: %t; missing: %v", age, f, p.Overdue(), p.MissingTimestamps())
		}
		p.Observe(g, lags, takeover.Add(10*time.Minute))
		if got := p.OverdueWait(); got != want {
			t.Errorf("a record of age %v has waited for %v, want %v", age, got, want)
		}
	}
}

func TestTheRecordsOfADeletedTopicDoNotWait(t *testing.T) {
	var p Pace
	busy := program{topic: "in", joins: true, interval: 1, delay: 3}
	g, lags := busy.at(100_000, 100_000)
	p.Observe(g, lags, time.Unix(1e9, 0))
	for second := int64(10); second <= 900; second += 10 {
		g, lags = busy.at(second, second)
		p.Observe(g, lags, time.Unix(1e9+second, 0))
	}
	if p.Overdue() {
		t.Errorf("records have waited for %v", p.Delay())
	}
}

func TestAnOffsetResetIsNoCheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		standalone bool
		commits    []int64
		want       string
	}{
		"a stopped group is moved forward": {false, []int64{10, 20}, NotRead},
		"a stopped job is rewound":         {true, []int64{10, 5}, NotRead},
		"a job takes over the group":       {false, []int64{10, 20, 30}, Reading},
		"a job continues from a savepoint": {true, []int64{10, 5, 8}, Reading},
	} {
		var p Pace
		var f *Finding
		for i, offset := range c.commits {
			g := &Group{Standalone: c.standalone, LastCommit: time.Unix(1e9+10*int64(i), 0)}
			lags := []Lag{{At: &offset, Start: new(int64), End: new(int64(100))}}
			lags[0].Measure(false)
			p.Observe(g, lags, g.LastCommit.Add(time.Second))
			p.Observe(g, lags, g.LastCommit.Add(2*time.Second))
			f = p.Evaluate(g, lags)
		}
		if f.Condition != c.want {
			t.Errorf("%s: it is %+v", name, f)
		}
	}
}
