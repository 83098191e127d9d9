package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table/tabletest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const day = 24 * time.Hour

func must[T any](value T, err error) T { return tabletest.Must(value, err) }

func maintainerOf(tbl *tabletest.Table) *Maintainer {
	return New(tbl.Table, "", tbl.Rewrite, slog.New(slog.DiscardHandler))
}

func maintain(t *testing.T, tbl *tabletest.Table) {
	t.Helper()
	if err := maintainerOf(tbl).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// fill appends n files with one row each, which are named after their region.
func fill(tbl *tabletest.Table, region string, n int) (files []manifest.DataFile) {
	for i := range n {
		files = append(files, tbl.Add(region, region+strconv.Itoa(i)))
	}
	return files
}

func filesByRegion(tbl *tabletest.Table) string {
	counts := map[string]int{}
	for _, e := range tbl.Live(tbl.Head()) {
		counts[string(e.File.Partition[0])]++
	}
	return fmt.Sprint(counts)
}

func TestAnHourOfCommitsLeavesFewFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks, recordsPerSecond = 4, 1000
		interval := 2 * time.Minute
		if testrun.Long() {
			interval = 15 * time.Second
		}
		tbl := tabletest.Create(t, tabletest.Directory(t), nil)
		var rewritten, written int64
		// The files are not read, so only their descriptions have the sizes.
		sized := func(records int64) manifest.DataFile {
			f := tbl.File("eu")
			f.Records, f.Bytes = records, 50*records
			return f
		}
		m := New(tbl.Table, "", func(_ context.Context, _ *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error) {
			var records int64
			for _, f := range inputs {
				records += f.Records
			}
			rewritten += records
			return sized(records), nil
		}, slog.New(slog.DiscardHandler))
		for range time.Hour / interval {
			time.Sleep(interval)
			for range tasks {
				f := sized(int64(interval.Seconds()) * recordsPerSecond / tasks)
				written += f.Records
				tabletest.Check(tbl.Append(t.Context(), tbl.Batch(f)))
			}
			tabletest.Check(m.Run(t.Context()))
			if files, manifests := len(tbl.Live(tbl.Head())), len(must(tbl.Manifests(t.Context(), tbl.Head()))); files > 20 || manifests > 20 {
				t.Fatalf("after %d records the table has %d files in %d manifests", written, files, manifests)
			}
		}
		summary := tbl.Head().Summary
		t.Logf("%s files; each row was rewritten %.1f times", summary["total-data-files"], float64(rewritten)/float64(written))
		if summary["total-records"] != "3600000" || summary["total-data-files"] != strconv.Itoa(len(tbl.Live(tbl.Head()))) || rewritten > 5*written {
			t.Errorf("%d rows were rewritten, and the summary is %v", rewritten, summary)
		}
	})
}

func TestChoiceKeepsFilesFewAndRewritesRowsRarely(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	const target = 1 << 20
	for range 20 {
		var files []manifest.DataFile
		var written, rewritten int64
		largest := int64(1) << dice.IntN(19)
		for i := range 1000 {
			size := 1 + dice.Int64N(largest)
			written += size
			files = append(files, manifest.DataFile{Path: strconv.Itoa(i), Records: size, Bytes: size})
			for _, inputs := range choose(files, target, false) {
				output := manifest.DataFile{Path: inputs[0].Path}
				for _, input := range inputs {
					output.Records, output.Bytes = output.Records+input.Records, output.Bytes+input.Bytes
					files = slices.DeleteFunc(files, func(f manifest.DataFile) bool { return f.Path == input.Path })
				}
				if rewritten += output.Bytes; output.Bytes > target {
					t.Fatalf("a merge has %d bytes", output.Bytes)
				}
				if output.Bytes <= target/2 {
					files = append(files, output)
				}
			}
			if len(files) > 20 {
				t.Fatalf("%d small files remain of files up to %d bytes", len(files), largest)
			}
		}
		if rewritten > 10*written {
			t.Errorf("%d bytes were rewritten for %d", rewritten, written)
		}
	}
}

func TestOnlyOurFilesOfOnePartitionAndSchemaAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tbl := tabletest.Create(t, tabletest.Directory(t), nil)
		fill(tbl, "eu", 5)
		fill(tbl, "us", 2)
		for range 5 {
			tbl.ForeignCommit(nil, tbl.ForeignFile("other", "x"))
		}
		must(tbl.Evolve(t.Context(), []schema.Field{{Name: "new", Type: schema.Type{Kind: schema.Long}}}, false))
		tbl.Add("eu", "later")
		rows := tbl.Rows(tbl.Head())
		for _, want := range []string{"map[eu:2 other:5 us:2]", "map[eu:2 other:5 us:1]"} { // the second time, the partitions are quiet
			maintain(t, tbl)
			if got := filesByRegion(tbl); got != want || !slices.Equal(tbl.Rows(tbl.Head()), rows) || tbl.Head().Summary["operation"] != "replace" {
				t.Errorf("the files are %s with the rows %q; want %s", got, tbl.Rows(tbl.Head()), want)
			}
			time.Sleep(quietTime)
		}
	})
}

func TestManifestsAreMergedAndKeepTheirNumbers(t *testing.T) {
	for _, version := range []string{"2", "3"} {
		tbl := tabletest.Create(t, tabletest.Directory(t), map[string]string{"format-version": version})
		for i := range minManifests {
			tbl.Add(strconv.Itoa(i), "a", "b")
		}
		describe := func() (all []string) {
			for _, e := range tbl.Live(tbl.Head()) {
				all = append(all, fmt.Sprint(e.File.Path, e.SnapshotID, e.SequenceNumber, e.FileSequenceNumber, *cmp.Or(e.File.FirstRowID, new(int64(-1)))))
			}
			return all
		}
		before := describe()
		maintain(t, tbl)
		manifests := must(tbl.Manifests(t.Context(), tbl.Head()))
		if len(manifests) != 1 || manifests[0].MinSequenceNumber != 1 || !slices.Equal(describe(), before) {
			t.Errorf("version %s: the manifests %+v have\n%v, want\n%v", version, manifests, describe(), before)
		}
	}
}

func TestFilesWithRowIDsAreNotMerged(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), map[string]string{"format-version": "3"})
	fill(tbl, "eu", 5)
	if maintain(t, tbl); filesByRegion(tbl) != "map[eu:5]" {
		t.Errorf("the files are %s", filesByRegion(tbl))
	}
}

// Each case happens before the merge is planned, while its file is written, and while its first commit is under way.
func TestFilesThatAnotherWriterHasChangedAreNotMerged(t *testing.T) {
	deletes := func(tbl *tabletest.Table, region string, content manifest.Content, referenced string) {
		f := tbl.ForeignFile(region, "deleted")
		f.Content, f.ReferencedFile = content, referenced
		tbl.ForeignCommit(nil, f)
	}
	for name, c := range map[string]struct {
		change func(*tabletest.Table, manifest.DataFile)
		want   string
	}{
		"equality deletes": {func(tbl *tabletest.Table, _ manifest.DataFile) { deletes(tbl, "eu", manifest.EqualityDeletes, "") }, "map[eu:5]"},
		"position deletes": {func(tbl *tabletest.Table, _ manifest.DataFile) { deletes(tbl, "eu", manifest.PositionDeletes, "") }, "map[eu:5]"},
		"deletes of one":   {func(tbl *tabletest.Table, f manifest.DataFile) { deletes(tbl, "eu", manifest.PositionDeletes, f.Path) }, "map[eu:5]"},
		"deletes of another file": {
			func(tbl *tabletest.Table, _ manifest.DataFile) {
				deletes(tbl, "eu", manifest.PositionDeletes, "/elsewhere")
			}, "map[eu:1]",
		},
		"deletes in another partition": {func(tbl *tabletest.Table, _ manifest.DataFile) { deletes(tbl, "us", manifest.EqualityDeletes, "") }, "map[eu:1]"},
		"an append":                    {func(tbl *tabletest.Table, _ manifest.DataFile) { tbl.Add("us", "x") }, "map[eu:1 us:1]"},
		"another maintainer":           {func(tbl *tabletest.Table, _ manifest.DataFile) { maintain(t, tbl) }, "map[eu:1]"},
		"a dropped file": {func(tbl *tabletest.Table, dropped manifest.DataFile) {
			tbl.ForeignCommit(func(f manifest.DataFile) bool { return f.Path != dropped.Path })
		}, "map[eu:4]"},
	} {
		for _, moment := range []string{"before", "writing", "committing"} {
			tbl := tabletest.Create(t, tabletest.Directory(t), nil)
			files := fill(tbl, "eu", 5)
			commits := &overtaken{Catalog: tbl.Catalog, manifests: map[string]bool{}, reader: tbl}
			m := maintainerOf(tabletest.Create(t, commits, nil))
			switch moment {
			case "committing":
				commits.before = func() { c.change(tbl, files[2]) }
			case "writing":
				m.rewrite = func(ctx context.Context, s *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error) {
					c.change(tbl, files[2])
					return tbl.Rewrite(ctx, s, inputs)
				}
			default:
				c.change(tbl, files[2])
			}
			if err := m.Run(t.Context()); err != nil || filesByRegion(tbl) != c.want || len(tbl.Unused()) > 0 {
				t.Errorf("%s, %s: %v; the files are %s, want %s; unused: %v", name, moment, err, filesByRegion(tbl), c.want, tbl.Unused())
			}
			if len(commits.manifests) > 1 {
				t.Errorf("%s, %s: the second attempt has written its manifest again", name, moment)
			}
		}
	}
}

// overtaken is a catalog in which something happens just before the next commit.
type overtaken struct {
	catalog.Catalog
	before    func()
	manifests map[string]bool // the newest one of each snapshot that was sent
	reader    *tabletest.Table
}

func (o *overtaken) Commit(ctx context.Context, name string, base catalog.Version, c metadata.Change) (catalog.Version, error) {
	o.manifests[must(o.reader.Manifests(ctx, c.Snapshot))[0].Path] = true
	if before := o.before; before != nil {
		o.before = nil
		before()
	}
	return o.Catalog.Commit(ctx, name, base, c)
}

func TestFilesThatAreNewerThanTheDeletesAreMerged(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	tbl.Add("eu", "old")
	f := tbl.ForeignFile("eu", "deleted")
	f.Content = manifest.EqualityDeletes
	tbl.ForeignCommit(nil, f)
	fill(tbl, "eu", 5)
	if maintain(t, tbl); filesByRegion(tbl) != "map[eu:2]" {
		t.Errorf("the files are %s", filesByRegion(tbl))
	}
}

func TestAMergeThatLosesRowsIsNotCommittedAndStopsNoOther(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), nil)
	fill(tbl, "us", 5)
	fill(tbl, "eu", 5)
	m := maintainerOf(tbl)
	m.rewrite = func(ctx context.Context, s *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error) {
		if string(inputs[0].Partition[0]) == "eu" {
			inputs = inputs[1:]
		}
		return tbl.Rewrite(ctx, s, inputs)
	}
	err := m.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "count 5 rows, and they have 4") || filesByRegion(tbl) != "map[eu:5 us:1]" || len(tbl.Unused()) > 0 {
		t.Errorf("%v; the files are %s; unused: %v", err, filesByRegion(tbl), tbl.Unused())
	}
}

func TestExpiryDeletesOnlyOurUnusedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tbl := tabletest.Create(t, tabletest.Directory(t), nil)
		dropped := tbl.ForeignFile("eu", "x")
		tbl.ForeignCommit(nil, dropped)
		moved := tbl.Add("moved", "m")
		tbl.ForeignCommit(func(f manifest.DataFile) bool { return f.Path == moved.Path })
		fill(tbl, "eu", 2)
		tagged := tbl.Head()
		fill(tbl, "eu", 3)
		tbl.Edit(func(m *metadata.Table) { m.Refs["v1"] = metadata.Ref{SnapshotID: tagged.ID, Type: "tag"} })
		maintain(t, tbl)
		rows, taggedRows := tbl.Rows(tbl.Head()), tbl.Rows(tagged)
		check := func(snapshots int) {
			t.Helper()
			maintain(t, tbl)
			if got := tbl.Rows(tbl.Head()); !slices.Equal(got, rows) || len(tbl.Metadata().Snapshots) != snapshots {
				t.Errorf("%d snapshots are left, and the last has %q; want %d", len(tbl.Metadata().Snapshots), got, snapshots)
			}
			if unused := tbl.Unused(); slices.ContainsFunc(unused, tbl.Owns) {
				t.Errorf("our unused files are left: %v", unused)
			}
			must(os.Stat(dropped.Path))
		}
		time.Sleep(5*day - time.Second)
		check(9)
		time.Sleep(2 * time.Second)
		check(2)
		if got := tbl.Rows(tagged); !slices.Equal(got, taggedRows) {
			t.Errorf("the tag has %q", got)
		}
		tbl.Edit(func(m *metadata.Table) { delete(m.Refs, "v1") })
		check(1)
		if next := must(tbl.Offsets(t.Context(), tabletest.Stream))["orders"].Next[0]; next != 6 {
			t.Errorf("the next offset is %d after all appends have expired", next)
		}
	})
}

func TestNothingIsDeletedWhileARemainingSnapshotCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tbl := tabletest.Create(t, tabletest.Directory(t), nil)
		fill(tbl, "eu", 5)
		tagged := tbl.Head()
		tbl.Edit(func(m *metadata.Table) { m.Refs["v1"] = metadata.Ref{SnapshotID: tagged.ID, Type: "tag"} })
		m := maintainerOf(tbl)
		tabletest.Check(m.Run(t.Context()))
		time.Sleep(6 * day)
		tabletest.Check(os.Rename(tagged.ManifestList, tagged.ManifestList+".away"))
		if err := m.Run(t.Context()); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("got %v", err)
		}
		tabletest.Check(os.Rename(tagged.ManifestList+".away", tagged.ManifestList))
		if err := m.Run(t.Context()); err != nil || len(tbl.Rows(tagged)) != 5 || len(tbl.Unused()) > 0 {
			t.Errorf("the second try: %v; unused: %v", err, tbl.Unused())
		}
	})
}

func TestMaintenanceDoesNotHideARollback(t *testing.T) {
	tbl := tabletest.Create(t, tabletest.Directory(t), map[string]string{maxAgeKey: "0"})
	fill(tbl, "eu", 6)
	tbl.Edit(func(m *metadata.Table) { m.Refs["main"] = metadata.Ref{SnapshotID: m.Snapshots[4].ID, Type: "branch"} })
	maintain(t, tbl)
	if _, err := tbl.Offsets(t.Context(), tabletest.Stream); !errors.Is(err, table.ErrRolledBack) || len(tbl.Metadata().Snapshots) != 1 {
		t.Errorf("%v, with %d snapshots", err, len(tbl.Metadata().Snapshots))
	}
}

func TestATableCanForbidExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tbl := tabletest.Create(t, tabletest.Directory(t), map[string]string{"gc.enabled": "false"})
		fill(tbl, "eu", 1)
		fill(tbl, "us", 1)
		time.Sleep(6 * day)
		if maintain(t, tbl); len(tbl.Metadata().Snapshots) != 2 {
			t.Errorf("%d snapshots are left", len(tbl.Metadata().Snapshots))
		}
	})
}

func TestRetention(t *testing.T) {
	// Snapshot N is 10-N days old. Main has 1 to 6, and 7 follows 2. 8 and 0 are on no branch.
	const template = `{"format-version":2,"table-uuid":"u","location":"/t","schemas":[{"fields":[]}],"partition-specs":[{}],"properties":{%s},
		"refs":{"main":{"snapshot-id":6,"type":"branch"%s},"side":{"snapshot-id":7,"type":"branch"%s}},"snapshots":[%s]}`
	var snapshots []string
	for id, parent := range []string{"null", "null", "1", "2", "3", "4", "5", "2", "6"} {
		snapshots = append(snapshots, fmt.Sprintf(`{"snapshot-id":%d,"parent-snapshot-id":%s,"sequence-number":%[1]d,"timestamp-ms":%[3]d}`,
			id, parent, int64(id)*day.Milliseconds()))
	}
	for _, c := range []struct{ properties, main, side, want string }{
		{want: "[0 1 2 3 4]"},
		{properties: `"history.expire.max-snapshot-age-ms":"0"`, want: "[0 1 2 3 4 5 8]"},
		{properties: `"history.expire.max-snapshot-age-ms":"9223372036854775807"`, want: "[]"},
		{properties: `"history.expire.min-snapshots-to-keep":"3"`, want: "[0 3]"},
		{main: `,"max-snapshot-age-ms":1`, want: "[0 1 2 3 4 5]"},
		{side: `,"min-snapshots-to-keep":2`, want: "[0 1 3 4]"},
		{properties: `"history.expire.max-snapshot-age-ms":"30d"`, want: "error"},
	} {
		m := must(metadata.Parse(fmt.Appendf(nil, template, c.properties, c.main, c.side, strings.Join(snapshots, ","))))
		expired, err := expirable(m, time.UnixMilli(10*day.Milliseconds()-1))
		var ids []int64
		for _, s := range expired {
			ids = append(ids, s.ID)
		}
		if (err != nil) != (c.want == "error") || err == nil && fmt.Sprint(ids) != c.want {
			t.Errorf("%+v: %v expire, %v", c, ids, err)
		}
	}
}
