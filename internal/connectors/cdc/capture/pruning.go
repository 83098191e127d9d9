package capture

import (
	"context"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// After a removal, the source deletes the extra rows of a sink's table instead of pausing it, if they can only be removed rows:
//
//  1. The user has declared that only the sink writes to the table (tables.exclusive).
//  2. The table was empty or without extra rows at some time, and has got only the rows of this source table since: see Baseline.
//  3. Nothing has happened since then after which a sink keeps rows on purpose. Only the connector that has followed the table
//     all that time can know that, so a baseline passes to no successor.

// Baseline says that the table of an exclusive sink has had no rows of its own.
type Baseline struct {
	// Writer is that of all records which the sink has written to the table since.
	Writer completeness.Writer
	// Since is when a comparison has found no extra rows, in milliseconds. It is 0 if the sink has found the table empty, because it
	// may then have read the whole topic.
	Since int64
	// Recorded is when the sink or the comparison has found that.
	Recorded int64
}

// decidingSettings returns a hash of the settings of a source that decide which rows and deletions a topic gets. Without it: 1. a transform
// drops the deletions for a year, 2. the user removes it, 3. the next removal deletes that year's archive.
func decidingSettings(c connect.Config) string {
	deciding := map[string]string{}
	for key, value := range c.Map() {
		switch first, _, _ := strings.Cut(key, "."); {
		case first == "transforms", first == "predicates", first == "tombstones", key == "database.dbname":
			deciding[key] = value
		}
	}
	hash := fnv.New64a()
	fmt.Fprintf(hash, "%q", deciding)
	return fmt.Sprintf("%016x", hash.Sum64())
}

// archived returns the time of the last event after which a sink may keep rows on purpose, or 0.
func (f *tableFact) archived(c Copy) int64 {
	kinds := completeness.Dropped
	if !c.Truncates {
		kinds |= completeness.Truncated
	}
	return max(f.Unwatched, f.last(kinds))
}

func (f *tableFact) mayPrune(c Copy, b Baseline) bool {
	if Planted("prunes-archives") {
		return c.Exclusive && b.Writer != ""
	}
	return c.Exclusive && !f.Partial && b.Writer != "" && b.Writer == f.State.Writer && f.Created <= b.Recorded && f.archived(c) <= b.Since
}

// pruning is a deletion that waits until the source would know of a dropped partition. Without the wait: 1. a removal starts a comparison,
// 2. a partition is dropped, 3. the comparison finds its rows extra, and the source deletes them, 4. it polls the catalog.
type pruning struct {
	found    Comparison
	removal  int64
	listings int // that the table must have reached
}

// Listed follows each listing of a database whose log does not show dropped partitions. It takes the partitioned tables.
func (b *Breaks[ID]) Listed(partitioned []ID) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range partitioned {
		if t := b.table(id); t != nil {
			t.listings++
		}
	}
}

// SetPartial says whether the database withholds rows or deletions of a table, as a publication can. A sink's extra rows may then be rows
// that the table still has, or an archive.
func (b *Breaks[ID]) SetPartial(table ID, partial bool) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.table(table); t != nil && t.fact.Partial != partial {
		now := b.now()
		t.change(func(f *tableFact) { f.Partial, f.Unwatched = partial, now })
	}
}

func (b *Breaks[ID]) planPruning(ctx context.Context, d duty, found Comparison, removal int64) error {
	p := &pruning{found: found, removal: removal}
	b.mu.Lock()
	if d.table.listings > 0 {
		p.listings = d.table.listings + 2 // the next one may have begun already
	}
	b.mu.Unlock()
	b.prunings[d.id()] = p
	return b.prune(ctx, d, p)
}

// prune deletes the extra rows once that is due, or pauses the sink if it may not or cannot.
func (b *Breaks[ID]) prune(ctx context.Context, d duty, p *pruning) error {
	b.mu.Lock()
	isDue, fact, isShared := d.table.listings >= p.listings, d.table.fact, b.shares(d.table)
	b.mu.Unlock()
	if !isDue {
		return nil
	}
	delete(b.prunings, d.id())
	if !isShared && fact.mayPrune(d.copy, p.found.Baseline) {
		began := time.Now()
		deleted, err := p.found.Prune(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		b.task.Host.Event("rows that a table has lost without delete events are deleted in an exclusive sink", "table", d.table.name,
			"sink", d.copy.Connector, "extra", p.found.Extra, "deleted", deleted, "took", time.Since(began).Round(time.Millisecond), "error", err)
		switch {
		case err != nil || deleted < p.found.Extra:
		case p.found.Partial: // the next comparison finds the others
			return nil
		default:
			return b.dealt(ctx, d, func(s *sinkFact) { s.Removal = p.removal })
		}
	}
	return b.pauseForRows(ctx, d, p.found, p.removal)
}
