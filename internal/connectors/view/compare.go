package view

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// Difference is how the view's topic differs from the query's result, and so what a refresh must write.
type Difference struct {
	Rows                    int64 // rows of the query's result
	Missing, Changed, Extra int64 // rows that the topic lacks, has with other values or columns, and should not have
	Read                    int64 // records of the sources
	Memory                  int64 // the peak number of bytes that the comparison has kept
	Notes                   []string

	sources   []query.Source
	inference *inference
	changes   []change // the rows before the tombstones, so that a schema which the registry refuses stops the task before any write
}

// change has a key and a value as layout.pack writes them. The value of a tombstone is "".
type change struct{ key, value string }

// Equal reports whether the topic equals the query's result.
func (d *Difference) Equal() bool { return d.Missing+d.Changed+d.Extra == 0 }

// storedRow is what a comparison keeps for each key of the topic or of the query's result.
type storedRow struct {
	digest   [16]byte // of the packed value; zero if the record must be written again whatever its values are
	inResult bool
	isClosed bool // it belongs to a closed window, so it stays although the result lacks it
}

// What the runtime needs at most for an entry of comparison.rows and for a change, without their texts.
const storedRowSize, changeSize = 80, 64

type comparison struct {
	*View
	cfg     query.Config
	last    *Refresh
	reserve func(bytes int64) error
	Difference

	// A stored view compares only the rows of one shard, and spares the closed ones. Both are nil for a comparison of all rows.
	owns     func(stepText string) bool
	isClosed func(values []plan.Value) bool
	// hasSteps says that a stored view has written some of the rows.
	hasSteps bool

	rows                   map[string]storedRow // by the packed key
	own, ofScan            int64                // bytes of rows and changes, and those that the running query has announced
	packedKey, packedValue []byte               // reused
}

// Compare reads the view's topic, and then runs the query. cfg has the client, the schemas, the memory and the value of now().
// last is the last complete refresh, or nil. The error says why the difference is unknown.
func (v *View) Compare(ctx context.Context, cfg query.Config, last *Refresh) (*Difference, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, v.Timeout, fmt.Errorf("it took longer than refresh.timeout.ms (%v)", v.Timeout))
	defer cancel()
	types := v.inferenceAfter(last)
	if last != nil {
		cfg.Skip = skipping(cfg.Skip, last.Skipped)
	}
	d, err := v.compare(ctx, cfg, last, types)
	if !types.Optional || !IsOfQuery(err) {
		return d, err
	}
	// The view has run in a release without inferred types, and must keep running.
	former := v.inferenceAfter(nil)
	former.ByValue = true
	return v.compare(ctx, cfg, last, former)
}

func (v *View) newComparison(cfg query.Config) *comparison {
	c := &comparison{View: v, cfg: cfg, reserve: cfg.Reserve, rows: make(map[string]storedRow)}
	c.cfg.Reserve = func(bytes int64) error {
		c.ofScan = bytes
		return c.keep(0)
	}
	return c
}

func (v *View) compare(ctx context.Context, cfg query.Config, last *Refresh, types *inference) (*Difference, error) {
	c := v.newComparison(cfg)
	c.last, c.inference = last, types
	err := c.readTopic(ctx)
	if err == nil {
		err = c.runQuery(ctx)
	}
	if err == nil {
		err = c.addTombstones()
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, err
	}
	return new(c.Difference), nil // a copy, so that the rows can be freed
}

// keep takes more memory for the comparison itself.
func (c *comparison) keep(bytes int) error {
	c.own += int64(bytes)
	c.Memory = max(c.Memory, c.own+c.ofScan)
	if c.reserve == nil {
		return nil
	}
	return c.reserve(c.own + c.ofScan)
}

func (c *comparison) prepare(ctx context.Context, statement string, strict bool) (*query.Query, error) {
	cfg := c.cfg
	cfg.Strict, cfg.Untyped = strict, !strict // the view's own topic may have rows with the types of an earlier definition
	if strict {
		cfg.Inferred, cfg.ByValue = c.inference.Topics, c.inference.ByValue
	}
	return query.Prepare(ctx, cfg, statement)
}

// run hands out the rows of a query. It returns an error unless these were all.
func (c *comparison) run(ctx context.Context, q *query.Query, each func(query.Row) error) (*query.Result, error) {
	// A partial answer may have rows that each refuses, and its cause is the better explanation.
	var refused error
	a, err := q.Stream(ctx, func(row query.Row) error {
		if refused == nil {
			refused = each(row)
		}
		return nil
	}, nil)
	c.ofScan = 0
	switch {
	case err != nil:
		if failure, is := errors.AsType[*query.Failure](err); is {
			if at, has := failure.At(); has {
				return nil, c.atRecord(at, err)
			}
		}
		return nil, err
	case len(a.Incomplete) > 0:
		err := errors.New("the answer is incomplete. " + strings.Join(a.Incomplete, " "))
		if len(a.Bad) > 0 {
			err = c.atRecord(a.Bad[0], err)
		}
		return nil, err
	case refused != nil:
		return nil, refusedRow{refused}
	}
	return a, nil
}

// readTopic reads the rows that the view's topic has. If its first records are deleted, the refresh writes those rows again.
func (c *comparison) readTopic(ctx context.Context) error {
	items := []string{fmt.Sprintf("headers.%q", header), "rowoffset", fmt.Sprintf("headers.%q", stepHeader)}
	add := func(part string, l *layout) (indexes []int) {
		for _, column := range l.columns {
			indexes, items = append(indexes, len(items)), append(items, fmt.Sprintf("%s.%q", part, column.Name))
		}
		return indexes
	}
	keyIndexes, valueIndexes := add("key", c.key), add("value", c.value)
	statement := fmt.Sprintf("select %s from table(%q) with (history = 'partial')", strings.Join(items, ", "), c.Name)
	keyMark, mark := c.keyMark(), c.mark()
	q, err := c.prepare(ctx, statement, false)
	if err != nil {
		return fmt.Errorf("reading the view's topic %s: %w", c.Name, err)
	}
	_, err = c.run(ctx, q, func(row query.Row) (err error) {
		marked := row[0].String() // a header converter may have put it into JSON
		c.hasSteps = c.hasSteps || row[2].Kind != plan.Null
		switch {
		case c.owns != nil && !c.owns(row[2].String()):
			return nil
		case row[0].Kind == plan.Null:
			return fmt.Errorf("no view has written the record at offset %s, and a view replaces only its own rows; "+
				"give the view another name, or delete the topic", row[1])
		case !strings.Contains(marked, keyMark+"/"):
			return fmt.Errorf("the record at offset %s has another key or format; give the view another name, or delete the topic", row[1])
		}
		if c.packedKey, err = c.key.pack(c.packedKey[:0], row, keyIndexes); err != nil {
			return fmt.Errorf("the record at offset %s: %w", row[1], err)
		}
		stored := storedRow{isClosed: c.isClosed != nil && c.isClosed(row[valueIndexes[0]:])}
		if c.packedValue, err = c.value.pack(c.packedValue[:0], row, valueIndexes); err == nil && strings.Contains(marked, mark) {
			stored.digest = digestOf(c.packedValue)
		}
		c.rows[string(c.packedKey)] = stored
		return c.keep(storedRowSize + plan.Allocated(len(c.packedKey)))
	})
	if err != nil {
		return fmt.Errorf("reading the view's topic %s: %w", c.Name, err)
	}
	if c.hasSteps && !c.Stored {
		return c.checkNoState(ctx, c.cfg.Client)
	}
	return nil
}

func digestOf(packed []byte) [16]byte {
	sum := sha256.Sum256(packed)
	return [16]byte(sum[:])
}

func (c *comparison) runQuery(ctx context.Context) error {
	q, err := c.prepare(ctx, c.Query, true)
	if err != nil {
		return err
	}
	p, err := c.newPacker(q.Columns())
	if err != nil {
		return err
	}
	a, err := c.run(ctx, q, func(row query.Row) error {
		if err := p.pack(row); err != nil {
			return err
		}
		stored, has := c.rows[string(p.packedKey)]
		if stored.inResult {
			return p.errDuplicate(row)
		}
		return c.addRow(string(p.packedKey), p.packedValue, stored, has)
	})
	if err != nil {
		return err
	}
	c.Read, c.Notes, c.sources = a.Read, a.Notes, a.Sources
	return c.checkSources(ctx)
}

// addRow takes a packed row of the result, and what the topic has under its key.
func (c *comparison) addRow(key string, value []byte, stored storedRow, has bool) error {
	size := 0
	c.rows[key] = storedRow{inResult: true}
	c.Rows++
	switch {
	case !has:
		c.Missing++
		size = storedRowSize + plan.Allocated(len(key))
	case stored.digest != digestOf(value):
		c.Changed++
	default:
		return nil
	}
	c.changes = append(c.changes, change{key, string(value)})
	return c.keep(size + changeSize + plan.Allocated(len(value)))
}

func (c *comparison) addTombstones() error {
	for key, stored := range c.rows {
		if stored.isClosed {
			c.Rows++
		} else if !stored.inResult {
			c.Extra++
			c.changes = append(c.changes, change{key: key})
		}
	}
	slices.SortFunc(c.changes[len(c.changes)-int(c.Extra):], func(a, b change) int { return strings.Compare(a.key, b.key) })
	return c.keep(changeSize * int(c.Extra))
}
