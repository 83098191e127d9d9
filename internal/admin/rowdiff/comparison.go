package rowdiff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// maxSuspects is how many possibly differing rows end a scan, so that memory does not grow with the table.
	maxSuspects = 100_000
	// maxRounds is how many barriers a row that keeps changing is followed through.
	maxRounds = 3
	// minChecks is how often a suspect must be seen unchanged. A row that alternates between two values may look the same twice.
	minChecks = 5
)

// Comparison compares one table.
type Comparison struct {
	Table    Table
	Send     func(context.Context, Request) (Response, error) // fills in the sink
	Progress func(text string)

	ChunkRows     int
	RowsPerSecond int           // 0: no limit
	Wait          time.Duration // for a barrier
	Repair        bool
	// Where selects the rows of the sink that the source must have too. All rows of the source are compared nevertheless.
	Where []Condition
}

// Result is the outcome of a comparison.
type Result struct {
	Rows        int          `json:"rows"` // of the source that were compared
	Differences []Difference `json:"differences"`
	Repaired    int          `json:"repaired"`   // differences that are gone
	Undecided   int          `json:"undecided"`  // rows that were never seen equal, and kept changing
	Incomplete  bool         `json:"incomplete"` // a scan has ended early, because too many rows differ

	UndecidedKeys []Key `json:"undecided_keys,omitempty"`
	SinkFailed    bool  `json:"sink_failed,omitempty"` // the differences include the changes that a failed task has not applied
}

// Equal reports whether no difference is left.
func (r Result) Equal() bool { return len(r.Differences) == r.Repaired && !r.Incomplete }

// Run compares the table, and repairs it if that is asked for.
func (c *Comparison) Run(ctx context.Context) (r Result, err error) {
	suspects, err := c.scan(ctx, &r)
	if err != nil {
		return r, err
	}
	if r.Differences, err = c.confirm(ctx, &r, suspects); err != nil || !c.Repair {
		return r, err
	}
	err = c.Correct(ctx, &r)
	return r, err
}

// Correct repairs the differences of a result, and sets its field Repaired. A repair can overwrite what the connector has written a moment
// before, so the rows are confirmed again afterwards.
func (c *Comparison) Correct(ctx context.Context, r *Result) (err error) {
	left := c.repairable(r.Differences)
	attempted := len(left)
	for round := 0; round < maxRounds && len(left) > 0; round++ {
		c.Progress(fmt.Sprintf("Repairing %d rows of %s", len(left), c.Table.Target))
		if _, err = c.visit(ctx, Repair, c.repairable(left)); err != nil {
			return err
		}
		if left, err = c.visit(ctx, Check, bothWays(left)); err != nil {
			return err
		}
		if left, err = c.confirm(ctx, r, left); err != nil {
			return err
		}
	}
	r.Repaired = max(0, attempted-len(left))
	return nil
}

// repairable returns the differences that a repair may correct. Deletions come first and insertions last, because a stale row may hold a
// value that another row needs in a unique index.
func (c *Comparison) repairable(all []Difference) (ordered []Difference) {
	for _, kind := range []Kind{Extra, Different, Lossy, Missing} {
		for _, d := range all {
			if d.Kind == kind && (kind != Extra || c.Table.KeepsExtra == "") {
				ordered = append(ordered, d)
			}
		}
	}
	return ordered
}

// bothWays also looks for a deleted row in the source, and for a written one in the sink.
func bothWays(repaired []Difference) (all []Difference) {
	for _, d := range repaired {
		all = append(all, Difference{Kind: Missing, Key: d.Key}, Difference{Kind: Extra, Key: d.Key})
	}
	return all
}

// send sends a request, and pauses for the rate limit.
func (c *Comparison) send(ctx context.Context, request Request) (Response, error) {
	began := time.Now()
	request.Table = c.Table.Name
	response, err := c.Send(ctx, request)
	if err != nil || c.RowsPerSecond == 0 {
		return response, err
	}
	due := time.Duration(max(response.Rows, len(request.Suspects))) * time.Second / time.Duration(c.RowsPerSecond)
	return response, retry.Sleep(ctx, due-time.Since(began))
}

// scan returns the suspects. A key of the sink stays one only if no row of the source maps to it: a lookup in the source can miss a row
// whose key the pipeline converts, such as a zero date.
func (c *Comparison) scan(ctx context.Context, r *Result) (suspects []Difference, err error) {
	extra := map[string]Difference{}
	if c.Table.KeepsExtra == "" || c.Table.MayBeShared {
		err = c.pages(ctx, ScanSink, c.Table.Target, func(page Response) bool {
			for _, d := range page.Differences {
				extra[d.Key.String()] = d
			}
			r.Incomplete = len(extra) >= maxSuspects && page.After != nil
			return !r.Incomplete
		})
	}
	if err != nil {
		return nil, err
	}
	onlyDeletes := r.Incomplete && c.Repair && c.Table.KeepsExtra == "" // see repairable; the next pass finds the other rows
	err = c.pages(ctx, ScanSource, c.Table.Name, func(page Response) bool {
		r.Rows += page.Rows
		if len(suspects) < maxSuspects {
			suspects = append(suspects, page.Differences...)
		}
		for _, key := range page.Matched {
			delete(extra, key.String())
		}
		full := len(suspects) >= maxSuspects && page.After != nil
		r.Incomplete = r.Incomplete || full
		return !full || len(extra) > 0
	})
	if onlyDeletes && len(extra) > 0 {
		suspects = nil
	}
	for _, id := range slices.Sorted(maps.Keys(extra)) {
		suspects = append(suspects, extra[id])
	}
	return suspects, err
}

func (c *Comparison) pages(ctx context.Context, step Step, table string, take func(Response) (more bool)) error {
	request := Request{Step: step, Rows: c.ChunkRows}
	if step == ScanSink {
		request.Where = c.Where
	}
	for rows := 0; ; {
		c.Progress(fmt.Sprintf("Reading %s: %d rows", table, rows))
		page, err := c.send(ctx, request)
		if err == nil && len(request.Where) > 0 && !page.Filtered {
			return errors.New("the worker has ignored the condition; upgrade it")
		}
		if err != nil || !take(page) || page.After == nil {
			return err
		}
		rows, request.After = rows+page.Rows, page.After
	}
}

// visit runs a step for some rows, and returns those that differ.
func (c *Comparison) visit(ctx context.Context, step Step, suspects []Difference) (found []Difference, _ error) {
	for chunk := range slices.Chunk(suspects, c.ChunkRows) {
		response, err := c.send(ctx, Request{Step: step, Suspects: chunk})
		if err != nil {
			return nil, err
		}
		found = append(found, response.Differences...)
	}
	return found, nil
}

// confirm returns the suspects that lag does not explain, and adds those that keep changing to r.
func (c *Comparison) confirm(ctx context.Context, r *Result, suspects []Difference) (confirmed []Difference, err error) {
	for round := 0; round < maxRounds && len(suspects) > 0 && err == nil; round++ {
		var stable []Difference
		stable, suspects, err = c.watch(ctx, r, suspects)
		confirmed = append(confirmed, stable...)
	}
	for _, d := range suspects {
		r.UndecidedKeys = append(r.UndecidedKeys, d.Key)
	}
	r.Undecided = len(r.UndecidedKeys)
	return confirmed, err
}

// watch follows suspects until a barrier has passed. It drops those that it sees equal.
func (c *Comparison) watch(ctx context.Context, r *Result, suspects []Difference) (stable, changing []Difference, err error) {
	states := map[string]string{}
	for _, d := range suspects {
		states[d.ID()] = d.State
	}
	var awaited Response
	pauses, deadline := retry.Between(100*time.Millisecond, 5*time.Second), time.Now().Add(c.Wait)
	for checks := 0; len(suspects) > 0 && (checks < minChecks || awaited.Barrier.pending()); checks++ {
		c.Progress(fmt.Sprintf("Waiting for the pipeline to catch up, to check %d rows of %s again", len(suspects), c.Table.Name))
		if awaited, err = c.send(ctx, Request{Step: Await, Barrier: awaited.Barrier}); err != nil {
			return nil, nil, err
		}
		r.SinkFailed = r.SinkFailed || awaited.Barrier.SinkFailed
		if awaited.Barrier.pending() && time.Now().After(deadline) {
			return nil, nil, c.lagError(awaited.Barrier, len(suspects))
		}
		pauses.Wait(ctx)
		if suspects, err = c.visit(ctx, Check, suspects); err != nil {
			return nil, nil, err
		}
		for _, d := range suspects {
			if states[d.ID()] != d.State {
				delete(states, d.ID())
			}
		}
	}
	for _, d := range suspects {
		if _, same := states[d.ID()]; same {
			stable = append(stable, d)
		} else {
			changing = append(changing, d)
		}
	}
	return stable, changing, nil
}

// ErrLag is the class of the error for a barrier that has not passed in time.
var ErrLag = errors.New("has not caught up")

func (c *Comparison) lagError(b Barrier, suspects int) error {
	slow := "sink"
	if b.Ends == nil {
		slow = "source"
	}
	return fmt.Errorf("%d rows are not equal, but the %s connector %w within %s, so they may only be late. "+
		"`millrace connect explain` shows its state", suspects, slow, ErrLag, c.Wait)
}
