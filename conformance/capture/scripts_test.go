package capture

import (
	_ "embed"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed testdata/prelude.sql
var prelude string

// script is a file of testdata/scripts, in a database of its own. A statement ends with a semicolon at the end of a line.
//
//	-- set KEY=VALUE   a setting of both connectors; PREFIX stands for their topic.prefix
//	-- wait            the first starts the connectors; the others wait until both have caught up
//
// Rows are inserted in the order of their keys, because Debezium's snapshot follows the order on disk.
type script struct {
	name     string // of the connectors, and their topic.prefix
	settings []string
	parts    []string
	format   format
	db       *database
	mark     int64 // the position before the last row of the table marks
	markID   int64 // the transaction of that row
}

var setLine = regexp.MustCompile(`(?m)^-- set (.*)$`)

// parseScript returns the parts of a script, and the settings of its connectors.
func parseScript(t *testing.T, file, prefix string, f format) (parts, settings []string) {
	text, err := os.ReadFile(file)
	check(t, err)
	settings = []string{"topic.prefix=" + prefix}
	for _, setting := range f.converter {
		settings = append(settings, "key."+setting, "value."+setting)
	}
	for _, line := range setLine.FindAllStringSubmatch(string(text), -1) {
		settings = append(settings, strings.ReplaceAll(line[1], "PREFIX", prefix))
	}
	return strings.Split(string(text), "-- wait\n"), settings
}

func readScript(t *testing.T, file string, f format, server url.URL) *script {
	s := &script{name: strings.TrimSuffix(filepath.Base(file), ".sql") + "_" + f.name, format: f, db: newDatabase(t, server)}
	s.parts, s.settings = parseScript(t, file, s.name, f)
	s.db.exec(prelude + s.parts[0])
	return s
}

func (s *script) run(part int) {
	for statement := range strings.SplitSeq(s.parts[part], ";\n") {
		s.db.exec(statement)
	}
	s.mark = s.db.lsn()
	s.markID = s.db.number("INSERT INTO marks VALUES ($1) RETURNING txid_current()", part)
}

// format is a converter with its settings.
type format struct {
	name      string
	converter []string
	text      func([]byte) string // of a key or a value; nil: the bytes are text
}

var (
	withSchemas = format{name: "schemas", converter: []string{"converter=" + jsonConverter, "converter.schemas.enable=true",
		"converter.replace.null.with.default=true"}} // Debezium's default
	plainJSON = format{name: "plain", converter: []string{"converter=" + jsonConverter, "converter.schemas.enable=false",
		"converter.replace.null.with.default=false"}}
)

// side is the worker of one make, with a cluster of its own.
type side struct {
	name    string
	cluster *cluster
	*worker
}

func startSide(t testing.TB, name string, jvm []string) side {
	c := startCluster(t)
	return side{name, c, c.workerIn(jvm)}
}

func (on side) slot(s *script) string { return on.name + "_" + s.db.name() }

// Both connectors read the same log, each through its own slot. Their topics, keys, values and headers must be equal.
func TestRecordsEqualDebeziums(t *testing.T) {
	server := connect.StartPostgres(t)
	ours, formats, jvm := startSide(t, "millrace", nil), []format{withSchemas}, debezium(t)
	if testrun.Long() {
		formats, jvm = append(formats, plainJSON, avroFormat(t, ours.cluster.registry())), debezium(t, avroConverter(t)...)
	}
	java := startSide(t, "debezium", jvm)
	files, err := filepath.Glob("testdata/scripts/*.sql")
	check(t, err)
	for _, f := range formats {
		var scripts []*script
		for _, file := range files {
			if f.name != "avro" || filepath.Base(file) != "names.sql" { // Avro forbids its names
				scripts = append(scripts, readScript(t, file, f, server))
			}
		}
		runScripts(scripts, java, ours)
		for _, s := range scripts {
			want, have := java.transcript(s), ours.transcript(s)
			t.Run(s.name, func(t *testing.T) { compareLines(t, want, have) })
			s.db.conn.Close(t.Context())
		}
	}
}

// runScripts runs the scripts in step, so that their waits overlap.
func runScripts(scripts []*script, sides ...side) {
	each := func(scripts []*script, f func(side, *script)) {
		for _, on := range sides {
			for _, s := range scripts {
				f(on, s)
			}
		}
	}
	each(scripts, func(on side, s *script) {
		own := []string{"slot.name=" + on.slot(s), "publication.name=" + on.name, "slot.drop.on.stop=true",
			"include.unknown.datatypes=false", "reselect.unavailable.values=false"} // Debezium's defaults
		on.create(s.name, s.db.settings(append(own, s.settings...)...))
	})
	each(scripts, func(on side, s *script) {
		on.await(s.name, "the stream", func() bool { return s.db.streams(on.slot(s)) })
	})
	for part, left := 1, slices.Clone(scripts); len(left) > 0; part++ {
		for _, s := range left {
			s.run(part)
		}
		each(left, func(on side, s *script) {
			on.await(s.name, "the mark", func() bool { return on.marks(s) == part })
			on.awaitStored(s.name, s.mark)
		})
		left = slices.DeleteFunc(left, func(s *script) bool { return len(s.parts) == part+1 })
	}
	each(scripts, func(on side, s *script) { on.Call("DELETE", "/connectors/"+s.name, "") })
}

// marks returns how many marks have come through the log.
func (on side) marks(s *script) int {
	n := len(slices.DeleteFunc(on.cluster.records(s.name), func(r *kgo.Record) bool { return !strings.HasSuffix(r.Topic, "marks") }))
	if !slices.Contains(s.settings, "snapshot.mode=no_data") {
		n--
	}
	return n
}

// sameJSON has the two cases in which Java's JsonConverter writes the same JSON with other bytes. It escapes a character above U+FFFF,
// and it keeps the order of a map that is no HashMap.
var sameJSON = strings.NewReplacer(`\uD83D\uDE00`, "😀",
	`"type":"path","closed":"true"`, `"closed":"true","type":"path"`, `"type":"path","closed":"false"`, `"closed":"false","type":"path"`)

var (
	// Each connector has its own clock and its own run.
	ownTimes = regexp.MustCompile(`("op":"\w"),"ts_ms":\d+(?:,"ts_us":\d+,"ts_ns":\d+)?|(runId)=[0-9a-f-]{36}`)
	// Each also takes its own snapshot, and stamps a message outside a transaction with its clock.
	ownSnapshot = regexp.MustCompile(`("(?:ts_.s|txId|lsn)"):\d+|("sequence":"\[null,)\\"\d+\\"`)
	ownStamp    = regexp.MustCompile(`("ts_.s"):\d+`)
)

// transcript returns a line for each record of a script, without the parts that differ between any two connectors.
func (on side) transcript(s *script) (lines []string) {
	for _, r := range on.cluster.records(s.name) {
		if strings.HasSuffix(r.Topic, ".transaction") && strings.Contains(string(r.Key), fmt.Sprint(s.markID, ":")) {
			continue // the end of the last mark's transaction may still be on its way
		}
		line := s.format.line(r)
		if strings.Contains(line, `"op":"r"`) {
			line = ownSnapshot.ReplaceAllString(line, "$1$2:0")
		} else if strings.Contains(line, `"txId":null`) {
			line = ownStamp.ReplaceAllString(line, "$1:0")
		}
		lines = append(lines, line)
	}
	check(on.t, os.WriteFile(filepath.Join(on.t.ArtifactDir(), s.name+"."+on.name), []byte(strings.Join(lines, "\n")), 0o600))
	return lines
}

// line writes a record without the connector's own times.
func (f format) line(r *kgo.Record) string {
	line := fmt.Sprintf("%s\t%s\t%s", r.Topic, f.show(r.Key), f.show(r.Value))
	for _, h := range r.Headers {
		if !strings.HasPrefix(h.Key, "__millrace.") {
			line += fmt.Sprintf("\t%s=%s", h.Key, plainJSON.show(h.Value))
		}
	}
	line = strings.ReplaceAll(line, `"snapshot":null`, `"snapshot":"false"`) // Debezium leaves the field to its default
	return ownTimes.ReplaceAllString(line, "$1$2")
}

func (f format) show(b []byte) string {
	if b == nil {
		return "(null)"
	}
	if f.text != nil {
		return f.text(b)
	}
	return sameJSON.Replace(string(b))
}

func compareLines(t *testing.T, want, have []string) {
	if len(want) != len(have) || len(want) < 3 {
		t.Errorf("Debezium wrote %d records, and Millrace %d", len(want), len(have))
	}
	for i := range min(len(want), len(have)) {
		if want[i] == have[i] {
			continue
		}
		at := 0
		for at < min(len(want[i]), len(have[i])) && want[i][at] == have[i][at] {
			at++
		}
		at = max(0, at-80)
		t.Fatalf("record %d, of %s:\nDebezium: %.200s\nMillrace: %.200s", i, strings.Fields(want[i])[0], want[i][at:], have[i][at:])
	}
}
