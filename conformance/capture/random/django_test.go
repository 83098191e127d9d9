package random

import (
	_ "embed"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed testdata/requirements.txt
var djangoRequirements string

// TestDjangoMigrations runs Django's own migrations, and each kind of operation on fields and models, under writes.
// The sink must become equal to the source without a manual step.
func TestDjangoMigrations(t *testing.T) {
	testrun.NeedsLong(t)
	python, site := files.Install(t, "django", djangoRequirements), newSite(t)
	for _, k := range []pipelineKind{
		{from: postgreSQL, to: postgreSQL, avro: true},
		{from: mysqlserver.MySQL8, to: postgreSQL, avro: true},
		{from: mysqlserver.MariaDB, to: postgreSQL},
	} {
		site.run(t, string(k.from), k, 1, func(p *pipeline) {
			django := func(step string) {
				_, complaint, err := process.Run(10*time.Minute, python, "testdata/project.py", step, p.source.url, p.source.user, p.name)
				if err != nil {
					fail(harmless, "Django's step %s: %v\n%s", step, err, complaint)
				}
			}
			django("install")
			p.start("*")
			django("migrate")
			p.awaitEqual(p.currentTables()...)
			p.must("capture", "verify", "--name", p.name)
			p.awaitNoFinding()
		})
	}
}

// currentTables reads the source's catalog.
func (p *pipeline) currentTables() (all []*migrated) {
	forms := map[string]form{
		"numeric": numberForm, "decimal": numberForm, "double": numberForm, "json": jsonForm, "bytea": bytesForm, "longblob": bytesForm,
		"datetime": timeForm, "timestamp": timeForm, "time": timeForm,
	}
	columns, err := p.source.run(fmt.Sprintf(`SELECT CONCAT(table_name, ' ', column_name, ' ', data_type) FROM information_schema.columns
		WHERE table_schema = '%s' ORDER BY table_name, ordinal_position`, p.name))
	check(err)
	for _, column := range columns {
		words := strings.Fields(column)
		if all == nil || all[len(all)-1].name != words[0] {
			all = append(all, &migrated{name: words[0]})
		}
		t, k := all[len(all)-1], kind(words[2], forms[words[2]], "")
		if k.sqlType == "uuid" {
			k = k.readAs("CAST(%s AS char(36))")
		} else if k.sqlType == "inet" {
			k = k.readAs("abbrev(%s)")
		}
		t.columns = append(t.columns, &migratedColumn{columnKind: k, name: words[1]})
	}
	if len(all) < 10 {
		fail(testbed, "Django has created only %d tables", len(all))
	}
	return all
}
