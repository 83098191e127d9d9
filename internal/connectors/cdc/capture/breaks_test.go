package capture

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// breakBench is a task with the table t, and its cluster.
type breakBench struct {
	*testing.T
	connect.SourceHost
	Routing
	*Breaks[string]
	ctx      context.Context
	config   connect.Config
	at       Snapshots[string]
	job      Job[string]
	database Upstream
	stored   connect.Fields

	topicID   string
	former    []completeness.Announcement // of other connectors
	last      []connect.SourceRecord      // the last batch
	announced completeness.State
	sink      Copy
	compared  Comparison
}

func newBreakBench(t *testing.T, settings ...string) *breakBench {
	b := &breakBench{T: t, ctx: connect.WithFactStore(t.Context(), &connecttest.Facts{}), topicID: "1",
		config: connect.Config{}.With(settings...).With("topic.prefix", "shop")}
	b.sink = Copy{Connector: "sink", Reads: func(string) bool { return true }, Gaps: map[string]Gap{}, Findings: map[FindingID]bool{}}
	b.job.Table, b.database = "t", Upstream{ID: "7", Address: "db:5432"}
	b.restart()
	b.snapshot()
	return b
}

func (b *breakBench) Event(string, ...any)              {}
func (b *breakBench) SharesTopic(string, []string) bool { return false }
func (b *breakBench) Destination(topic string) string   { return topic }
func (b *breakBench) Copies() []Copy                    { return []Copy{b.sink} }

func (b *breakBench) TopicIDs(context.Context, []string) (map[string]string, error) {
	return map[string]string{"t": b.topicID}, nil
}

func (b *breakBench) Announce(_ context.Context, all []completeness.Announcement) error {
	b.announced = all[0].State
	return nil
}

func (b *breakBench) Announced(context.Context, []string) ([]completeness.Announcement, error) {
	return b.former, nil
}

func (b *breakBench) Raise(_ context.Context, _ string, l connect.Loss) error {
	b.sink.Findings[FindingID{l.Subject, l.Cause}] = true
	return nil
}

func (b *breakBench) Clear(_ context.Context, _ string, id FindingID) error {
	delete(b.sink.Findings, id)
	return nil
}

func (b *breakBench) Compare(context.Context, string, string, completeness.Writer) (Comparison, error) {
	return b.compared, nil
}

func (b *breakBench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// restart begins a task at the stored offset.
func (b *breakBench) restart() {
	task := &Task{Host: connect.NewSourceContext(slog.Default(), "source", 0, b), Config: b.config, Handed: b.stored}
	var err error
	b.Breaks, err = newBreaks[string](b.ctx, task, b, "")
	b.must(err)
	b.at = Snapshots[string]{BreakVersion: breakVersionOf(b.stored)}
	b.Attach(&b.at, func(table string) (string, string) { return table, table })
	b.must(b.Identify(b.ctx, b.database))
	b.Track(slices.Values([]string{"t"}))
}

// hand returns the open breaks in the headers of a batch of two records.
func (b *breakBench) hand() string {
	records := []connect.SourceRecord{{Topic: "t"}, {Topic: "t"}}
	b.must(b.Stamp(b.ctx, &b.at, records))
	b.last = records
	var open []string
	for _, r := range records {
		for _, h := range r.Headers[1:] {
			s, err := completeness.Parse(h.Value.Str())
			b.must(err)
			open = append(open, s.Open.String())
		}
	}
	return fmt.Sprintf("%q", open)
}

func (b *breakBench) commit() {
	text, err := json.Marshal(b.at)
	b.must(err)
	b.stored = connect.Fields{"millrace": string(text)}
	b.Committed(b.ctx, b.stored)
	b.must(b.look(b.ctx))
}

func (b *breakBench) snapshot() {
	b.at.BeginEpoch(&b.job)
	b.at.CopyEnded(b.job)
	b.at.Incremental = nil
	b.hand()
	b.commit()
}

// react lets the source look after the sink, and says what it has done.
func (b *breakBench) react() string {
	b.must(b.look(b.ctx))
	b.Plan(&b.at, Mode{Copies: true}, slices.Values([]string{"t"}), func(string) bool { return true })
	b.must(b.look(b.ctx))
	for _, d := range b.duties() {
		b.must(b.compare(b.ctx, d))
	}
	var done []string
	if len(b.at.Incremental) > 0 {
		done = append(done, "snapshot")
	}
	for id := range b.sink.Findings {
		done = append(done, id.Cause)
	}
	return strings.Join(done, ", ")
}

func (b *breakBench) is(what string, got, want string) {
	b.Helper()
	if got != want {
		b.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestABreakLastsUntilTheStoredEndOfALaterSnapshot(t *testing.T) {
	b := newBreakBench(t)
	b.Note("t", Break{Suspected: true})
	b.is("without a break", b.hand(), "[]")
	b.at.BeginEpoch(&b.job)
	b.Note("t", Break{Kinds: completeness.Truncated})
	b.at.CopyEnded(b.job)
	b.is("after a snapshot that began earlier", b.hand(), `["truncated" "truncated"]`)
	b.commit()
	b.is("the announcement", b.announced.Open.String(), "truncated")

	if !b.at.BeginEpoch(&b.job) || b.at.BeginEpoch(&b.job) {
		t.Error("the snapshot does not begin exactly one epoch")
	}
	b.at.CopyEnded(b.job)
	b.is("the last batch of a snapshot", b.hand(), `["truncated" ""]`)
	b.must(b.look(b.ctx))
	b.is("the announcement before the commit", b.announced.Open.String(), "truncated")
	b.restart()
	b.is("after a crash", b.hand(), `["truncated" "truncated"]`)

	b.snapshot()
	b.restart()
	b.is("after the commit", b.hand(), `["" ""]`)
	if s := b.announced; s.Open != 0 || s.Floor == 0 || s.Floor != s.Epoch {
		t.Errorf("the announcement is %s", s)
	}
}

func TestASnapshotThatResumesInALaterEpochEndsNoBreak(t *testing.T) {
	b := newBreakBench(t)
	b.sink.View = true
	b.at.BeginEpoch(&b.job)
	b.hand()
	b.commit()
	halfway := b.job
	b.Note("t", Break{Kinds: completeness.Dropped})
	b.at.CopyEnded(b.job)
	b.at.BeginEpoch(&b.job)
	b.hand()

	b.restart()
	b.at.CopyEnded(halfway)
	b.is("the end of the resumed snapshot", b.hand(), `["dropped" "dropped"]`)
	b.commit()
	if b.announced.Floor != 0 {
		t.Errorf("readers drop the first half of the snapshot: %s", b.announced)
	}
	b.is("for a view", b.react(), "snapshot")
	b.snapshot()
	if s := b.announced; s.Open != 0 || s.Floor == 0 {
		t.Errorf("after a whole snapshot, the announcement is %s", s)
	}
}

// mark returns what a reader keeps of the last record.
func (b *breakBench) mark(reader *completeness.Check) completeness.Mark {
	return *reader.Record(b.last[0].Headers[0].Value.Str(), "")
}

func TestASnapshotDropsOnlyTheRowsOfItsOwnWriter(t *testing.T) {
	b, twin, reader := newBreakBench(t), newBreakBench(t), completeness.NewCheck("t")
	twin.ctx, twin.database.ID = connect.WithFactStore(t.Context(), &connecttest.Facts{}), "8"
	twin.restart()
	twin.hand()
	own, foreign := b.mark(reader), twin.mark(reader)

	b.database = Upstream{ID: "9", Address: "standby:5432"} // after a failover
	b.restart()
	b.Note("t", Break{Kinds: completeness.Truncated})
	b.snapshot()
	reader.Learn(b.announced)
	if reader.Fate(own, 0) != completeness.Gone || reader.Fate(foreign, 0) != completeness.Kept || reader.Problems(nil) != nil {
		t.Errorf("the fates are %d and %d, and the problems %q", reader.Fate(own, 0), reader.Fate(foreign, 0), reader.Problems(nil))
	}
}

func TestAConnectorTakesOverTheBreaksOfTheOneThatItReplaces(t *testing.T) {
	b := newBreakBench(t)
	b.Note("t", Break{Kinds: completeness.Truncated})
	b.hand()
	b.commit()
	b.former = []completeness.Announcement{{State: b.announced, TopicID: b.topicID}}
	for id, want := range map[string]string{"7": `["truncated" "truncated"]`, "8": "[]"} {
		b.ctx, b.stored, b.database.ID = connect.WithFactStore(t.Context(), &connecttest.Facts{}), nil, id
		b.restart()
		b.commit()
		b.is("with the server "+id, b.hand(), want)
	}
}

func TestTheStoredIdentityOfAConnector(t *testing.T) {
	var got identity
	err := json.Unmarshal([]byte(`{"server":"7d793037a076","connector":"k3vq7xna","since":1798790000000,"heir":true}`), &got)
	if want := (identity{"7d793037a076", "k3vq7xna", 1798790000000, true}); err != nil || got != want {
		t.Errorf("it is read as %v (%v)", got, err)
	}
}

func TestARecreatedTopicAndAResetAreBreaks(t *testing.T) {
	b := newBreakBench(t)
	b.topicID = "2"
	b.restart()
	b.commit()
	b.is("another topic", b.announced.Open.String(), "missing,removed")
	b.snapshot()
	b.stored = nil
	b.restart()
	b.is("a reset", b.hand(), `["missing,removed" "missing,removed"]`)
}

func TestWhatTheSourceDoesForASink(t *testing.T) {
	const mode = "schema.change.handling.mode"
	note := func(kinds completeness.Kinds) func(*breakBench) {
		return func(b *breakBench) { b.Note("t", Break{Kinds: kinds}) }
	}
	unread := func(b *breakBench) { b.sink.Gaps["t"] = Gap{Unread: b.now()} }
	late := func(b *breakBench) { b.sink.Gaps["t"] = Gap{Late: b.now()} }
	for name, c := range map[string]struct {
		settings      []string
		event         func(*breakBench)
		first, copied string // what follows the event, and then a snapshot
	}{
		"a new column":                 {nil, note(completeness.Changed), "snapshot", ""},
		"a new column, with warn":      {[]string{mode, "warn"}, note(completeness.Changed), "", ""},
		"a conversion, with warn":      {[]string{mode, "warn"}, note(completeness.Retyped), PausedForSnapshot, ""},
		"a conversion, with ignore":    {[]string{mode, "ignore"}, note(completeness.Retyped), "", ""},
		"a dropped partition":          {nil, note(completeness.Dropped), "", ""},
		"a truncation that it ignores": {nil, note(completeness.Truncated), "", ""},
		"an applied truncation": {nil, func(b *breakBench) {
			b.sink.Truncates = true
			note(completeness.Truncated)(b)
		}, PausedForRows, PausedForRows},
		"a removal without extra rows": {nil, func(b *breakBench) {
			b.compared.Extra = 0
			note(completeness.Removed)(b)
		}, "", ""},
		"a removal without deletions": {[]string{"skipped.operations", "d"}, note(completeness.Removed), "", ""},
		"unread records":              {nil, unread, "snapshot", PausedForRows},
		"unread records, with warn":   {[]string{mode, "warn"}, unread, PausedForSnapshot, PausedForRows},
		"a late start":                {nil, late, "snapshot", ""},
		"a late start, with warn":     {[]string{mode, "warn"}, late, PausedForSnapshot, ""},
		"a view": {nil, func(b *breakBench) {
			b.sink = Copy{View: true, Reads: b.sink.Reads}
			note(completeness.Dropped)(b)
		}, "snapshot", ""},
		"twice an hour": {nil, func(b *breakBench) {
			late(b)
			b.react()
			b.snapshot()
			note(completeness.Retyped)(b)
		}, PausedForSnapshot, ""},
		"a corrected exposure": {nil, func(b *breakBench) {
			b.at.AddDivergence(Divergence[string]{Table: "t", Cause: ExposedColumn})
			note(completeness.Changed)(b)
			b.at.ClearDivergences("t")
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBreakBench(t, c.settings...)
			b.sink.Deletes, b.compared = true, Comparison{Extra: 1, Missing: 1, Remain: func(context.Context) (bool, error) { return true, nil }}
			c.event(b)
			b.is("at first", b.react(), c.first)
			b.snapshot()
			b.is("after a snapshot", b.react(), c.copied)
			clear(b.sink.Findings)
			b.restart()
			b.is("after a dismissal", b.react(), "")
		})
	}
}

func TestASinkResumesWhenItsExtraRowsAreGone(t *testing.T) {
	b := newBreakBench(t)
	b.sink.Deletes, b.compared = true, Comparison{Extra: 1, Remain: func(context.Context) (bool, error) { return false, nil }}
	b.Note("t", Break{Kinds: completeness.Removed})
	b.is("at first", b.react(), PausedForRows)
	b.is("without the first rows", b.react(), "")
	b.is("with further rows", b.react(), PausedForRows)
}
