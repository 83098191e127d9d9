package linklead

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

var (
	now     = time.Unix(1_800_000_000, 0)
	copying = Role{Epoch: 5, State: metadata.LinkCopying, Link: "eu"}
	// ten is a log with ten committed records, and same a source with the same.
	ten       = Log{End: 10, ClientEnd: 10, High: 10, Flushed: 10, LastEpoch: 2}
	same      = SourceLog{Epoch: 2, High: 10, CommonEnd: 10, Compared: true}
	compacted = Config{Compact: true, TombstoneMs: 80_000}
)

func leading(role Role, config Config) *Leader {
	l := New()
	l.ApplyRole(role, config)
	return l
}

// says describes an action and the state after it.
func (l *Leader) says(a Action) string {
	text := [...]string{"none", "look", "ask", "watch", "look up", "follow", "store", "skip", "cut", "save", "empty", "open"}[a.Step]
	switch a.Step {
	case StepAlterPartition:
		text += fmt.Sprint(" ", a.Request)
	case StepFollow, StepSkip, StepTruncate, StepPromote, StepWatch:
		text += fmt.Sprint(" ", a.Offset)
	case StepStore:
		text += fmt.Sprintf(" %t at %d", len(a.Batches) > 0, a.Offset)
	}
	if l.stop.Cause == Diverged {
		return fmt.Sprint(text, ", diverged ", l.stop.RequiredLimit)
	}
	return fmt.Sprint(text, ", ", l.stop.Cause)
}

func (l *Leader) want(t *testing.T, what string, a Action, want string) Action {
	t.Helper()
	if got := l.says(a); got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
	return a
}

func asks(r Request) string { return fmt.Sprint("ask ", r) }

// answer has one batch of one record.
func answer(offset int64, epoch int32, value string, end int64) FetchResponse {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = offset, epoch
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: now.UnixMilli(), Value: []byte(value)})
	v, err := replication.ValidateSource(b.Build(nil), replication.SourceState{LeaderEpoch: epoch, HighWatermark: offset + 1, End: end, LastEpoch: 2})
	if err != nil {
		panic(err)
	}
	return FetchResponse{ValidatedBatches: v, High: offset + 1}
}

func TestImage(t *testing.T) {
	for name, c := range map[string]struct {
		role   Role
		stored metadata.LinkCopy
		want   string
	}{
		"the same":                {copying, metadata.LinkCopy{}, "none, waiting"},
		"a new epoch":             {Role{6, metadata.LinkCopying, "eu", false}, metadata.LinkCopy{}, "look, waiting"},
		"paused":                  {Role{5, metadata.LinkCopying, "eu", true}, metadata.LinkCopy{}, "none, paused"},
		"before the settings":     {Role{6, metadata.LinkCopying, "", false}, metadata.LinkCopy{}, "none, waiting"},
		"stale":                   {copying, metadata.LinkCopy{Stale: true}, "none, stale"},
		"a restart while paused":  {Role{6, metadata.LinkRestarting, "eu", true}, metadata.LinkCopy{}, "look, copying"},
		"the end of a leadership": {Role{}, metadata.LinkCopy{}, "none, waiting"},
	} {
		l := leading(copying, Config{})
		attempt := l.attempt
		l.want(t, name, l.ApplyRole(c.role, Config{Stored: c.stored}), c.want)
		if (l.attempt == attempt) != (name == "the same") {
			t.Errorf("%s: the turn %d follows %d", name, l.attempt, attempt)
		}
	}
}

func TestLook(t *testing.T) {
	lagging, open := Log{End: 10, High: 9, Flushed: 10}, asks(Request{Open: true})+", copying"
	for name, c := range map[string]struct {
		state             metadata.LinkState
		log               Log
		agreed, undecided bool
		// change is the step that must come first.
		change, want string
	}{
		"a copy":                       {metadata.LinkCopying, ten, true, true, "", "look up, waiting"},
		"a follower may have more":     {metadata.LinkCopying, ten, false, false, "", "look, waiting"},
		"closed":                       {metadata.LinkBecomingReadOnly, ten, false, false, "", open},
		"an open transaction":          {metadata.LinkBecomingReadOnly, ten, true, true, "", "look, waiting"},
		"uncommitted records":          {metadata.LinkBecomingReadOnly, lagging, true, false, "", "look, waiting"},
		"emptied":                      {metadata.LinkRestarting, Log{}, true, false, "empty, copying", open},
		"a follower is not empty":      {metadata.LinkRestarting, Log{}, false, false, "empty, copying", "look, waiting"},
		"opened":                       {metadata.LinkBecomingWritable, ten, false, false, "open 10, copying", open},
		"the opened record is pending": {metadata.LinkBecomingWritable, lagging, true, false, "open 10, copying", "look, waiting"},
		"it is not flushed":            {metadata.LinkBecomingWritable, Log{End: 10, High: 10}, true, false, "open 10, copying", "look, waiting"},
	} {
		l := leading(Role{Epoch: 5, State: c.state, Link: "eu"}, Config{})
		if c.change != "" {
			l.Done(l.want(t, name, l.Evaluate(l.attempt, c.log, c.agreed, c.undecided), c.change), c.log)
		}
		l.want(t, name, l.Evaluate(l.attempt, c.log, c.agreed, c.undecided), c.want)
	}
}

func TestFound(t *testing.T) {
	lacks3 := SourceLog{Epoch: 3, High: 20, CommonEnd: 7, Compared: true}
	promoted := Log{End: 10, ClientEnd: 9, High: 10, LastEpoch: 2}
	for name, c := range map[string]struct {
		config Config
		log    Log
		found  SourceLog
		want   string
	}{
		"the same":                     {Config{}, ten, same, "follow 9, copying"},
		"the seam is deleted there":    {Config{}, ten, SourceLog{Epoch: 2, Start: 10, High: 12, CommonEnd: 10}, "follow 10, copying"},
		"more is deleted there":        {Config{}, ten, SourceLog{Epoch: 2, Start: 11, High: 12, CommonEnd: 10}, "skip 11, waiting"},
		"other records":                {Config{}, ten, lacks3, "look, diverged 3"},
		"link.cut is too small":        {Config{TruncateLimit: 2}, ten, lacks3, "look, diverged 3"},
		"link.cut allows it":           {Config{TruncateLimit: 3}, ten, lacks3, "cut 7, waiting"},
		"a compacted log":              {Config{TruncateLimit: 3, Compact: true}, ten, lacks3, "save, waiting"},
		"only an opened record":        {compacted, promoted, SourceLog{Epoch: 2, High: 9, CommonEnd: 9}, "cut 9, waiting"},
		"a shorter log without epochs": {Config{}, ten, SourceLog{Epoch: -1, High: 8, CommonEnd: 10}, "look, diverged 2"},
		"a planned swap":               {Config{TruncateLimit: 3}, ten, SourceLog{Epoch: 2, High: 7, CommonEnd: 7, SourceIsStillCopy: true}, "look, waiting"},
		"a swap with a later start":    {Config{}, ten, SourceLog{Epoch: 2, Start: 11, High: 12, CommonEnd: 7, SourceIsStillCopy: true}, "look, waiting"},
		"a replaced leader":            {Config{TruncateLimit: 3}, ten, SourceLog{Epoch: 1, High: 7, CommonEnd: 7}, "look, waiting"},
	} {
		l := leading(copying, c.config)
		l.want(t, name, l.Found(l.attempt, c.found, c.log, Tail{Last: &record.Header{}, Written: now}, now), c.want)
	}
}

func TestACutAsksForAnEpochAndAnEmptiedLogForAGeneration(t *testing.T) {
	for left, want := range map[int64]Request{7: {Raise: 6}, 0: {Raise: 6, Restart: true}} {
		l := leading(copying, Config{TruncateLimit: 10})
		cut := l.Found(l.attempt, SourceLog{Epoch: 3, High: 20, CommonEnd: left, Compared: true}, ten, Tail{}, now)
		l.ApplyRole(Role{5, metadata.LinkCopying, "eu", true}, Config{}) // while the log is cut
		l.Done(cut, Log{End: left})
		l.ApplyRole(copying, Config{})
		l.want(t, "after a cut", l.Evaluate(l.attempt, Log{End: left}, true, false), asks(want)+", waiting")
	}
}

func TestFetched(t *testing.T) {
	seam := answer(9, 2, "a", 9).First
	flipped := answer(9, 2, "a", 10)
	flipped.Batches[len(flipped.Batches)-2] ^= 1
	for name, c := range map[string]struct {
		seam  *record.Header
		got   FetchResponse
		after time.Duration
		want  string
	}{
		"the next batch":           {nil, answer(10, 2, "a", 10), time.Hour, "store true at -1, copying"},
		"a later epoch":            {nil, answer(10, 6, "a", 10), 0, "look, waiting"},
		"the same seam":            {&seam, answer(9, 2, "a", 10), 0, "store false at -1, copying"},
		"another seam":             {&seam, answer(9, 2, "b", 10), 0, "look, diverged 10"},
		"a damaged seam":           {&seam, flipped, 0, "look, corrupt"},
		"no seam yet":              {&seam, FetchResponse{High: 10}, 0, "none, copying"},
		"an earlier batch":         {nil, answer(8, 2, "a", 10), 0, "look, corrupt"},
		"a gap within retention":   {nil, answer(15, 2, "a", 10), 80 * time.Second, "store true at -1, copying"},
		"a gap after a longer lag": {nil, answer(15, 2, "a", 10), 81 * time.Second, "none, stale"},
	} {
		l := leading(copying, compacted)
		l.Found(l.attempt, same, ten, Tail{Last: c.seam, Written: now}, now)
		l.want(t, name, l.Fetched(l.attempt, c.got, ten, now.Add(c.after)), c.want)
	}
}

// The source has changed its settings while the copy was a minute behind. Its records arrive before them.
func TestNewSettingsJudgeARecentGap(t *testing.T) {
	brief, restarting := Config{Compact: true, TombstoneMs: 1000}, Role{Epoch: 6, State: metadata.LinkRestarting}
	for name, c := range map[string]struct {
		before, after Config
		between       Role
		later         time.Duration
		stale         bool
	}{
		"a shorter retention":      {compacted, brief, copying, time.Second, true},
		"it has become compacted":  {Config{TombstoneMs: 1000}, brief, copying, time.Second, true},
		"a retention that is long": {Config{}, compacted, copying, time.Second, false},
		"a change long after it":   {compacted, brief, copying, time.Hour, false},
		"after a restart":          {compacted, brief, restarting, time.Second, false},
	} {
		l, resumed := leading(copying, c.before), now.Add(time.Minute)
		l.Found(l.attempt, same, ten, Tail{Written: now}, now)
		l.want(t, name, l.Fetched(l.attempt, answer(15, 2, "a", 10), ten, resumed), "store true at -1, copying")
		l.Heard(resumed.Add(c.later))
		l.ApplyRole(c.between, c.before)
		l.ApplyRole(copying, c.after)
		if saved := l.ProposeSave(16, resumed).Request.Stale; (l.stop.Cause == Stale) != c.stale || saved != c.stale {
			t.Errorf("%s: the copy is %s, and stores stale=%t", name, l.stop.Cause, saved)
		}
	}
}

// Compaction at the source may have removed the last batch. A promotion does not accept a copy that waits.
func TestAnEmptyAnswerEndsTheWaitAfterAFailedFetch(t *testing.T) {
	seam := answer(9, 2, "a", 9).First
	for stop, want := range map[Stop]string{
		Refused(errors.New("another leader")): "none, copying",
		Damaged(errors.New("a wrong CRC")):    "none, corrupt",
		{Cause: Diverged, RequiredLimit: 10}:  "none, diverged 10",
	} {
		l := leading(copying, compacted)
		l.Failed(l.attempt, StepStore, stop)
		l.Found(l.attempt, same, ten, Tail{Last: &seam, Written: now}, now)
		l.want(t, stop.Cause.String(), l.Fetched(l.attempt, FetchResponse{High: 10}, ten, now), want)
	}
}

// The source has a gap after the log's end.
func TestSinceWhenANewLeaderIsBehind(t *testing.T) {
	recent, old := now.Add(-time.Minute), now.Add(-time.Hour)
	stored := func(at time.Time, end int64) metadata.LinkCopy {
		return metadata.LinkCopy{CompleteMs: at.UnixMilli(), CompleteEnd: end}
	}
	for name, c := range map[string]struct {
		stored          metadata.LinkCopy
		record, written time.Time
		stale           bool
	}{
		"complete a moment ago":       {stored(recent, 10), old, old, false},
		"behind, and moved just now":  {stored(old, 10), recent, now, true},
		"a log that lacks records":    {stored(recent, 11), old, now, true},
		"nothing stored":              {metadata.LinkCopy{}, recent, recent, false},
		"nothing stored, and moved":   {metadata.LinkCopy{}, old, now, true},
		"a timestamp from the future": {metadata.LinkCopy{}, now.Add(time.Hour), old, true},
	} {
		config := compacted
		config.Stored = c.stored
		l := leading(copying, config)
		tail := Tail{Last: &record.Header{MaxTimestamp: c.record.UnixMilli()}, Written: c.written}
		l.Found(l.attempt, SourceLog{Epoch: 2, High: 16, CommonEnd: 10, Compared: true}, ten, tail, now)
		if l.Fetched(l.attempt, answer(15, 2, "a", 10), ten, now); l.mayLackTombstones != c.stale {
			t.Errorf("%s: stale is %t", name, l.mayLackTombstones)
		}
	}
}

// Another replica may have the first records of an earlier leader, and the source has a gap.
func TestAnEmptyLeaderThatIsBehindAsksForAGeneration(t *testing.T) {
	restarting, longer := Role{Epoch: 4, State: metadata.LinkRestarting}, SourceLog{Epoch: 2, High: 16, Compared: true}
	for name, c := range map[string]struct {
		before Role
		behind time.Duration
		end    int64
		renews bool
	}{
		"within retention":          {copying, time.Minute, 0, false},
		"later":                     {copying, time.Hour, 0, true},
		"after an unclean election": {copying, time.Minute, 3, true},
		"it has emptied all":        {restarting, time.Hour, 0, false},
		"it is the first leader":    {Role{State: metadata.LinkCopying, Link: "eu"}, time.Hour, 0, false},
	} {
		config := compacted
		config.Stored = metadata.LinkCopy{Generation: 7, CompleteMs: now.Add(-c.behind).UnixMilli(), CompleteEnd: c.end}
		l := leading(c.before, config)
		l.ApplyRole(copying, config)
		a := l.Found(l.attempt, longer, Log{}, Tail{}, now)
		if a.Step == StepFollow {
			a = l.Fetched(l.attempt, answer(15, 2, "a", 0), Log{}, now)
		}
		if !c.renews {
			l.want(t, name, a, "store true at -1, copying")
			continue
		}
		l.ApplyRole(Role{Epoch: 9, State: metadata.LinkCopying, Link: "eu"}, config) // before the request has arrived
		l.want(t, name, l.Evaluate(l.attempt, Log{}, true, false), asks(Request{Raise: 10, Restart: true})+", waiting")
	}
}

func TestAHoleAtTheSourcesEnd(t *testing.T) {
	longer := SourceLog{Epoch: 2, High: 14, CommonEnd: 10, Compared: true}
	for after, want := range map[time.Duration]string{time.Second: "look, copying", time.Hour: "none, stale"} {
		l := leading(copying, compacted)
		watch := l.want(t, "a source with more", l.Done(l.Found(l.attempt, longer, ten, Tail{Written: now}, now), ten), "watch 10, copying")
		l.want(t, "no hole yet", l.Watched(watch, 0, ten, now), "watch 10, copying")
		if l.want(t, "a hole", l.Watched(watch, 14, ten, now.Add(after)), want); !l.mayLackTombstones {
			l.ApplyRole(Role{Epoch: 6, State: metadata.LinkBecomingWritable}, compacted)
			l.want(t, "the promotion", l.Evaluate(l.attempt, ten, true, false), "open 14, copying")
		}
	}
}

func TestProposeSave(t *testing.T) {
	config := compacted
	config.Stored.CompleteMs = now.UnixMilli()
	l := leading(copying, config)
	l.Found(l.attempt, same, ten, Tail{}, now)
	heard := func(after time.Duration) Action {
		l.Heard(now.Add(after))
		return l.ProposeSave(10, now.Add(after))
	}
	l.want(t, "within an eighth", heard(10*time.Second), "none, copying")
	l.want(t, "later", heard(11*time.Second), asks(Request{CompleteMs: now.UnixMilli() + 11_000, CompleteEnd: 10})+", copying")
	l.want(t, "before the answer", heard(12*time.Second), "none, copying")
	l.SaveEnded()
	l.Fetched(l.attempt, answer(15, 2, "a", 10), ten, now.Add(time.Hour))
	l.want(t, "stale", l.ProposeSave(10, now), asks(Request{Stale: true})+", stale")
	config.TombstoneMs = 1 << 40
	l.want(t, "a longer retention", l.ApplyRole(copying, config), "none, stale")

	l = leading(copying, config)
	l.Found(l.attempt, SourceLog{Epoch: 3, High: 8, CommonEnd: 7, Compared: true}, ten, Tail{}, now.Add(time.Hour))
	if s := l.Status(10, now.Add(time.Hour)); s.BehindFor != time.Hour {
		t.Errorf("a longer log with other records counts as complete: %+v", s)
	}
}

func TestResultsOfAnEarlierTurnAreIgnored(t *testing.T) {
	l := leading(copying, Config{})
	attempt := l.attempt
	l.Failed(attempt, StepLookup, WaitsFor("away"))
	before := *l
	for i, a := range []Action{
		l.Evaluate(attempt, ten, true, false), l.Found(attempt, same, ten, Tail{}, now), l.Fetched(attempt, answer(10, 2, "a", 10), ten, now),
		l.Watched(Action{Attempt: attempt}, 14, ten, now), l.Done(Action{Step: StepStore, Attempt: attempt}, ten), l.HandleAlterResponse(attempt, nil),
		l.Failed(attempt, StepStore, Damaged(errors.New("bad"))),
	} {
		if a.Step != StepNone || *l != before {
			t.Errorf("event %d: %s", i, l.says(a))
		}
	}
}

func TestAStopLastsUntilItsCauseIsSeenToEnd(t *testing.T) {
	l := leading(copying, Config{})
	l.Found(l.attempt, same, ten, Tail{}, now)
	l.Failed(l.attempt, StepStore, Damaged(errors.New("bad")))
	var a Action
	for range 10 {
		a = l.want(t, "the source is away", l.Failed(l.attempt, StepLookup, WaitsFor("away")), "look, corrupt")
	}
	if a.After != maxStoppedPause {
		t.Errorf("the pause is %v", a.After)
	}
	l.want(t, "the source answers", l.Found(l.attempt, same, ten, Tail{}, now), "follow 10, corrupt")
	l.want(t, "good records", l.Done(l.Fetched(l.attempt, answer(10, 2, "a", 10), ten, now), ten), "none, copying")
}
