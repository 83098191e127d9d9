package capture

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
)

const (
	mysqlLibrary = `CREATE TABLE loans (id int PRIMARY KEY, title text, fee decimal(4,2), at datetime(6));
		CREATE TABLE outbox (id char(2) PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload json, raw blob)`
	mysqlLoanKey = `library.library.loans {"id":7} `
	mysqlLoan    = mysqlLoanKey + loanEnvelope
)

// mysqlOutcomes has the files in testdata/mysql/files.
var mysqlOutcomes = map[string]outcome{
	"avro":               {want: "\x0aatlas\x02\x081.50"},
	"both_names":         {want: mysqlLoan},
	"connect_times":      {want: `"fee":1.5,"at":1000}`},
	"database_whitelist": {want: mysqlLoan},
	"heartbeats":         {want: `__debezium-heartbeat.library {"serverName":"library"}`},
	"history_login":      {want: mysqlLoan},
	"mariadb":            {want: `"connector":"mariadb"`},
	"outbox_expanded":    {want: `library-events "7" {"days":14}`},
	"outbox_plain":       {want: `outbox.event.library "7" "{\"days\":`},
	"schema_only":        {want: mysqlLoan},
	"some_columns":       {want: `"after":{"id":7,"title":"atlas"}`},
	"table_whitelist":    {want: mysqlLoan},
	"tutorial":           {want: mysqlLoan},
	"unwrap_fields":      {want: loanFields + `,"__op":"c","__table":"loans","__source_ts_ms":`},
	"unwrap_rewrite":     {want: mysqlLoanKey + loanFields + `,"__deleted":"false"}`},
	"unwrap_route":       {want: `library-loans {"id":7} ` + loanFields + "}"},
	"version_1":          {want: mysqlLoan},
	"when_needed":        {want: `"payload":` + loanEnvelope},

	"gtid_sources": {[]string{"gtid.source.includes"}, []string{"-gtid.source.includes"}, mysqlLoan},
	"glue": {[]string{"AWSKafkaAvroConverter"},
		[]string{"value.converter=io.confluent.connect.avro.AvroConverter", "value.converter.schema.registry.url=REGISTRY"}, "\x0aatlas"},
}

// Each file runs, or is refused with advice and runs once that is followed.
func TestMySQLConnectorFiles(t *testing.T) {
	t.Parallel()
	if files, _ := filepath.Glob("testdata/mysql/files/*.json"); len(files) != len(mysqlOutcomes) {
		t.Fatalf("%d files have %d outcomes", len(files), len(mysqlOutcomes))
	}
	eachProduct(t, mysqlserver.MariaDB, func(t *testing.T, p mysqlserver.Product) {
		server, c := mysqlserver.Start(t, p), startCluster(t)
		w, registryURL := c.worker(), c.registry()
		for i, name := range slices.Sorted(maps.Keys(mysqlOutcomes)) {
			t.Run(name, func(t *testing.T) {
				r, o := newMySQLRig(t, name, server, c, w), mysqlOutcomes[name]
				own := strings.NewReplacer("library", name, "REGISTRY", registryURL, "184054", fmt.Sprint(184054+i))
				r.exec(mysqlLibrary)
				props := readConnectorFile(t, "testdata/mysql/files/"+name+".json", own, r.login())
				if o.refused != nil {
					o.follow(t, w.try(name, props), props, own)
				}
				r.w.create(name, props)
				defer r.call("DELETE", "")
				r.awaitPosition()
				r.exec(own.Replace(libraryRows))
				r.c.awaitRecord(r.w, name, own.Replace(o.want))
			})
		}
	})
}
