package capture

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// mysqlScript is a file of testdata/mysql/scripts, written like a [script]. Both connectors read its database.
type mysqlScript struct {
	parts      []string
	ours, java *mysqlRig
}

// sampleScripts run without LONG=1.
var sampleScripts = []string{"ddl.sql", "defaults.sql", "keys.sql", "rows.sql", "times.sql", "transactions.sql"}

// nullsKept shows a null as such, also in a column with a default.
var nullsKept = format{converter: []string{"converter=" + jsonConverter, "converter.schemas.enable=true",
	"converter.replace.null.with.default=false"}}

// Topics, keys, values, schemas and headers must be equal, except for the fields that transcript omits.
func TestMySQLRecordsEqualDebeziums(t *testing.T) {
	ours, java := startSide(t, "millrace", nil), startSide(t, "debezium", mysqlDebezium(t))
	files, err := filepath.Glob("testdata/mysql/scripts/*.sql")
	check(t, err)
	if !testrun.Long() {
		files = slices.DeleteFunc(files, func(file string) bool { return !slices.Contains(sampleScripts, filepath.Base(file)) })
	}
	eachProduct(t, mysqlserver.MySQL8, func(t *testing.T, p mysqlserver.Product) {
		server := mysqlserver.Start(t, p, "--max-connections=500")
		var scripts []mysqlScript
		for _, file := range files {
			name := strings.TrimSuffix(filepath.Base(file), ".sql") + "_" + strings.ReplaceAll(string(p), ".", "")
			parts, settings := parseScript(t, file, name, nullsKept)
			r := newMySQLRig(t, name, server, ours.cluster, ours.worker)
			s := mysqlScript{parts, r, &mysqlRig{t, name, server, r.db, &cluster{t, java.cluster.Node}, &worker{t, java.In(t)}}}
			r.exec(parts[0])
			for _, on := range s.sides() {
				on.put(settings...)
				defer on.call("DELETE", "")
			}
			scripts = append(scripts, s)
		}
		for _, s := range scripts {
			t.Run(s.ours.name, func(t *testing.T) {
				s.run(t)
				compareLines(t, s.java.transcript(java.name), s.ours.transcript(ours.name))
			})
		}
	})
}

func (s mysqlScript) sides() []*mysqlRig { return []*mysqlRig{s.java, s.ours} }

func (s mysqlScript) run(t *testing.T) {
	for _, on := range s.sides() {
		on.t, on.c.t, on.w.t = t, t, t
		on.awaitPosition()
	}
	s.java.w.await(s.java.name, "both streams", func() bool {
		return len(s.ours.exec("SELECT id FROM information_schema.processlist WHERE user = database() AND command LIKE 'Binlog%'")) >= 2
	})
	for _, part := range s.parts[1:] {
		s.ours.exec(part)
		file, end := s.ours.server.LogEnd()
		mark := s.ours.mark()
		for _, on := range s.sides() {
			on.awaitMark(mark)
			on.awaitStored(file, end)
		}
	}
}

var (
	// Each connector takes its own snapshot. Only there does Debezium drop the zeros that end the fraction of a TIMESTAMP.
	ownPlace  = regexp.MustCompile(`("(?:ts_.s|pos|snapshot|gtid)"):(\d+|null|"[^"]*")`)
	lastZeros = regexp.MustCompile(`(?:\.0+|(\.\d*[1-9])0+)Z"`)
	// A truncation of Debezium has whole milliseconds, and the row number of the change before it.
	ofTruncation = regexp.MustCompile(`("(?:ts_[un]s|row)"):\d+`)
	document     = regexp.MustCompile(`"document":"(\\.|[^"\\])*"`)
	statementOf  = regexp.MustCompile(`"databaseName":"\w*","schemaName":null,"ddl":"(\\.|[^"\\])*"`)
)

// transcript returns a line for each record of a script, without the parts that are documented to differ.
func (r *mysqlRig) transcript(side string) (lines []string) {
	for _, record := range r.c.records(r.name) {
		line := nullsKept.line(record)
		switch has := func(text string) bool { return strings.Contains(line, text) }; {
		case record.Topic == r.name && has(`"server_id":0,`): // Debezium's snapshot also writes the definitions of the tables
			continue
		case record.Topic == r.name:
			line = fmt.Sprintf("%s\t%s\t%s", record.Topic, record.Key, statementOf.FindString(line))
		case has(`"status":"BEGIN"`), has(`"event_count":0,`), has(`.marks","event_count"`):
			continue // Debezium also reports transactions without a captured row, and the end of the last mark's may be on its way
		case has(`"op":"r"`):
			line = lastZeros.ReplaceAllString(ownPlace.ReplaceAllString(line, "$1:0"), `${1}Z"`)
		case has(`"op":"t"`):
			line = ofTruncation.ReplaceAllString(line, "$1:0")
		}
		lines = append(lines, document.ReplaceAllStringFunc(line, r.parsedDocument))
	}
	check(r.t, os.WriteFile(filepath.Join(r.t.ArtifactDir(), r.name+"."+side), []byte(strings.Join(lines, "\n")), 0o600))
	return lines
}

// parsedDocument removes the spaces from the value of a JSON column. Debezium has them in a snapshot, and not in a change.
func (r *mysqlRig) parsedDocument(field string) string {
	var text string
	check(r.t, json.Unmarshal([]byte(strings.TrimPrefix(field, `"document":`)), &text))
	compact, err := json.Marshal(json.RawMessage(text))
	check(r.t, err)
	return fmt.Sprintf(`"document":%s`, compact)
}
