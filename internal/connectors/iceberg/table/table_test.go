package table_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog/catalogtest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table/tabletest"
)

func must[T any](value T, err error) T { return tabletest.Must(value, err) }

func wantRows(t *testing.T, tbl *tabletest.Table, want ...string) {
	t.Helper()
	if got := tbl.Rows(tbl.Head()); !slices.Equal(got, want) {
		t.Errorf("the table has the rows %q, want %q", got, want)
	}
}

func nextOffset(t *testing.T, tbl *tabletest.Table) int64 {
	return must(tbl.Offsets(t.Context(), tabletest.Stream))["orders"].Next[0]
}

// hooked is a catalog whose commits a test can interfere with.
type hooked struct {
	catalog.Catalog
	hook func(change *metadata.Change, commit func() error) error // nil: commits pass
}

func (h *hooked) Commit(ctx context.Context, name string, base catalog.Version, c metadata.Change) (v catalog.Version, err error) {
	commit := func() error {
		v, err = h.Catalog.Commit(ctx, name, base, c)
		return err
	}
	if h.hook == nil {
		err = commit()
	} else {
		err = h.hook(&c, commit)
	}
	return v, err
}

// twoWriters returns a table whose commits pass a hook, and the same table without one.
func twoWriters(t *testing.T) (tbl, other *tabletest.Table, h *hooked) {
	h = &hooked{Catalog: tabletest.Directory(t)}
	return tabletest.Create(t, h, nil), tabletest.Create(t, h.Catalog, nil), h
}

var (
	errTimeout  = storage.MarkTemporary(errors.New("timeout"))
	errConflict = storage.MarkTemporary(catalog.ErrRefused)
)

func TestEachFaultOfACommitIsSettled(t *testing.T) {
	for name, fault := range map[string]catalogtest.Fault{
		"none": catalogtest.None, "refused": catalogtest.Refuse, "lost request": catalogtest.LoseRequest,
		"lost response": catalogtest.LoseResponse, "repeated": catalogtest.Repeat, "late": catalogtest.Delay,
	} {
		t.Run(name, func(t *testing.T) {
			faults := []catalogtest.Fault{fault, catalogtest.None, fault}
			server := catalogtest.Start(t, func() (next catalogtest.Fault) {
				if len(faults) > 0 {
					next, faults = faults[0], faults[1:]
				}
				return next
			})
			tbl := tabletest.Create(t, server.Open(t), nil)
			tbl.Add("eu", "a", "b")
			tbl.Add("us", "c")
			tbl.Add("us", "d")
			wantRows(t, tbl, "a", "b", "c", "d")
			if got := nextOffset(t, tbl); got != 4 || tbl.Head().Summary["total-records"] != "4" || len(tbl.Metadata().Snapshots) != 3 {
				t.Errorf("the next offset is %d, after the snapshot %+v", got, tbl.Head())
			}
			if unused := tbl.Unused(); fault != catalogtest.LoseRequest && len(unused) > 0 {
				t.Errorf("refused commits have left %v", unused)
			}
		})
	}
}

func TestABatchThatAnotherTaskHasOvertakenIsDeleted(t *testing.T) {
	for _, c := range []struct {
		rows []string
		want error
	}{{[]string{"a"}, table.ErrMoved}, {[]string{"a", "b"}, nil}, {[]string{"a", "b", "c"}, table.ErrMoved}} {
		tbl, other, h := twoWriters(t)
		h.hook = func(_ *metadata.Change, commit func() error) error {
			other.Add("eu", c.rows...)
			return commit()
		}
		if err := tbl.Append(t.Context(), tbl.Batch(tbl.File("eu", "a", "b"))); !errors.Is(err, c.want) {
			t.Errorf("after %d rows of another task: %v, want %v", len(c.rows), err, c.want)
		}
		wantRows(t, tbl, c.rows...)
		if unused := tbl.Unused(); len(unused) > 0 {
			t.Errorf("the refused commit has left %v", unused)
		}
	}
}

// The commit lands, the next owner commits, and our snapshot expires before we look. Nothing then shows that the files are in the table.
func TestFilesOfACommitThatLandedAreNeverDeleted(t *testing.T) {
	for _, response := range []error{errTimeout, errConflict} {
		tbl, other, h := twoWriters(t)
		h.hook = func(c *metadata.Change, commit func() error) error {
			tabletest.Check(commit())
			other.Add("eu", "b")
			must(other.Update(t.Context(), func(*metadata.Table) (*metadata.Change, error) {
				return &metadata.Change{RemoveSnapshots: []int64{c.Snapshot.ID}}, nil
			}))
			return response
		}
		batch := tbl.Batch(tbl.File("eu", "a"))
		if err := tbl.Append(t.Context(), batch); !errors.Is(err, table.ErrMoved) {
			t.Errorf("after %v: %v", response, err)
		}
		tbl.Discard(t.Context(), batch)
		wantRows(t, tbl, "a", "b")
	}
}

func TestACommitThatTimedOutMayLandAfterItsBatchIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tbl, _, h := twoWriters(t)
		var late func() error
		h.hook = func(_ *metadata.Change, commit func() error) error {
			if late != nil {
				return errConflict
			}
			late = commit
			return errTimeout
		}
		batch := tbl.Batch(tbl.File("eu", "a"))
		if err := tbl.Append(t.Context(), batch); !catalog.Temporary(err) {
			t.Fatalf("after a minute of errors: %v", err)
		}
		tbl.Discard(t.Context(), batch)
		tabletest.Check(late())
		wantRows(t, tbl, "a")
	})
}

func TestALastingRefusalEndsAtOnce(t *testing.T) {
	tbl, _, h := twoWriters(t)
	forbidden, commits := fmt.Errorf("%w: forbidden", catalog.ErrRefused), 0
	h.hook = func(*metadata.Change, func() error) error {
		commits++
		return forbidden
	}
	batch := tbl.Batch(tbl.File("eu", "a"))
	if err := tbl.Append(t.Context(), batch); err != forbidden || commits != 1 {
		t.Errorf("%v after %d commits", err, commits)
	}
	if tbl.Discard(t.Context(), batch); len(tbl.Unused()) > 0 {
		t.Errorf("the refused commit has left %v", tbl.Unused())
	}
	h.hook = nil
	if err := tbl.Append(t.Context(), batch); err == nil {
		t.Error("a batch was committed after its files were deleted")
	}
}

func TestAConflictThatIsReportedAsAnInvalidRequestIsRetried(t *testing.T) {
	tbl, other, h := twoWriters(t)
	h.hook = func(*metadata.Change, func() error) error {
		h.hook = nil
		other.ForeignCommit(nil, other.ForeignFile("eu", "x"))
		return catalog.ErrRefused
	}
	tbl.Add("eu", "a")
	wantRows(t, tbl, "a", "x")
	if f := must(tbl.Manifests(t.Context(), tbl.Head()))[0]; f.SequenceNumber != 2 || f.MinSequenceNumber != 2 {
		t.Errorf("the manifest has the numbers of the first attempt: %+v", f)
	}
}

func TestACatalogThatDropsThePropertyIsRefused(t *testing.T) {
	tbl, _, h := twoWriters(t)
	h.hook = func(c *metadata.Change, commit func() error) error {
		c.Properties = nil
		return commit()
	}
	if err := tbl.Append(t.Context(), tbl.Batch(tbl.File("eu", "a"))); err == nil || !strings.Contains(err.Error(), "millrace.offsets.sink") {
		t.Errorf("got %v", err)
	}
}

func TestTheOffsetsAreComparedWithTheHistory(t *testing.T) {
	// The history is: another writer's snapshot 0, ours 1 and 2, and another writer's 3 and 4.
	setMain := func(i int) func(*metadata.Table) {
		return func(m *metadata.Table) { m.Refs["main"] = metadata.Ref{SnapshotID: m.Snapshots[i].ID, Type: "branch"} }
	}
	for name, c := range map[string]struct {
		edit func(*metadata.Table)
		want int64 // -1: it was rolled back
	}{
		"rollback of another writer's commits": {setMain(2), 2},
		"rollback of our last commit":          {setMain(1), -1},
		"rollback of all our commits":          {setMain(0), -1},
		"no snapshot":                          {func(m *metadata.Table) { m.Refs, m.Snapshots = nil, nil }, -1},
		"replaced":                             {func(m *metadata.Table) { m.Snapshots[4].ParentID = nil }, -1},
		"expired":                              {func(m *metadata.Table) { m.Snapshots = m.Snapshots[4:] }, 2},
		"expired by PyIceberg": {func(m *metadata.Table) {
			m.Snapshots = m.Snapshots[4:]
			m.Snapshots[0].ParentID = nil
		}, 2},
		"expired except for a tag": {func(m *metadata.Table) {
			m.Refs["kept"] = metadata.Ref{SnapshotID: m.Snapshots[2].ID, Type: "tag"}
			m.Snapshots = []*metadata.Snapshot{m.Snapshots[2], m.Snapshots[4]}
			m.Snapshots[1].ParentID = nil
		}, 2},
		"rollback, and the property removed": {func(m *metadata.Table) {
			setMain(1)(m)
			delete(m.Properties, "millrace.offsets.sink")
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			tbl := tabletest.Create(t, tabletest.Directory(t), nil)
			tbl.ForeignCommit(nil, tbl.ForeignFile("eu", "x"))
			tbl.Add("eu", "a")
			tbl.Add("eu", "b")
			tbl.ForeignCommit(nil, tbl.ForeignFile("eu", "y"))
			tbl.ForeignCommit(nil, tbl.ForeignFile("eu", "z"))
			batch := tbl.Batch(tbl.File("eu", "c"))
			tbl.Edit(c.edit)
			offsets, err := tbl.Offsets(t.Context(), tabletest.Stream)
			if c.want >= 0 {
				if err != nil || offsets["orders"].Next[0] != c.want {
					t.Errorf("the offsets are %v, %v; want %d", offsets, err, c.want)
				}
				return
			}
			if appended := tbl.Append(t.Context(), batch); !errors.Is(err, table.ErrRolledBack) || !errors.Is(appended, table.ErrRolledBack) {
				t.Errorf("reading the offsets: %v; appending: %v", err, appended)
			}
			tabletest.Check(tbl.SetOffsets(t.Context(), tabletest.Stream, table.Offsets{"orders": {Next: map[int32]int64{0: 7}}}))
			if got := nextOffset(t, tbl); got != 7 {
				t.Errorf("the next offset is %d after it was set to 7", got)
			}
		})
	}
}

func TestStoredOffsets(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Add("eu", "a", "b")
	want := fmt.Sprintf(`{"version":1,"writer":"sink","snapshot-id":%d,"sequence-number":1,"topics":{"orders":{"id":"id-1","next":[2]}}}`, tbl.Head().ID)
	property, summary := tbl.Metadata().Properties["millrace.offsets.sink"], tbl.Head().Summary["millrace.offsets.sink"]
	if property != want || summary != want {
		t.Errorf("the property is %s, and the summary has %s; want %s", property, summary, want)
	}
	if got := tbl.Writers(); len(got) != 1 || got["sink"]["orders"].ID != "id-1" {
		t.Errorf("the writers are %v", got)
	}
	tbl.Edit(func(m *metadata.Table) { m.Properties["millrace.offsets.sink"] = `{"version":2}` })
	if _, err := tbl.Offsets(t.Context(), tabletest.Stream); err == nil || !strings.Contains(err.Error(), "version 2") {
		t.Errorf("offsets of a later version: %v", err)
	}
}

func TestAQuietTableGetsOffsetsAlone(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Add("eu", "a")
	batch := tbl.Batch()
	batch.Ranges[0].To = 9
	tabletest.Check(tbl.Append(t.Context(), batch))
	wantRows(t, tbl, "a")
	if got := nextOffset(t, tbl); got != 9 {
		t.Errorf("the next offset is %d", got)
	}
}

func TestAnotherTopicOrTableOfTheSameNameStopsTheWriter(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Add("eu", "a")
	batch := tbl.Batch(tbl.File("eu", "b"))
	batch.Ranges[0].TopicID = "id-2"
	if err := tbl.Append(t.Context(), batch); !errors.Is(err, table.ErrTopicChanged) {
		t.Errorf("another topic: %v", err)
	}
	tabletest.Check(os.RemoveAll(tbl.Metadata().Location))
	tabletest.Create(t, tbl.Catalog, nil)
	if err := tbl.Append(t.Context(), batch); !errors.Is(err, table.ErrReplaced) {
		t.Errorf("another table: %v", err)
	}
}

func TestABranchBeginsAtMainAndKeepsItsRetention(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Add("eu", "a")
	write := func(branch, row string, from int64) error {
		return tbl.Append(t.Context(), &table.Batch{
			Stream: table.Stream{Writer: "sink", Branch: branch}, Files: []manifest.DataFile{tbl.File("eu", row)},
			Ranges: []table.Range{{Topic: "orders", From: from, To: from + 1}},
		})
	}
	tabletest.Check(write("audit", "b", 1))
	tbl.Edit(func(m *metadata.Table) {
		m.Refs["audit"] = metadata.Ref{SnapshotID: m.Refs["audit"].SnapshotID, Type: "branch", MinSnapshots: new(int64(7))}
		m.Refs["v1"] = metadata.Ref{SnapshotID: m.Refs["main"].SnapshotID, Type: "tag"}
	})
	tabletest.Check(write("audit", "c", 2))
	wantRows(t, tbl, "a")
	if m := tbl.Metadata(); !slices.Equal(tbl.Rows(m.Head("audit")), []string{"a", "b", "c"}) || *m.Refs["audit"].MinSnapshots != 7 {
		t.Errorf("the branch %+v has %q", m.Refs["audit"], tbl.Rows(m.Head("audit")))
	}
	if err := write("v1", "d", 1); err == nil || !strings.Contains(err.Error(), "is a tag") {
		t.Errorf("writing to a tag: %v", err)
	}
}

func TestTwoWritersAddColumns(t *testing.T) {
	server := catalogtest.Start(t, nil)
	h := &hooked{Catalog: server.Open(t)}
	tbl, other := tabletest.Create(t, h, nil), tabletest.Create(t, h.Catalog, nil)
	long := func(name string) []schema.Field {
		return []schema.Field{{Name: name, Type: schema.Type{Kind: schema.Long}}}
	}
	h.hook = func(_ *metadata.Change, commit func() error) error {
		h.hook = nil
		must(other.Evolve(t.Context(), long("theirs"), false))
		return commit()
	}
	s := must(tbl.Evolve(t.Context(), long("ours"), false))
	theirs, _ := s.Find("theirs")
	ours, _ := s.Find("ours")
	if s.ID != 2 || theirs.ID != 2 || ours.ID != 3 {
		t.Errorf("the schema is %+v", s)
	}
}

func TestRowsOfFormatVersion3GetIDs(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), map[string]string{"format-version": "3"})
	tbl.Add("eu", "a", "b")
	tabletest.Check(tbl.Append(t.Context(), tbl.Batch(tbl.File("eu", "c", "d", "e"), tbl.File("us", "f"))))
	var first []int64
	for _, e := range tbl.Live(tbl.Head()) {
		first = append(first, *e.File.FirstRowID)
	}
	if !slices.Equal(first, []int64{2, 5, 0}) || *tbl.Metadata().NextRowID != 6 {
		t.Errorf("the files begin at the ids %v, and the next is %d", first, *tbl.Metadata().NextRowID)
	}
}

func TestOnlyTheFilesOfThisTableAreOurs(t *testing.T) {
	tbl, other := tabletest.Create(t, tabletest.Directory(t), nil), tabletest.Create(t, tabletest.Directory(t), nil)
	own, foreign, ofOther := tbl.File("eu", "a"), tbl.ForeignFile("eu", "b"), other.File("eu", "c")
	tabletest.Check(tbl.DeleteOwn(t.Context(), []string{own.Path, foreign.Path, ofOther.Path}))
	if left := append(tbl.Unused(), other.Unused()...); !slices.Equal(left, []string{foreign.Path, ofOther.Path}) {
		t.Errorf("these files are left: %v", left)
	}
}

func TestAnEncryptedTableIsRefused(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Edit(func(m *metadata.Table) { m.Properties["encryption.key-id"] = "key" })
	if _, err := table.Load(t.Context(), tbl.Catalog, tabletest.Name); err == nil || !strings.Contains(err.Error(), "encrypted") {
		t.Errorf("got %v", err)
	}
}

func TestTheCommitsOfApachesSinkAreFound(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.ForeignCommit(nil, tbl.ForeignFile("eu", "a"))
	tbl.ForeignCommit(nil, tbl.ForeignFile("eu", "b"))
	_, before := tbl.ApacheOffsets("")
	tbl.Edit(func(m *metadata.Table) { m.Snapshots[0].Summary["kafka.connect.commit-id"] = "7" })
	tbl.Head()
	if summary, found := tbl.ApacheOffsets(""); before || !found || summary["kafka.connect.commit-id"] != "7" {
		t.Errorf("before: %v; afterwards: %v, %v", before, summary, found)
	}
}
