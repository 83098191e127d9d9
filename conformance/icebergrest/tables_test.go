package icebergrest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/moto"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/maintenance"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table/tabletest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/values/columns"
)

func must[T any](value T, err error) T { return tabletest.Must(value, err) }

func field(name, typeName string) schema.Field {
	return schema.Field{Name: name, Type: must(schema.ParseType(typeName))}
}

// orders is a table of Parquet files with the columns id and region, which keeps only the snapshots of its refs.
type orders struct {
	*tabletest.Table
	t *testing.T
}

var (
	orderSchema = connect.StructOf("", connect.Field{Name: "id", Schema: columns.WithFieldID(connect.Int32Schema.Optional(), 1)},
		connect.Field{Name: "region", Schema: columns.WithFieldID(connect.StringSchema.Optional(), 2)})
	orderLayout = must(columns.NewLayout(orderSchema, "", columns.ForIceberg))
)

func createOrders(t *testing.T, properties map[string]string, name, formatVersion string) *orders {
	c := must(catalog.Open(properties, nil))
	t.Cleanup(c.Close)
	d := table.Definition{
		Fields: []schema.Field{field("id", "int"), field("region", "string")}, PartitionBy: []string{"region"},
		Properties: map[string]string{"format-version": formatVersion, "history.expire.max-snapshot-age-ms": "0", metadata.PreviousVersionsKey: "3"},
	}
	must(table.Create(t.Context(), c, name, d))
	return &orders{tabletest.Wrap(t, c, must(table.Create(t.Context(), c, name, d))), t} // the second time, it exists
}

// write writes a data file with the entries that fill gives it.
func (o *orders) write(fill func(add func(entry []byte) error)) manifest.DataFile {
	location := o.NewDataLocation(o.Metadata().CurrentSchemaID)
	out := must(o.Store().Create(o.t.Context(), location))
	w := columns.Writer{Out: out, Layout: orderLayout, Codec: columns.Codecs["zstd"], GroupBytes: 1 << 20}
	fill(func(entry []byte) error {
		_, err := w.Write(entry)
		return err
	})
	tabletest.Check(errors.Join(w.Close(), out.Commit(o.t.Context())))
	return manifest.DataFile{Path: location, Records: w.Statistics().Rows, Bytes: w.Statistics().Bytes}
}

// add appends a file for each id.
func (o *orders) add(region string, ids ...int32) {
	for _, id := range ids {
		f := o.write(func(add func([]byte) error) {
			tabletest.Check(add(must(orderLayout.Append(nil, connect.StructValue(orderSchema, connect.Int32Value(id), connect.StringValue(region))))))
		})
		f.Partition = partition.Tuple{[]byte(region)}
		tabletest.Check(o.Append(o.t.Context(), o.Batch(f)))
	}
}

func (o *orders) maintain(wantFiles, wantSnapshots int) {
	o.t.Helper()
	rewrite := func(ctx context.Context, _ *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error) {
		return o.write(func(add func([]byte) error) {
			for _, input := range inputs {
				f := must(o.Store().Open(ctx, input.Path))
				tabletest.Check(errors.Join(orderLayout.ReadEntries(f, f.Size(), add), f.Close()))
			}
		}), nil
	}
	tabletest.Check(maintenance.New(o.Table.Table, "", rewrite, slog.New(slog.DiscardHandler)).Run(o.t.Context()))
	if files := len(o.Live(o.Head())); files != wantFiles || len(o.Metadata().Snapshots) != wantSnapshots {
		o.t.Errorf("the table has %d files and %d snapshots, want %d and %d", files, len(o.Metadata().Snapshots), wantFiles, wantSnapshots)
	}
}

// readWithPyIceberg returns the sorted ids of a table in a REST catalog, or else of the table in a directory.
func readWithPyIceberg(t *testing.T, properties map[string]string, name, location string) string {
	const script = `
import json, sys
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table import StaticTable
properties, name, location = json.loads(sys.argv[1]), *sys.argv[2:]
table = RestCatalog("rest", **properties).load_table(name) if "uri" in properties else StaticTable.from_metadata(location, properties)
print(str(sorted(table.scan().to_arrow()["id"].to_pylist())).replace(",", ""))`
	out, said, err := process.Run(5*time.Minute, files.PyIceberg(t), "-c", script, string(must(json.Marshal(properties))), name, location)
	if err != nil {
		t.Fatalf("PyIceberg: %v\n%s", err, said)
	}
	return strings.TrimSpace(out)
}

func TestTablesAreSharedWithIcebergsLibrary(t *testing.T) {
	testrun.NeedsLong(t)
	java := Start(t)
	for kind, properties := range map[string]map[string]string{"rest": {"uri": java.URL}, "hadoop": {"warehouse": java.Warehouse}} {
		for _, version := range []string{"2", "3"} {
			t.Run(kind+" version "+version, func(t *testing.T) { testSharedTable(t, java, kind, properties, version) })
		}
	}
	t.Run("partitions", func(t *testing.T) { testPartitions(t, java) })
}

func testSharedTable(t *testing.T, java Java, kind string, properties map[string]string, version string) {
	name := "shop.v" + version + ".orders-é"
	o := createOrders(t, properties, name, version)
	do := func(action, argument string) string { return java.Do(t, kind, name, action, argument) }
	read := func(ref, want string) {
		t.Helper()
		if got := do("read", ref); got != want {
			t.Errorf("Java reads %s in %s, want %s", got, ref, want)
		}
	}
	o.add("eu", 1, 2)
	do("tag", "early")
	do("sort", "")
	do("append", "3")
	o.add("eu", 4, 5, 6)
	o.add("us", 7, 8, 9, 10, 11)
	files, want := 11, "[1 2 3 4 5 6 7 8 9 10 11 12]"
	if version == "2" { // the files of eu become one, and those of us have deletes
		do("delete", "us")
		files, want = 7, "[1 2 3 4 5 6 12]"
	}
	o.maintain(files, 2)
	must(o.Evolve(t.Context(), []schema.Field{field("id", "long"), field("note", "string")}, false))
	o.add("eu", 12)
	read("main", want)
	read("early", "[1 2]")
	if order := do("order", ""); !strings.Contains(order, "DESC") {
		t.Errorf("the sort order is %s", order)
	}
	if got := readWithPyIceberg(t, properties, name, o.Metadata().Location); got != want {
		t.Errorf("PyIceberg reads %s, want %s", got, want)
	}

	// Java moves our files into its own manifest, and we and it delete what has expired.
	do("rewrite", "")
	o.maintain(files+1, 2)
	o.add("eu", 13)
	do("expire", "")
	o.add("eu", 14)
	do("rollback", "")
	read("main", strings.TrimSuffix(want, "]")+" 13]")
	read("early", "[1 2]")
	if _, err := o.Offsets(t.Context(), tabletest.Stream); !errors.Is(err, table.ErrRolledBack) {
		t.Errorf("the offsets after a rollback: %v", err)
	}
}

// Java and we each compute the partitions of random values of every type, and read them from the other's manifest.
func testPartitions(t *testing.T, java Java) {
	var d table.Definition
	for _, c := range [][2]string{
		// With a partition of type fixed, Java's sample is a manifest that is not valid Avro.
		{"identity(%s)", "boolean int long float double decimal(30,2) date time timestamp timestamptz string uuid binary"},
		{"bucket(%s, 1000)", "int long decimal(30,2) date time timestamp timestamptz string uuid fixed[3] binary"},
		{"truncate(%s, 3)", "int long decimal(30,2) string binary"},
		{"year(%s)", "date timestamp"}, {"month(%s)", "date timestamptz"}, {"day(%s)", "date timestamp"}, {"hour(%s)", "timestamptz"},
	} {
		for typeName := range strings.FieldsSeq(c[1]) {
			name := strconv.Itoa(len(d.Fields)) + " column" // Avro allows neither the first character nor the space
			d.Fields, d.PartitionBy = append(d.Fields, field(name, typeName)), append(d.PartitionBy, fmt.Sprintf(c[0], name))
		}
	}
	c := must(catalog.Open(map[string]string{"uri": java.URL}, nil))
	defer c.Close()
	tbl := tabletest.Wrap(t, c, must(table.Create(t.Context(), c, "db.types", d)))
	java.Do(t, "rest", "db.types", "sample", strconv.FormatInt(int64(testrun.Seed(t)), 10))
	spec := must(tbl.Metadata().Spec().Bind(tbl.Metadata().Schema()))
	var ours []manifest.DataFile
	for _, e := range tbl.Live(tbl.Head()) {
		values := make([][]byte, len(d.Fields))
		for i, column := range e.File.Columns {
			values[column.ID-1], e.File.Columns[i].Values = column.Lower, 1
		}
		f, theirs := e.File, manifest.Widen(e.File.Partition, spec.Types)
		f.Path, f.Partition = tbl.NewDataLocation(0), must(spec.Apply(values))
		for i := range theirs {
			if f.Partition[i:i+1].Key() != theirs[i:i+1].Key() {
				t.Errorf("%s of the %s %x is %x, and for Java %x", d.PartitionBy[i], d.Fields[i].Type, values[i], f.Partition[i], theirs[i])
			}
		}
		ours = append(ours, f)
	}
	tabletest.Check(tbl.Append(t.Context(), tbl.Batch(ours...)))
	if right := java.Do(t, "rest", "db.types", "check", ""); right != "200" {
		t.Errorf("Java finds %s of 200 files in their partitions", right)
	}
}

func TestATableInABucketIsReadByPyIceberg(t *testing.T) {
	testrun.NeedsLong(t)
	endpoint := moto.Start(t)
	must(http.DefaultClient.Do(must(http.NewRequest(http.MethodPut, endpoint+"/lake", nil)))).Body.Close()
	properties := map[string]string{
		"warehouse": "s3://lake/a b", "s3.endpoint": endpoint, "s3.region": "us-east-1", "s3.access-key-id": "name", "s3.secret-access-key": "password",
	}
	o := createOrders(t, properties, "db.orders", "2")
	o.add("eu", 1, 2, 3, 4, 5)
	o.maintain(1, 1)
	if got := readWithPyIceberg(t, properties, "", o.Metadata().Location); got != "[1 2 3 4 5]" {
		t.Errorf("PyIceberg reads %s", got)
	}
	list := func(directory string) []string {
		return must(o.Store().List(t.Context(), o.Metadata().Location+directory, ""))
	}
	// The metadata has four versions, the hint, a manifest list and a manifest.
	if data, metadata := list("/data"), list("/metadata"); len(data) != 1 || len(metadata) != 7 {
		t.Errorf("the bucket has %v and %v", data, metadata)
	}
}
