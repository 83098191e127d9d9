package capture

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// A source looks after the copies of its tables in its Connect cluster. After a break, or a gap in what a sink has read:
//
//  1. It takes a snapshot if a copy needs one, and the settings allow that.
//  2. If no snapshot comes, it pauses the table in a sink that has lost records, or whose values a change of type has outdated.
//  3. A snapshot deletes nothing. So after a removal it compares the table with a sink that deletes, and pauses it if that has extra rows.
//     It deletes them only in a table that the sink has for itself: see pruning.go.
//
// A pause is a lasting finding of the sink, so `millrace connect dismiss` and a repair end it.

// Copy is a connector that keeps the last row of each key: a view, or a sink that upserts.
type Copy struct {
	Connector string
	View      bool
	Reads     func(topic string) bool
	// Deletes and Truncates say whether a sink applies delete events and truncate events.
	Deletes, Truncates bool
	Exclusive          bool           // tables.exclusive
	Gaps               map[string]Gap // by topic
	Findings           map[FindingID]bool
}

// Gap has the times at which a sink has last found that it lacks deleted records of a topic, in milliseconds, or 0.
type Gap struct {
	Late   int64 // it has begun after them
	Unread int64 // it has read the records before them
}

// FindingID identifies a lasting finding of a sink.
type FindingID struct{ Topic, Cause string }

// The causes of the findings that pause a topic in a sink. They are stored.
const (
	PausedForSnapshot = "paused for a snapshot"
	PausedForRows     = "paused for extra rows"
)

// deletedStart is the cause of the finding that a late sink raises itself.
const deletedStart = "deleted start"

func (c Copy) isPaused(topic string) bool {
	return c.Findings[FindingID{topic, PausedForSnapshot}] || c.Findings[FindingID{topic, PausedForRows}]
}

// Comparison counts the rows that only a sink has, and those that it lacks.
type Comparison struct {
	Extra, Missing int
	// Refusal says why the table cannot be compared, or is "".
	Refusal string
	// Remain reports whether the sink still has one of the first extra rows.
	Remain func(context.Context) (bool, error)

	// Partial says that the sink has more extra rows than one comparison takes.
	Partial bool
	// Baseline is zero if the sink's table has none.
	Baseline Baseline
	// Prune deletes the extra rows that have not changed since, and returns their number.
	Prune func(context.Context) (int, error)
}

// sinkFact has the times of the last events for which a sink was paused or compared. Its JSON is a stored format.
type sinkFact struct {
	Outdated int64 `json:"outdated,omitempty"`
	Removal  int64 `json:"removal,omitempty"`
	Late     int64 `json:"late,omitempty"`
}

func (f *tableFact) setSink(name string, change func(*sinkFact)) {
	sinks := map[string]sinkFact{}
	maps.Copy(sinks, f.Sinks)
	s := sinks[name]
	change(&s)
	sinks[name], f.Sinks = s, sinks
}

// last returns the time of the last break of some kinds, or 0.
func (f *tableFact) last(kinds completeness.Kinds) (at int64) {
	for kind, then := range f.Last {
		if kind&kinds != 0 {
			at = max(at, then)
		}
	}
	return at
}

// need returns the time after which a snapshot must begin for a copy, or 0.
func (f *tableFact) need(c Copy) int64 {
	if c.View {
		return max(f.Suspected, f.last(^completeness.Kinds(0)))
	}
	gap := c.Gaps[f.State.Topic]
	return max(f.Suspected, f.last(^completeness.Removals), gap.Late, gap.Unread)
}

// outdated returns the time of the last event after which a sink must not continue without a snapshot, or 0.
func (f *tableFact) outdated(c Copy) int64 {
	return max(f.last(completeness.Retyped), c.Gaps[f.State.Topic].Unread)
}

// removal returns the time of the last event after which a sink may have rows that it would have deleted, or 0. It keeps the rows of
// a dropped partition on purpose, and so those of a truncation that it would have ignored.
func (f *tableFact) removal(c Copy) int64 {
	if !c.Deletes {
		return 0
	}
	at := f.last(completeness.Removed)
	if c.Truncates {
		at = max(at, f.last(completeness.Truncated))
	}
	if unread := c.Gaps[f.State.Topic].Unread; unread < f.Served { // before that, the pause for a snapshot covers it
		at = max(at, unread)
	}
	return at
}

// snapshotInterval is the least time between two snapshots that the source takes for the copies of a table.
const snapshotInterval = time.Hour

// Plan adds the snapshots that copies need. allowed may refuse a table for a reason of its database.
func (b *Breaks[ID]) Plan(c *Snapshots[ID], mode Mode, tables iter.Seq[ID], allowed func(ID) bool) {
	if b == nil || !b.anyNeed.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	config := b.task.Config
	wanted := !MigrationMode.IsSet(config) || MigrationMode.Get(config) == "snapshot"
	for id := range tables {
		t := b.table(id)
		if t == nil || t.need <= t.fact.Served {
			continue
		}
		whole := func(j Job[ID]) bool { return j.Table == id && !j.Narrowed() }
		t.changesOnly = !mode.Copies
		switch now := time.Now().UnixMilli(); {
		case slices.ContainsFunc(c.Snapshot, whole), slices.ContainsFunc(c.Incremental, whole):
			t.refused = 0
		case !wanted, !allowsSnapshot(config, mode, t.name), c.IsHeld(id), c.HasDivergence(id, ExposedColumn), t.fact.Manual > t.fact.Served,
			now-t.fact.Asked < snapshotInterval.Milliseconds(), !allowed(id):
			t.refused = t.need
		default:
			t.refused = 0
			t.change(func(f *tableFact) { f.Asked = now })
			c.Incremental = append(c.Incremental, Job[ID]{Table: id, Automatic: true})
			b.task.Host.Event("a sink or a view needs a snapshot of a table, which will be copied", "table", t.name)
		}
	}
}

// duty is a table with one of its copies, as they were at a look.
type duty struct {
	table *trackedTable
	fact  tableFact
	copy  Copy
	// stranded says that the copy needs a snapshot, and that none comes.
	stranded, changesOnly bool
}

func (d duty) id() [2]string { return [2]string{d.table.name, d.copy.Connector} }

// duties returns the copies that have had a reason for a snapshot or a comparison, and notes what each table needs.
func (b *Breaks[ID]) duties() (all []duty) {
	copies := b.cluster.Copies()
	b.mu.Lock()
	defer b.mu.Unlock()
	anyNeed := false
	for _, t := range b.byName {
		f := t.settled()
		t.need = 0
		for _, c := range copies {
			need := f.need(c)
			if f.TopicID == "" || need == 0 && f.removal(c) == 0 || !c.Reads(f.State.Topic) {
				continue
			}
			t.need = max(t.need, need)
			all = append(all, duty{t, *f, c, need > f.Served && need <= t.refused, t.changesOnly})
		}
		anyNeed = anyNeed || t.need > f.Served
	}
	b.anyNeed.Store(anyNeed)
	return all
}

func (b *Breaks[ID]) command(verb string, d duty) string {
	return fmt.Sprintf("`millrace capture %s %s --name %s`", verb, shellword.Quote(d.table.name), shellword.Quote(b.task.Host.Connector))
}

// pause stores a finding that pauses a topic in a sink, and then that its cause is dealt with.
func (b *Breaks[ID]) pause(ctx context.Context, d duty, cause, text string, dealt func(*sinkFact)) error {
	topic := d.fact.State.Topic
	loss := connect.Loss{Subject: topic, Cause: cause, Text: "The sink has paused the topic " + topic + ", because " + text}
	if err := b.cluster.Raise(ctx, d.copy.Connector, loss); err != nil {
		return err
	}
	b.task.Host.Event("a table is paused in a sink", "table", d.table.name, "sink", d.copy.Connector)
	return b.dealt(ctx, d, dealt)
}

func (b *Breaks[ID]) dealt(ctx context.Context, d duty, change func(*sinkFact)) error {
	b.mu.Lock()
	d.table.change(func(f *tableFact) { f.setSink(d.copy.Connector, change) })
	b.mu.Unlock()
	return b.saveTable(ctx, d.table)
}

// tendSinks pauses the sinks that need a snapshot which does not come, and resumes them after one.
func (b *Breaks[ID]) tendSinks(ctx context.Context) (err error) {
	duties, waiting := b.duties(), map[[2]string]bool{} // by sink and topic, which several tables may share
	for _, d := range duties {
		if d.fact.need(d.copy) > d.fact.Served {
			waiting[[2]string{d.copy.Connector, d.fact.State.Topic}] = true
		}
	}
	for _, d := range duties {
		f, topic := &d.fact, d.fact.State.Topic
		outdated := f.outdated(d.copy)
		switch {
		case d.copy.View:
		case !waiting[[2]string{d.copy.Connector, topic}]:
			if id := (FindingID{topic, PausedForSnapshot}); d.copy.Findings[id] {
				err = b.cluster.Clear(ctx, d.copy.Connector, id)
			} else if id := (FindingID{topic, deletedStart}); d.copy.Findings[id] && d.copy.Gaps[topic].Late != 0 {
				err = b.cluster.Clear(ctx, d.copy.Connector, id)
			}
		case d.stranded && outdated > max(f.Served, f.Sinks[d.copy.Connector].Outdated):
			cause := "a change of type has converted the existing rows of " + d.table.name + ", and the sink still has their former values"
			if outdated == d.copy.Gaps[topic].Unread {
				cause = "records were deleted from it before the sink had read them"
			}
			// Verdict: stops: The sink reads no further record of the topic until the user decides.
			err = b.pause(ctx, d, PausedForSnapshot, cause+". "+b.snapshotAdvice(d), func(s *sinkFact) { s.Outdated = outdated })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *Breaks[ID]) snapshotAdvice(d duty) string {
	return "The source takes no snapshot by itself now. " + b.command("copy", d) + " sends all rows again, and then resumes the sink."
}

// compareSinks runs the comparisons that are due, one at a time. A comparison that fails is tried again.
func (b *Breaks[ID]) compareSinks(ctx context.Context) error {
	const retryPause = 30 * time.Second
	next := map[[2]string]time.Time{}
	for retry.Sleep(ctx, watchInterval) == nil {
		for _, d := range b.duties() {
			id := d.id()
			if time.Now().Before(next[id]) {
				continue
			}
			if err := b.compare(ctx, d); err != nil && ctx.Err() == nil {
				next[id] = time.Now().Add(retryPause)
				b.task.Host.Event("the comparison of a table with a sink is tried again", "table", d.table.name, "sink", d.copy.Connector,
					"error", err)
			}
		}
	}
	return nil
}

func (b *Breaks[ID]) compare(ctx context.Context, d duty) error {
	f, topic := &d.fact, d.fact.State.Topic
	if d.copy.isPaused(topic) {
		delete(b.prunings, d.id())
		return b.recheck(ctx, d)
	}
	if p := b.prunings[d.id()]; p != nil {
		return b.prune(ctx, d, p)
	}
	delete(b.extras, d.id())
	done, removal, late := f.Sinks[d.copy.Connector], f.removal(d.copy), d.copy.Gaps[topic].Late
	awaitsUser := f.Manual > f.Served && removal <= f.Manual // as after a change of the key, whose finding has its own remedy
	forRemoval, forLateness := removal > done.Removal && !awaitsUser, d.stranded && !d.changesOnly && late > max(f.Served, done.Late)
	if awaitsSnapshot := f.need(d.copy) > f.Served && !d.stranded; awaitsSnapshot || !forRemoval && !forLateness {
		return nil
	}
	found, err := b.cluster.Compare(ctx, d.copy.Connector, d.table.name, f.State.Writer)
	if err != nil {
		return err
	}
	if forLateness {
		dealt := func(s *sinkFact) { s.Late = late }
		if found.Missing > 0 {
			// Verdict: stops: The sink reads no further record of the topic until the user decides.
			return b.pause(ctx, d, PausedForSnapshot, fmt.Sprintf("its table lacks rows of %s (%d or more), whose records were deleted before "+
				"the sink began. %s", d.table.name, found.Missing, b.snapshotAdvice(d)), dealt)
		}
		if err := b.dealt(ctx, d, dealt); err != nil || !forRemoval {
			return err
		}
	}
	switch {
	case found.Refusal == "" && found.Extra == 0:
		return b.dealt(ctx, d, func(s *sinkFact) { s.Removal = removal })
	case found.Refusal == "" && f.mayPrune(d.copy, found.Baseline):
		return b.planPruning(ctx, d, found, removal)
	}
	return b.pauseForRows(ctx, d, found, removal)
}

func (b *Breaks[ID]) pauseForRows(ctx context.Context, d duty, found Comparison, removal int64) error {
	topic, dealt := d.fact.State.Topic, func(s *sinkFact) { s.Removal = removal }
	dismiss := fmt.Sprintf("`millrace connect dismiss %s %s`", shellword.Quote(d.copy.Connector), shellword.Quote(topic))
	if found.Refusal != "" {
		// Verdict: stops: The sink reads no further record of the topic until the user decides.
		return b.pause(ctx, d, PausedForRows, fmt.Sprintf("the sink may have missed deletions of %s, and its table cannot be compared: %s. "+
			"Delete the rows that the source lacks, unless you want to keep them, and resume it with %s.", d.table.name, found.Refusal, dismiss), dealt)
	}
	b.extras[d.id()] = &extraRows{remain: found.Remain, since: time.Now()}
	// Verdict: stops: The sink reads no further record of the topic until the user decides.
	return b.pause(ctx, d, PausedForRows, fmt.Sprintf("its table has rows that %s lacks (%d), and the sink may have missed their deletions. "+
		"If they are an archive or another writer's, keep them and resume it with %s. Otherwise %s deletes them and resumes it.",
		d.table.name, found.Extra, dismiss, b.command("verify --repair --sink "+shellword.Quote(d.copy.Connector), d)), dealt)
}

// extraRows are some of the rows because of which a sink is paused.
type extraRows struct {
	remain         func(context.Context) (bool, error)
	since, checked time.Time
}

// recheck resumes a sink whose extra rows are gone, and has it compared again. Without it: 1. the user begins a repair, 2. the source
// pauses the sink, 3. the repair deletes the rows, and keeps the finding, because that is newer than its comparison.
func (b *Breaks[ID]) recheck(ctx context.Context, d duty) error {
	rows := b.extras[d.id()]
	if rows == nil || time.Since(rows.checked) < time.Since(rows.since)/4 {
		return nil
	}
	rows.checked = time.Now()
	if remain, err := rows.remain(ctx); remain || err != nil {
		return err
	}
	if err := b.dealt(ctx, d, func(s *sinkFact) { s.Removal = 0 }); err != nil {
		return err
	}
	return b.cluster.Clear(ctx, d.copy.Connector, FindingID{d.fact.State.Topic, PausedForRows})
}
