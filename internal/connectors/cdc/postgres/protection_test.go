package postgres

import (
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// versionOf reads "OID TABLE COLUMN:ATTNUM…". The attnum 0 is that of a name that only the WAL has. A column with a star has the secret.
// It is a bytea after two stars, and otherwise all are texts.
func versionOf(text string) (d definition, cells []envelope.Cell, l listing) {
	words := strings.Fields(text)
	d.relation = relation{uint32(must(strconv.Atoi(words[0]))), "s", words[1]}
	l = listing{{relation: d.relation}}
	for i, word := range words[2:] {
		name, number, _ := strings.Cut(strings.TrimLeft(word, "*"), ":")
		kind, value := &pgtypes.Type{OID: pgtype.TextOID, Name: "text"}, "open"
		if strings.HasPrefix(word, "**") {
			kind, value = &pgtypes.Type{OID: pgtype.ByteaOID, Name: "bytea"}, `\xb1e72b7ad000` // "secretAA" in base64
		} else if word[0] == '*' {
			value = "secret"
		}
		attribute := pgtypes.Attribute{Name: name, Type: kind, Modifier: -1}
		d.columns = append(d.columns, column{Attribute: attribute, number: must(strconv.Atoi(number))})
		cells = append(cells, envelope.Cell{Text: []byte(value)})
		seen := d.sighting(i)
		seen.text = kind.Name == "text"
		l[0].sightings = append(l[0].sightings, seen)
	}
	return d, cells, l
}

func TestAProtectionFollowsItsColumn(t *testing.T) {
	for name, versions := range map[string][]string{
		"a rename":                       {"1 t a:1 *x:2 b:3"},
		"a name that only the WAL has":   {"1 t a:1 *x:0 b:3 new:0"},
		"a name that is used again":      {"1 t a:1 *x:0 b:3 *ssn:4"},
		"swapped names":                  {"1 t a:1 *b:2 *ssn:3"},
		"a renamed table":                {"1 u a:1 *ssn:2 b:3"},
		"a restore after a rename":       {"1 t a:1 *x:2 b:3", "2 t *x:1 b:2", "2 t *y:1 b:2"},
		"a dropped table":                {"1 t a:0 *ssn:0 b:0"},
		"a dropped column and a new one": {"1 t a:1 b:3 x:4"},
		"a type without masks":           {"1 t a:1 **ssn:2 b:3"},
	} {
		for _, rule := range []string{"column.exclude.list", "column.mask.with.3.chars", "column.mask.hash.v2.MD5.with.salt.x"} {
			offset := must(connect.ParseFields([]byte(releasedOffset)))
			_, _, before := versionOf("1 t a:1 *ssn:2 b:3")
			for _, version := range versions { // the task restarts, and the change comes before the next listing
				f, at := must(quietFormat(configOf(rule+"=s.t.ssn"))), must(parsePosition(offset))
				f.protect(&at, before)
				d, cells, after := versionOf(version)
				row := must(capture.NewRow(must(f.table(d)).writer, nil, cells, connect.Value{}))
				got := field(row.Record.Value.Value, "after").Text()
				if strings.Contains(got, "secret") || strings.Count(got, "open") != len(cells)-strings.Count(version, " *") {
					t.Errorf("%s with %s: %s", name, rule, got)
				}
				offset, before = at.fields(), after
			}
		}
	}
}

func TestARenameThatOnlyTheBackupHasSurvivesARestoreOfTheDatabase(t *testing.T) {
	f := must(quietFormat(configOf("column.mask.with.3.chars=s.t.ssn")))
	committed := position{state: state{System: "old"}}
	_, _, original := versionOf("1 t a:1 *ssn:2")
	f.protect(&committed, original)
	handed := committed
	_, _, renamed := versionOf("1 t a:1 *x:2")
	f.protect(&handed, renamed)

	committed.move(false)
	committed.System = "new"
	committed.catchUp(handed.hiddenState())
	d, cells, restored := versionOf("1 t *x:1 a:2")
	f.protect(&committed, restored)
	row := must(capture.NewRow(must(f.table(d)).writer, nil, cells, connect.Value{}))
	if got := field(row.Record.Value.Value, "after").Text(); strings.Contains(got, "secret") || !strings.Contains(got, "open") {
		t.Errorf("the row is %s", got)
	}
}

func TestAProtectionEndsWithItsRule(t *testing.T) {
	var at position
	_, _, tables := versionOf("1 t ssn:1")
	must(quietFormat(configOf("column.exclude.list=s.t.ssn"))).protect(&at, tables)
	before := len(at.Protected)
	must(quietFormat(configOf())).protect(&at, tables)
	if before != 1 || at.Protected != nil {
		t.Errorf("%d protections have become %v", before, at.Protected)
	}
}

func TestWhichValuesAModeRounds(t *testing.T) {
	f := must(quietFormat(configOf("decimal.handling.mode=double", "time.precision.mode=connect")))
	for kind, values := range map[*pgtypes.Type][2]string{
		{OID: pgtype.NumericOID, Name: "numeric"}:     {"19.990", "12345678901234567.89"},
		{OID: pgtype.TimestampOID, Name: "timestamp"}: {"2026-01-01 00:00:00.123", "2026-01-01 00:00:00.123004"},
	} {
		d := definition{columns: []column{{Attribute: pgtypes.Attribute{Name: "v", Type: kind, Modifier: -1}}}}
		for i, value := range values {
			row := must(capture.NewRow(must(f.table(d)).writer, nil, []envelope.Cell{{Text: []byte(value)}}, connect.Value{}))
			if rounded := row.Exact != nil; rounded != (i == 1) {
				t.Errorf("%s counts as rounded: %t", value, rounded)
			}
		}
	}
}

// tableOf describes a table by its name and its columns. A dash is a dropped column.
func tableOf(oid uint32, text string) *listedTable {
	words := strings.Fields(text)
	o := &detailedShape{shape: shape{shapeHead: shapeHead{OID: oid, Name: capture.HashName("s", words[0])}}, names: words[1:]}
	o.Width = uint16(len(o.names))
	o.columns = make([]shapeColumn, len(o.names))
	o.filled = make([]bool, len(o.names))
	for i, name := range o.names {
		if name != "-" {
			o.columns[i].Name = capture.HashName("s", words[0], name)
		}
	}
	return &listedTable{relation: relation{oid, "s", words[0]}, outline: o}
}

// hidingSink hides ssn and pin in all topics, and b only in that of the table users.
type hidingSink struct{ capture.Routing }

func (hidingSink) Sinks(topic string) []capture.Sink {
	hidden := []string{"pin", "ssn"}
	if topic == capture.AnyTopic || strings.HasSuffix(topic, ".users") {
		hidden = append(hidden, "b")
	}
	return []capture.Sink{{Connector: "copy", Hidden: hidden}}
}

func TestWhichMigrationsExposeAColumnInASink(t *testing.T) {
	// These happen between the two listings. With newSink the table is dropped too.
	const dropped, restarted, newSink = "dropped", "restarted", "new sink"
	for _, c := range []struct {
		before, between string
		oid             uint32
		after, exposed  string
	}{
		{"t a ssn b", "", 1, "t a x b", "ssn>x"},
		{"t a ssn b", "", 1, "t a x b ssn", "ssn>x"},
		{"t a ssn b", "", 1, "t a b ssn", "ssn>b"},
		{"t a ssn b", "", 1, "t a pin b", ""},
		{"t a ssn b", "", 1, "t a - x y", ""},
		{"t a ssn b", "", 2, "t b a x", "ssn>x"},
		{"t a ssn b", "", 2, "t ssn a x", ""},
		{"t a ssn b", "", 2, "t a b", ""},
		{"t a ssn b", "", 1, "u a x b", "ssn>x"},
		{"t a ssn b", "", 1, "u a ssn b", ""},
		{"users a b", "", 1, "u a b", "b>b"},
		{"users a b", restarted, 1, "u a b", "b>b"},
		{"users a ssn", restarted, 1, "u a ssn", ""},
		{"t a ssn", dropped, 2, "t a x", "ssn>"},
		{"t a ssn", dropped, 2, "t a pin", ""},
		{"t a ssn", dropped, 2, "t x ssn", ""},
		{"t a", dropped, 2, "t x", ""},
		{"t a ssn pin", newSink, 2, "t a x pin", "ssn>"},
	} {
		withSink := capture.WithRouting(t.Context(), hidingSink{})
		s := &session{catalog: &catalog{ctx: withSink, c: configOf()}}
		if c.between == newSink {
			s.ctx = t.Context()
		}
		s.task = &task{format: must(quietFormat(configOf()))}
		list := func(tables ...*listedTable) listing {
			previous := s.listing.byOID()
			if c.between == restarted {
				previous = nil
			}
			s.listing = tables
			migrations, _ := s.at.migrate(tables)
			return s.noteExposures(migrations, previous)
		}
		list(tableOf(1, c.before))
		s.ctx = withSink
		if c.between == dropped || c.between == newSink {
			list()
		}
		s.at.Incremental = []job{{Table: c.oid}}
		found := list(tableOf(c.oid, c.after))
		s.at.Resnapshot(c.oid)
		exposed := ""
		for _, e := range s.at.Exposures(c.oid) {
			exposed += e.From + ">" + e.To
		}
		if exposed != c.exposed || s.at.Plans(c.oid) != (exposed == "") || (found == nil) != (exposed == "") {
			t.Errorf("%+v: exposed are %q, and the jobs are %v", c, exposed, s.at.Incremental)
		}
	}
}

func TestHidingOneCandidateCorrectsASinkAfterAReplacement(t *testing.T) {
	s := &session{catalog: &catalog{ctx: capture.WithRouting(t.Context(), hidingSink{}), c: configOf()}, task: &task{format: must(quietFormat(configOf()))}}
	for _, table := range []*listedTable{tableOf(1, "t a ssn"), tableOf(2, "t a x y")} {
		s.listing = listing{table}
		migrations, _ := s.at.migrate(s.listing)
		s.noteExposures(migrations, nil)
	}
	for _, c := range []struct {
		hidden string
		left   int
	}{{"ssn z", 2}, {"ssn x", 0}} {
		s.at.EndCorrected(2, s.listing[0].columns(), []capture.Sink{{Connector: "copy", Hidden: strings.Fields(c.hidden)}})
		if left := s.at.Exposures(2); len(left) != c.left {
			t.Errorf("the sink hides %s, and the exposures are %v", c.hidden, left)
		}
	}
}

func TestAMaskHidesEveryType(t *testing.T) {
	f := must(quietFormat(configOf("column.mask.with.3.chars=s.t.v", "include.unknown.datatypes=true", "hstore.handling.mode=map")))
	plain := must(quietFormat(configOf("include.unknown.datatypes=true", "hstore.handling.mode=map")))
	for name, text := range map[string]string{
		"bool": "t", "int2": "7", "int4": "7", "int8": "7", "float4": "7", "float8": "7", "numeric": "7", "money": "$7.00", "text": "7",
		"jsonb": "7", "bytea": `\x07`, "varbit": "1", "date": "2007-07-07", "time": "07:07:07", "timestamp": "2007-07-07 07:07:07",
		"timestamptz": "2007-07-07 07:07:07+00", "timetz": "07:07:07+00", "interval": "7 days", "point": "(7,7)", "box": "(7,7),(1,1)",
		"tsquery": "7", "_int4": "{7}", "+hstore": `"a"=>"7"`, "+vector": "[7]", "+sparsevec": "{1:7}/7",
		"+geometry": "0101000000000000000000F03F000000000000F03F",
	} {
		kind := &pgtypes.Type{Name: strings.TrimPrefix(name, "+")}
		if name[0] == '+' {
			kind.OID = firstUserOID
		} else if name[0] == '_' {
			kind.Element = &pgtypes.Type{Name: name[1:]}
		}
		for _, notNull := range []bool{false, true} {
			d := definition{relation: relation{1, "s", "t"},
				columns: []column{{Attribute: pgtypes.Attribute{Name: "v", Type: kind, Modifier: -1, NotNull: notNull}}}}
			after := func(f *format) connect.Value {
				row := must(capture.NewRow(must(f.table(d)).writer, nil, []envelope.Cell{{Text: []byte(text)}}, connect.Value{}))
				return field(row.Record.Value.Value, "after")
			}
			masked := after(f)
			if err := masked.StructSchema().Check(masked); err != nil || field(masked, "v").Equal(field(after(plain), "v")) {
				t.Errorf("%s, NOT NULL %t: %s, %v", name, notNull, masked.Text(), err)
			}
			got, unmasked := masked.StructSchema().Fields()[0].Schema, after(plain).StructSchema().Fields()[0].Schema
			if got.Type() == connect.TypeString && got.Name() != "" || got.Type() == connect.TypeStruct && got.String() != unmasked.String() {
				t.Errorf("%s, NOT NULL %t: a sink or the registry would refuse the schema %s", name, notNull, got)
			}
		}
	}
}

func TestAPartitionKeepsTheProtectionOfItsTable(t *testing.T) {
	for rule, hides := range map[string]bool{"column.exclude.list": true, "column.mask.with.3.chars": true, "column.truncate.to.3.chars": false} {
		f, at := must(quietFormat(configOf(rule+"=s.root.ssn"))), position{}
		d, cells, tables := versionOf("1 part *ssn:1")
		d.ancestors = []relation{{2, "s", "root"}}
		tables[0].sightings[0].inAncestors = d.inAncestors("ssn")
		for _, state := range []string{"unlisted", "detached"} {
			w := must(f.table(d)).writer
			got := must(capture.NewRow(w, nil, cells, connect.Value{})).Record.Value.Text()
			if strings.Contains(got, "secret") == hides || (w.Withheld() != nil) != (hides && state == "detached") {
				t.Errorf("%s, %s: %s, and withheld are %v", rule, state, got, w.Withheld())
			}
			f.protect(&at, tables)
			d.ancestors = nil
		}
	}
}
