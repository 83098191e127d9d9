package groups_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
)

// story is a group that reads the two partitions of t. Its functions take the partition and the second; an offset of -1 is none.
type story struct {
	group          string
	state          string
	members        int
	start          int64
	committed, end func(partition, second int64) int64
}

func always(n int64) func(_, _ int64) int64 { return func(_, _ int64) int64 { return n } }

// every grows by a speed, and shows it once in a number of seconds.
func every(seconds, speed int64) func(_, second int64) int64 {
	return func(_, second int64) int64 { return second / seconds * seconds * speed }
}

// run observes the group every other second, and returns its findings by the second.
func (s story) run(seconds int64) (*groups.Pace, map[int64]groups.Finding) {
	pace, findings := new(groups.Pace), make(map[int64]groups.Finding)
	topics := kadm.TopicDetails{"t": {Partitions: kadm.PartitionDetails{0: {}, 1: {}}}}
	for second := int64(0); second <= seconds; second += 2 {
		g := &groups.Group{Name: s.group, Type: groups.Classic, State: s.state, Offsets: map[kafka.TopicPartition]groups.Offset{}}
		starts, ends := map[kafka.TopicPartition]int64{}, map[kafka.TopicPartition]int64{}
		member := groups.Member{Client: "shop", Host: "/10.0.0.7", Topics: []string{"t"}}
		for p := range int64(2) {
			tp := kafka.TopicPartition{Topic: "t", Partition: int32(p)}
			starts[tp], ends[tp], member.Assigned = s.start, s.end(p, second), append(member.Assigned, tp)
			if at := s.committed(p, second); at >= 0 {
				g.Offsets[tp] = groups.Offset{At: &at}
			}
		}
		g.Members = []groups.Member{member}[:s.members]
		lags := g.Backlog(topics, starts, ends)
		pace.Observe(g, lags, time.Unix(1e9+second, 0))
		findings[second] = *pace.Assess(g, lags)
	}
	return pace, findings
}

// Records that wait for a retry are lag, but no member is stuck with them.
func TestFindingsOfRecordsThatWaitForARetry(t *testing.T) {
	for lag, want := range map[int64]string{
		5: "reading: It will retry 5 failed records. Its lag is 5 records.",
		90: "stuck: The client shop at host has committed nothing for 60 seconds in partition 0 of t, where 90 records wait. " +
			"It will retry 5 failed records; these count against share.partition.max.record.locks. Its lag is 90 records.",
	} {
		tp, pace := kafka.TopicPartition{Topic: "t"}, new(groups.Pace)
		g := &groups.Group{Type: groups.Share, Members: []groups.Member{{Client: "shop", Host: "host", Assigned: []kafka.TopicPartition{tp}}},
			Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: new(int64(3)), Unfinished: &lag, Waiting: 5}}}
		lags := g.Backlog(nil, map[kafka.TopicPartition]int64{tp: 0}, map[kafka.TopicPartition]int64{tp: 100})
		pace.Observe(g, lags, time.Unix(1e9, 0))
		pace.Observe(g, lags, time.Unix(1e9+60, 0))
		if f := pace.Assess(g, lags); f.Condition+": "+f.Reason != want {
			t.Errorf("%+v, want %s", f, want)
		}
	}
}

func TestFindings(t *testing.T) {
	for name, c := range map[string]struct {
		story
		second int64
		want   string
	}{
		"has stopped, and whose records have expired": {story{start: 500, committed: always(5), end: always(500)}, 0,
			"not read: It has no members. The log has deleted 990 records before the group read them. Its lag is 990 records."},
		"has stopped before a marker that has expired": {story{start: 10, committed: always(9), end: always(10)}, 0, "up to date"},
		"commits without members behind the log": {story{start: 50, committed: every(2, 1), end: always(90)}, 2,
			"losing records: The log has deleted 96 records"},
		"hangs before its first commit": {story{members: 1, committed: always(-1), end: always(150_000)}, 6, "stuck: The client shop at 10.0.0.7 has " +
			"committed nothing for 6 seconds in 2 of 2 partitions, where records wait. The group has never committed there. " +
			"Its lag is 0 records, and 300,000 records in partitions without a commit."},
		"is given time": {story{members: 1, committed: always(-1), end: always(150_000)}, 4, "reading: Records wait for its next commit."},
		"hangs at one record": {story{members: 1, committed: func(p, s int64) int64 { return 7 + p*s }, end: func(_, s int64) int64 { return 10 + s }}, 200,
			"stuck: The client shop at 10.0.0.7 has committed nothing for 3 minutes in partition 0 of t, where 203 records wait. The next record has offset 7."},
		"stands before a marker": {story{members: 1, committed: always(9), end: always(10)}, 60, "up to date: It is at most one offset behind"},
		"has stopped, with a partition that it never committed": {story{committed: func(p, _ int64) int64 { return 5*p - 1 }, end: always(10)}, 0,
			"not read: It has no members. Its lag is 6 records, and 10 records in partitions without a commit."},
		"commits without members": {story{committed: every(2, 10), end: func(_, s int64) int64 { return 10*s + 5 }}, 60, "reading: It has no members, but committed"},
		"is too slow":             {story{members: 1, committed: every(2, 100), end: every(2, 700)}, 60, "falling behind: It reads 200 a second, and 1,400 arrive. Its lag is 72,000 records."},
		"works through one partition after the other": {story{members: 1, committed: func(p, s int64) int64 { return (1 - p) * s * 40 }, end: every(2, 100)}, 60,
			"falling behind: It reads 40 a second, and 200 arrive."},
		"commits one record every 100 seconds": {story{members: 1, committed: func(p, s int64) int64 { return (1-p)*(s/100+1) - 1 },
			end: always(1000)}, 400, "falling behind: It commits about 39 records an hour. Its lag is 996 records, and 1,000 records in partitions without a commit."},
		"catches up":        {story{members: 1, committed: every(2, 100), end: always(66_000)}, 60, "reading: It catches up, and reaches the end in about 10 minutes."},
		"is behind the log": {story{members: 1, start: 50, committed: every(2, 1), end: always(90)}, 2, "losing records: The log has deleted 96 records before the group read them."},
		"rebalances":        {story{members: 1, state: "PreparingRebalance", committed: always(1), end: always(1)}, 30, "rebalancing: The rebalance has lasted 30 seconds."},
	} {
		_, findings := c.run(c.second)
		if got := findings[c.second].Condition + ": " + findings[c.second].Reason; !strings.HasPrefix(got, c.want) {
			t.Errorf("a group that %s is\n%s, want\n%s", name, got, c.want)
		}
	}
}

// A healthy group raises no alarm, however seldom it commits, once its first commit has been seen.
func TestSeldomCommitsAreNoAlarm(t *testing.T) {
	for _, c := range []struct {
		group       string
		pause, from int64
	}{{"g", 5, 0}, {"g", 30, 30}, {"g", 120, 120}, {"connect-files", 60, 0}} {
		pace, findings := story{group: c.group, members: 1, committed: every(c.pause, 100), end: every(1, 100)}.run(3600)
		for second, f := range findings {
			if second >= c.from && f.Condition != groups.Reading && f.Condition != groups.UpToDate {
				t.Fatalf("%s commits every %d seconds, and after %d it is %v", c.group, c.pause, second, f)
			}
		}
		if speed, _ := pace.Speed(); speed < 150 || speed > 250 || pace.LastCommit != time.Unix(1e9+3600, 0) {
			t.Errorf("%s reads %v a second, and last committed at %v", c.group, speed, pace.LastCommit)
		}
	}
}

func TestDelay(t *testing.T) {
	// After 1000 seconds the group is at the records of second 500.
	pace, _ := story{members: 1, committed: every(2, 50), end: every(2, 100)}.run(1000)
	if delay := pace.Delay(); delay < 400*time.Second || delay > 500*time.Second {
		t.Errorf("the delay is %v", delay)
	}
}

func TestLatePolls(t *testing.T) {
	now := time.Now()
	event := func(kind, client, reason string, ago time.Duration) groups.Event {
		return groups.Event{At: now.Add(-ago), Event: kind, Reason: reason, Member: struct{ ClientID string }{client}}
	}
	e := groups.Explanation{Events: []groups.Event{
		event("join-timed-out", "old", "", 2*time.Hour), event("member-left", "fine", "the consumer is being closed", 0),
		event("member-left", "slow", "consumer poll timeout has expired.", time.Minute), event("join-timed-out", "slow", "", 0),
	}}
	if got := e.LatePolls(now); len(got) != 1 || !strings.HasPrefix(got[0], "The client slow polled too late 2 times") {
		t.Errorf("%q", got)
	}
}

// The first unfinished record of a share group can lie before the start of a log that is longer than the lag.
func TestFindingOfAWaitingRecordThatWasDeleted(t *testing.T) {
	tp, pace := kafka.TopicPartition{Topic: "t"}, new(groups.Pace)
	g := &groups.Group{Type: groups.Share, Members: []groups.Member{{Assigned: []kafka.TopicPartition{tp}}},
		Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: new(int64(3)), Unfinished: new(int64(1)), Waiting: 1}}}
	lags := g.Backlog(nil, map[kafka.TopicPartition]int64{tp: 50}, map[kafka.TopicPartition]int64{tp: 100})
	if f := pace.Assess(g, lags); f.Condition != groups.LosingRecords {
		t.Errorf("%+v", f)
	}
}
