package random

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// consumer is a copy of some tables of a fanOut.
type consumer struct {
	name         string
	table        string // of a JDBC sink
	sources      []string
	keepsHistory bool     // deleted rows stay
	exclusive    bool     // no finding excuses a difference in any column
	readsTopic   bool     // it has only what the topic retains
	foreign      []string // the rows that another writer has added since the last TRUNCATE
	// read returns the rows as ID=N. warned: the result itself says that it may be wrong.
	read func() (rows []string, warned bool)
}

var consumerKinds = []func(*fanOut) consumer{
	(*fanOut).mirror, (*fanOut).shared, (*fanOut).archive, (*fanOut).journal, (*fanOut).index, (*fanOut).lake, (*fanOut).latest,
}

const (
	upserting  = "insert.mode=upsert primary.key.mode=record_key truncate.enabled=true "
	mirroring  = upserting + "delete.enabled=true "
	unwrapping = "transforms=row transforms.row.type=ExtractNewRecordState "
	filtering  = "transforms=f transforms.f.type=Filter transforms.f.predicate=p predicates=p predicates.p.type=RecordIsTombstone "
)

func (f *fanOut) createSink(name, settings string, tables ...string) {
	var topics []string
	for _, table := range tables {
		topics = append(topics, f.topicOf(table))
	}
	name = f.name + "-" + name
	f.sinks = append(f.sinks, name)
	f.must(strings.Fields(fmt.Sprintf("connect create %s topics=%s errors.tolerance=%s %s %s", name, strings.Join(topics, ","),
		cmp.Or(f.tolerance, "none"), f.converters(), settings))...)
}

func (f *fanOut) deleteSinks() {
	for _, name := range f.sinks {
		f.steps = append(f.steps, f.worker.explain(name).text)
		f.worker.call("DELETE", "/connectors/"+name, nil)
	}
}

func (f *fanOut) createJDBCSink(name, table, settings string, sources ...string) {
	f.createSink(name, fmt.Sprintf("connector.class=DebeziumJdbcSink connection.url=%s connection.username=%s schema.evolution=basic "+
		"collection.name.format=%s %s", f.sink.jdbc, f.sink.user, table, settings), sources...)
}

// jdbcSink also draws the sink's transform.
func (f *fanOut) jdbcSink(name, table, settings string, sources ...string) consumer {
	f.createJDBCSink(name, table, settings+pick(f.random, "", unwrapping, filtering), sources...)
	return consumer{name: name, table: table, sources: sources, read: func() ([]string, bool) {
		rows, _ := rowsIn(f.sink, table) // the table may not exist yet
		return rows, false
	}}
}

func (f *fanOut) mirror() consumer { return f.jdbcSink("mirror", "mirror", mirroring, "a") }

// exclusive is the mirror of the manual, with the source's unique constraint. It hides a column that a migration may drop.
func (f *fanOut) exclusive() consumer {
	f.execOn(f.sink, "CREATE TABLE exclusive (id bigint PRIMARY KEY, n bigint UNIQUE)")
	f.createJDBCSink("exclusive", "exclusive", mirroring+"tables.exclusive=true field.exclude.list=host", "a")
	return consumer{name: "exclusive", sources: []string{"a"}, exclusive: true, read: func() ([]string, bool) {
		rows, err := rowsIn(f.sink, "exclusive")
		check(err)
		return rows, false
	}}
}

// shared writes both tables into one, through one connector or two.
func (f *fanOut) shared() consumer {
	if f.random.IntN(2) == 0 {
		return f.jdbcSink("shared", "shared", mirroring, "a", "b")
	}
	f.jdbcSink("second", "shared", mirroring, "b")
	c := f.jdbcSink("shared", "shared", mirroring, "a")
	c.sources = []string{"a", "b"}
	return c
}

func (f *fanOut) archive() consumer {
	c := f.jdbcSink("archive", "archive", upserting, "a")
	c.keepsHistory = true
	return c
}

// journal appends each version of a row.
func (f *fanOut) journal() consumer {
	c := f.jdbcSink("journal", "journal", "", "a")
	c.keepsHistory = true
	return c
}

func rowOfJSON(text string) string {
	var row struct{ ID, N int }
	check(json.Unmarshal([]byte(text), &row))
	return fmt.Sprint(row.ID, "=", row.N)
}

func (f *fanOut) index() consumer {
	search := elasticmock.New(f.t, 1)
	f.createSink("index", "connector.class=ElasticsearchSinkConnector behavior.on.null.values=delete connection.url="+search.URL+
		" transforms=row,id transforms.row.type=ExtractNewRecordState transforms.id.type=ExtractField$Key transforms.id.field=id", "a")
	return consumer{name: "index", sources: []string{"a"}, read: func() (rows []string, _ bool) {
		for _, document := range search.Texts(f.topicOf("a")) {
			rows = append(rows, rowOfJSON(document))
		}
		return rows, false
	}}
}

// lake is the Parquet sink of the manual.
func (f *fanOut) lake() consumer {
	store := s3mock.New(f.t).URL
	bucket, err := s3client.New(s3client.Settings{Bucket: "events", Endpoint: store, Login: aws.Login{AccessKey: "me", SecretKey: "secret"}})
	check(err)
	f.createSink("lake", `connector.class=S3SinkConnector s3.bucket.name=events aws.access.key.id=me aws.secret.access.key=secret
		format.class=io.confluent.connect.s3.format.parquet.ParquetFormat flush.size=1000 rotate.schedule.interval.ms=500
		transforms=row,at transforms.row.type=ExtractNewRecordState transforms.row.delete.tombstone.handling.mode=rewrite
		transforms.at.type=InsertField$Value transforms.at.offset.field=__offset store.url=`+store, "a")
	return consumer{name: "lake", sources: []string{"a"}, read: func() ([]string, bool) { return readLake(f.t.Context(), bucket), false }}
}

// readLake returns the last change of each id, as the manual's query does.
func readLake(ctx context.Context, bucket *s3client.Client) (rows []string) {
	type change struct {
		ID      int64  `parquet:"id"`
		N       int64  `parquet:"n,optional"`
		Deleted string `parquet:"__deleted,optional"`
		Offset  int64  `parquet:"__offset,optional"`
	}
	last := map[int64]change{}
	for file := range bucket.Client.ListObjects(ctx, "events", minio.ListObjectsOptions{Recursive: true}) {
		check(file.Err)
		if !strings.HasSuffix(file.Key, ".parquet") {
			continue
		}
		object, err := bucket.Client.GetObject(ctx, "events", file.Key, minio.GetObjectOptions{})
		check(err)
		data, err := io.ReadAll(object)
		check(errors.Join(err, object.Close()))
		changes, err := parquet.Read[change](bytes.NewReader(data), int64(len(data)))
		check(err)
		for _, c := range changes {
			if c.Offset >= last[c.ID].Offset {
				last[c.ID] = c
			}
		}
	}
	for _, c := range last {
		if c.Deleted == "false" {
			rows = append(rows, fmt.Sprint(c.ID, "=", c.N))
		}
	}
	return rows
}

// latest is table() of SQL.
func (f *fanOut) latest() consumer {
	return consumer{name: "table", sources: []string{"a"}, readsTopic: true, read: func() (rows []string, warned bool) {
		out, notes := f.client("sql", "select after.id as id, after.n as n from table("+f.topicOf("a")+")", "-o", "json")
		for line := range strings.Lines(out) {
			rows = append(rows, rowOfJSON(line))
		}
		return rows, strings.Contains(notes, "may have removed rows")
	}}
}
