package maintenance

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table/tabletest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// world is tasks, maintainers and another writer on one table. It has one goroutine, so a seed repeats its order of events: others act
// while a commit is on its way to the catalog, and while its response is on the way back.
type world struct {
	catalog.Catalog // the reliable one, which the other writer uses
	t               *testing.T
	dice            *rand.Rand
	depth           int      // of the commits that are under way
	late            []func() // commits that have timed out, and not yet arrived

	tasks   []*task
	other   *tabletest.Table
	foreign []manifest.DataFile
	tags    map[string][]string // the rows of each
}

// task writes any partition from the offset that it last read, as if it had not noticed a rebalance.
type task struct {
	*tabletest.Table
	maintainer *Maintainer
	next       map[int32]int64
	busy       bool
}

const topicPartitions = 3

func (w *world) Commit(ctx context.Context, name string, base catalog.Version, c metadata.Change) (v catalog.Version, err error) {
	commit := func() { v, err = w.Catalog.Commit(ctx, name, base, c) }
	timeout := storage.MarkTemporary(errors.New("timeout"))
	w.interrupt()
	defer w.interrupt()
	switch w.dice.IntN(10) {
	case 0:
		return v, storage.MarkTemporary(catalog.ErrRefused)
	case 1:
		commit()
		return catalog.Version{}, timeout
	case 2:
		w.late = append(w.late, commit)
		return catalog.Version{}, timeout
	case 3:
		commit()
		return catalog.Version{}, storage.MarkTemporary(catalog.ErrRefused) // a proxy has sent it again
	case 4:
		w.late = append(w.late, commit)
		return catalog.Version{}, errors.New("the task stops")
	}
	commit()
	return v, err
}

func (w *world) interrupt() {
	w.depth++
	for w.depth < 3 && w.dice.IntN(4) == 0 {
		w.step()
	}
	w.depth--
}

func (w *world) step() {
	time.Sleep(time.Duration(w.dice.IntN(40)) * time.Minute)
	k := w.tasks[w.dice.IntN(len(w.tasks))]
	switch n := w.dice.IntN(20); {
	case n < 4 && len(w.late) > 0:
		i := w.dice.IntN(len(w.late))
		commit := w.late[i]
		w.late = slices.Delete(w.late, i, i+1)
		commit()
	case n == 4:
		w.foreign = append(w.foreign, w.other.ForeignFile("eu", "foreign-"+strconv.Itoa(len(w.foreign))))
		var keep func(manifest.DataFile) bool
		if w.dice.IntN(3) == 0 {
			keep = func(manifest.DataFile) bool { return true }
		}
		w.other.ForeignCommit(keep, w.foreign[len(w.foreign)-1])
	case n == 5 && len(w.tags) < 2 && w.other.Head() != nil:
		name, head := "tag-"+strconv.Itoa(len(w.tags)), w.other.Head()
		w.tags[name] = w.other.Rows(head)
		w.other.Edit(func(m *metadata.Table) { m.Refs[name] = metadata.Ref{SnapshotID: head.ID, Type: "tag"} })
	case !k.busy:
		k.busy = true
		if n < 10 {
			w.tolerate(k.maintainer.Run(w.t.Context()))
		} else {
			w.write(k)
		}
		k.busy = false
	}
}

func (w *world) tolerate(err error) {
	if err != nil && !catalog.Temporary(err) && !errors.Is(err, table.ErrMoved) && !strings.Contains(err.Error(), "the task stops") {
		w.t.Fatal(err)
	}
}

func (w *world) write(k *task) {
	ctx := w.t.Context()
	if w.dice.IntN(4) > 0 {
		k.next = must(k.Offsets(ctx, tabletest.Stream))["orders"].Next
	}
	batch := &table.Batch{Stream: tabletest.Stream}
	for _, p := range w.dice.Perm(topicPartitions)[:1+w.dice.IntN(2)] {
		from, known := k.next[int32(p)]
		r := table.Range{Topic: "orders", Partition: int32(p), From: from, To: from + 1 + w.dice.Int64N(2)}
		var rows []string
		for offset := r.From; offset < r.To; offset++ {
			rows = append(rows, fmt.Sprint(p, "-", offset))
		}
		if !known {
			r.From = table.NoOffset
		}
		batch.Ranges, batch.Files = append(batch.Ranges, r), append(batch.Files, k.File([]string{"eu", "us"}[w.dice.IntN(2)], rows...))
	}
	err := k.Append(ctx, batch)
	if catalog.Temporary(err) && w.dice.IntN(2) == 0 {
		err = k.Append(ctx, batch)
	}
	if w.tolerate(err); err != nil {
		k.Discard(ctx, batch)
		return
	}
	stored := must(k.Offsets(ctx, tabletest.Stream))["orders"].Next
	for _, r := range batch.Ranges {
		if stored[r.Partition] < r.To {
			w.t.Fatalf("the range %+v was appended, but the table is at %d", r, stored[r.Partition])
		}
	}
}

// check compares the rows with the offsets, and reads every snapshot.
func (w *world) check() {
	var want []string
	for p, next := range must(w.other.Offsets(w.t.Context(), tabletest.Stream))["orders"].Next {
		for offset := range next {
			want = append(want, fmt.Sprint(p, "-", offset))
		}
	}
	for i, f := range w.foreign {
		want = append(want, "foreign-"+strconv.Itoa(i))
		must(os.Stat(f.Path))
	}
	slices.Sort(want)
	if got := w.other.Rows(w.other.Head()); !slices.Equal(got, want) {
		w.t.Fatalf("the table has\n%q, want\n%q", got, want)
	}
	m := w.other.Metadata()
	for name, rows := range w.tags {
		if got := w.other.Rows(m.Head(name)); !slices.Equal(got, rows) {
			w.t.Fatalf("%s has\n%q, want\n%q", name, got, rows)
		}
	}
	for _, s := range m.Snapshots {
		w.other.Rows(s) // panics if a file is missing
	}
}

func TestEachOffsetAppearsOnceWhateverHappensToCommits(t *testing.T) {
	seed, rounds := testrun.Seed(t), uint64(2)
	if testrun.Long() {
		rounds = 24
	}
	for round := range rounds {
		synctest.Test(t, func(t *testing.T) {
			w := &world{Catalog: tabletest.Directory(t), t: t, dice: rand.New(rand.NewPCG(seed, round)), tags: map[string][]string{}}
			// Snapshots and metadata files end so soon that they do while a commit is under way.
			properties := map[string]string{maxAgeKey: []string{"0", "7200000"}[round%2], metadata.PreviousVersionsKey: "1"}
			w.other = tabletest.Create(t, w.Catalog, properties)
			for range 4 {
				tbl := tabletest.Create(t, w, nil)
				w.tasks = append(w.tasks, &task{Table: tbl, maintainer: maintainerOf(tbl)})
			}
			for range 10 {
				for range 8 {
					w.step()
				}
				w.check()
			}
			for _, commit := range w.late {
				commit()
			}
			w.check()
			if m := w.other.Metadata(); m.LastSequenceNumber < 20 {
				t.Errorf("only %d commits have landed", m.LastSequenceNumber)
			}
		})
	}
}
