package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// Verdict is how the topic of a view compares with a rerun of its query.
type Verdict struct {
	Rows                    int64 // of the query's result
	Missing, Changed, Extra int64 // rows that are wrong, as in a Difference
	// Unknown counts the rows that differ, but may be right nevertheless. Doubt is a clause that says why.
	Unknown int64
	Doubt   string
}

// Verify compares the view's topic with its query, and writes nothing. The error says why it has no verdict.
func (v *View) Verify(ctx context.Context, cfg query.Config, get Get) (Verdict, error) {
	before, err := Extents(ctx, cfg.Client, append([]string{v.Name}, v.Topics...)...)
	if err != nil {
		return Verdict{}, err
	}
	last, err := LastRefresh(ctx, get, v.Name)
	switch {
	case err != nil:
		return Verdict{}, err
	case last == nil, last.Positions != nil && (last.inference == nil || last.inference.Query != v.queryHash()):
		return Verdict{}, fmt.Errorf("it has not completed a refresh; `millrace view status %s` says why", v.Name)
	case last.Replaced(before) != "":
		return Verdict{}, fmt.Errorf("the topic %s was deleted and created again", last.Replaced(before))
	}
	cfg.Now = last.At
	if last.Positions == nil {
		return v.verifyQuiet(ctx, cfg, last, before)
	}
	cfg.Until = last.Positions
	c := &verification{View: v, cfg: cfg, last: last, rows: make(map[string]*topicRow), window: -1}
	if err := c.run(ctx, before); err != nil {
		return Verdict{}, err
	}
	return c.Verdict, nil
}

// verifyQuiet is for a view that reruns its query. Nothing says up to which offsets that has read, so the topics must not change.
func (v *View) verifyQuiet(ctx context.Context, cfg query.Config, last *Refresh, before map[string]Extent) (none Verdict, _ error) {
	d, err := v.Compare(ctx, cfg, last)
	if err != nil {
		return none, err
	}
	after, err := Extents(ctx, cfg.Client, slices.Collect(maps.Keys(before))...)
	if err != nil {
		return none, err
	}
	if !maps.Equal(before, after) {
		return none, errors.New("its topic or its sources have changed during the comparison")
	}
	for _, topic := range v.Topics {
		if !d.Equal() && last.Sources[topic].End != after[topic].End {
			return none, fmt.Errorf("%s has changed since the last refresh; try again after the next one", topic)
		}
	}
	return Verdict{Rows: d.Rows, Missing: d.Missing, Changed: d.Changed, Extra: d.Extra}, nil
}

// verification compares a view that follows its sources with the rerun up to the same offsets.
type verification struct {
	*View
	cfg  query.Config
	last *Refresh
	Verdict

	// rows has the rows of the topic that no row of the query has matched yet: by their packed keys, or by their digests if they are appended.
	rows    map[string]*topicRow
	lacking []rowID // the rows of the query that no row of the topic has matched
	window  int     // the index of the declared column with a row's window, or -1
	doubts  []doubt

	packed []byte // reused
}

type topicRow struct {
	rowID
	count int64 // above 1 only for appended rows
}

// rowID is what a verification keeps of a row.
type rowID struct {
	key    string
	digest [16]byte  // zero if the values do not fit the declared columns
	window time.Time // zero if the row has none
}

func (c *verification) run(ctx context.Context, extents map[string]Extent) error {
	leftOut, err := c.leftOut(ctx)
	if err != nil {
		return err
	}
	c.cfg.Skip = func(topic string, partition int32, offset int64) bool {
		return leftOut[connectors.Position{Topic: topic, Partition: partition, Offset: offset}]
	}
	c.window = slices.Index(namesOf(c.Columns), c.last.Window)
	output, err := c.readTopic(ctx)
	if err != nil {
		return fmt.Errorf("reading the view's topic %s: %w", c.Name, err)
	}
	sources, err := c.runQuery(ctx)
	if err != nil {
		return err
	}
	if !c.Stored {
		rerun := comparison{View: c.View, cfg: c.cfg, last: c.last, Difference: Difference{sources: sources}}
		if err := rerun.checkSources(ctx); err != nil {
			return err
		}
	}
	if err := c.findDoubts(ctx, output, sources, extents); err != nil {
		return err
	}
	c.count()
	return nil
}

// identify takes the declared columns from these indexes of a row.
func (c *verification) identify(row query.Row, keyIndexes, valueIndexes []int) (id rowID, err error) {
	if c.packed, err = c.value.pack(c.packed[:0], row, valueIndexes); err == nil {
		id.digest = digestOf(c.packed)
	}
	if c.window >= 0 {
		id.window, _ = timeOf(row[valueIndexes[c.window]])
	}
	if c.Append {
		id.key = string(id.digest[:])
		return id, nil
	}
	c.packed, err = c.key.pack(c.packed[:0], row, keyIndexes)
	id.key = string(c.packed)
	return id, err
}

// indexesIn returns where the columns of the key and of the value are among some columns.
func (c *verification) indexesIn(columns []string) (keyIndexes, valueIndexes []int, _ error) {
	for _, name := range namesOf(c.Columns) {
		if !slices.Contains(columns, name) {
			return nil, nil, fmt.Errorf("the query has no column %s", name)
		}
		valueIndexes = append(valueIndexes, slices.Index(columns, name))
	}
	for _, name := range c.Key {
		keyIndexes = append(keyIndexes, slices.Index(columns, name))
	}
	return keyIndexes, valueIndexes, nil
}

func (c *verification) readTopic(ctx context.Context) (output query.Source, _ error) {
	from := fmt.Sprintf("table(%q) with (history = 'partial')", c.Name)
	if c.Append {
		from = fmt.Sprintf("stream(%q)", c.Name)
	}
	cfg := c.cfg
	cfg.Strict, cfg.Untyped = false, true // the topic may have rows with the types of an earlier definition
	q, err := query.Prepare(ctx, cfg, fmt.Sprintf("select %s from %s", c.qualifiedColumns(), from))
	if err != nil {
		return output, err
	}
	keyIndexes, valueIndexes, _ := c.indexesIn(namesOf(c.Columns))
	a, err := whole(q.Stream(ctx, func(row query.Row) error {
		id, err := c.identify(row, keyIndexes, valueIndexes)
		if c.rows[id.key] == nil {
			c.rows[id.key] = &topicRow{rowID: id}
		}
		c.rows[id.key].count++
		return err
	}, nil))
	if err != nil {
		return output, err
	}
	return a.Sources[0], nil
}

// whole returns an error for an answer that is incomplete.
func whole(a *query.Result, err error) (*query.Result, error) {
	if err == nil && len(a.Incomplete) > 0 {
		return nil, errors.New("the answer is incomplete. " + strings.Join(a.Incomplete, " "))
	}
	return a, err
}

func (c *verification) runQuery(ctx context.Context) ([]query.Source, error) {
	cfg, types := c.cfg, c.inferenceAfter(c.last)
	cfg.Strict, cfg.Inferred, cfg.ByValue = true, types.Topics, types.ByValue
	q, err := query.Prepare(ctx, cfg, c.Query)
	if err != nil {
		return nil, err
	}
	keyIndexes, valueIndexes, err := c.indexesIn(q.Columns())
	if err != nil {
		return nil, err
	}
	// By the key of distinct on, unmatched has a row of each key of which the topic has no candidate so far, and nil once it has one.
	unmatched := make(map[string]*rowID)
	hasCandidates := q.Candidates(func(key []byte, row query.Row) {
		first, seen := unmatched[string(key)]
		if seen && first == nil {
			return
		}
		if id, _ := c.identify(row, keyIndexes, valueIndexes); c.match(id) {
			unmatched[string(key)] = nil
		} else if !seen {
			unmatched[string(key)] = &id
		}
	})
	a, err := whole(q.Stream(ctx, func(row query.Row) error {
		c.Rows++
		if hasCandidates {
			return nil
		}
		id, err := c.identify(row, keyIndexes, valueIndexes)
		if err == nil && !c.match(id) {
			c.lacking = append(c.lacking, id)
		}
		return err
	}, nil))
	if err != nil {
		return nil, err
	}
	for _, id := range unmatched {
		if id != nil {
			c.lacking = append(c.lacking, *id)
		}
	}
	if picksAnyRow(c.Query, hasCandidates) {
		c.doubts = append(c.doubts, doubt{why: "an inner distinct on without order by may pick any row"})
	}
	return a.Sources, nil
}

// match reports whether the topic has a row, and uses that row up.
func (c *verification) match(id rowID) bool {
	row := c.rows[id.key]
	if row == nil || row.digest != id.digest || id.digest == [16]byte{} {
		return false
	}
	row.count--
	if row.count == 0 {
		delete(c.rows, id.key)
	}
	return true
}

// count judges the rows of either side that have found no match.
func (c *verification) count() {
	for _, id := range c.lacking {
		if c.rows[id.key] == nil || c.Append {
			c.judge(id, 1, &c.Missing, true)
			continue
		}
		delete(c.rows, id.key)
		c.judge(id, 1, &c.Changed, false)
	}
	for _, row := range c.rows {
		c.judge(row.rowID, row.count, &c.Extra, false)
	}
}

// judge adds rows that differ to a count, unless they are in doubt.
func (c *verification) judge(id rowID, rows int64, wrong *int64, isMissing bool) {
	i := slices.IndexFunc(c.doubts, func(d doubt) bool { return d.covers(id, isMissing) })
	if i < 0 {
		*wrong += rows
		return
	}
	c.Unknown, c.Doubt = c.Unknown+rows, max(c.Doubt, c.doubts[i].why)
}
