package postgres

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

// outlined returns the table s.a with two columns, after some changes.
func outlined(changes ...func(*detailedShape)) listing {
	o := &detailedShape{shape: shape{shapeHead{Name: 1, OID: 1, KeyBytes: 2}, []shapeColumn{{10, 23}, {11, 23}}, []byte("id"), nil}, key: []int16{1}}
	o.partitions, o.files = []string{"a", "b"}, []uint16{1, 2}
	o.Partitions = prefixOf(o.partitions)
	o.filled, o.labels = make([]bool, 2), []string{"x"}
	for _, change := range changes {
		change(o)
	}
	for i := range o.columns {
		o.names = append(o.names, fmt.Sprint("c", i))
	}
	o.Width, o.Labels = uint16(len(o.columns)), prefixOf(o.labels)
	return listing{{relation: relation{o.OID, "s", "a"}, outline: o}}
}

func TestWhatAChangeOfShapeMeans(t *testing.T) {
	add := func(name uint32, filled bool) func(*detailedShape) {
		return func(o *detailedShape) {
			o.columns, o.filled = append(o.columns, shapeColumn{name, 23}), append(o.filled, filled)
		}
	}
	drop := func(o *detailedShape) { o.columns[1] = shapeColumn{} }
	rewrite, touch := func(o *detailedShape) { o.File++ }, func(o *detailedShape) { o.Writers++ }
	keyOfType := func(oid uint16) func(*detailedShape) {
		return func(o *detailedShape) { o.columns[0].Type, o.KeyWriters = oid, 1 }
	}
	restore := func(o *detailedShape) { o.OID++ }
	for name, c := range map[string]struct {
		listings []listing
		want     string
	}{
		"VACUUM FULL, then SET NOT NULL":    {[]listing{outlined(rewrite), outlined(rewrite, touch)}, ""},
		"USING with the same type":          {[]listing{outlined(rewrite, touch)}, "[altered]"},
		"a nullable column":                 {[]listing{outlined(add(12, false))}, ""},
		"a default before the first change": {[]listing{outlined(add(12, false)), outlined(add(12, true))}, "[altered]"},
		"a column with a default":           {[]listing{outlined(add(12, true))}, "[altered]"},
		"a dropped column":                  {[]listing{outlined(drop)}, ""},
		"a name that is used again":         {[]listing{outlined(drop), outlined(drop, add(11, false))}, "[altered]"},
		"a renamed column":                  {[]listing{outlined(func(o *detailedShape) { o.columns[1].Name++ })}, "[altered]"},
		"another type":                      {[]listing{outlined(func(o *detailedShape) { o.columns[1].Type++ })}, "[altered]"},
		"a new label":                       {[]listing{outlined(func(o *detailedShape) { o.labels = []string{"x", "y"} })}, ""},
		"a renamed label":                   {[]listing{outlined(func(o *detailedShape) { o.labels = []string{"y"} })}, "[altered]"},
		"another key":                       {[]listing{outlined(func(o *detailedShape) { o.Key++ })}, "[key]"},
		"a wider key":                       {[]listing{outlined(rewrite, touch, keyOfType(20))}, "[altered]"},
		"a key that becomes a UUID":         {[]listing{outlined(rewrite, touch, keyOfType(2950))}, "[retyped key]"},
		"USING on the key":                  {[]listing{outlined(rewrite, touch, keyOfType(23))}, "[altered removed]"},
		"a truncated partition":             {[]listing{outlined(func(o *detailedShape) { o.files[1]++ })}, "[removed]"},
		"a truncated root":                  {[]listing{outlined(func(o *detailedShape) { o.files = []uint16{3, 4} })}, ""},
		"a renamed table":                   {[]listing{outlined(func(o *detailedShape) { o.Name++ })}, "[altered]"},
		"a restore":                         {[]listing{outlined(restore)}, "[replaced]"},
		"a slow restore":                    {[]listing{nil, outlined(restore), outlined(restore)}, "[replaced]"},
	} {
		offset, err := connect.ParseFields([]byte(releasedOffset))
		got := ""
		for _, tables := range append([]listing{outlined()}, c.listings...) {
			p, errParse := parsePosition(offset) // the task restarts before each listing
			found, _ := p.migrate(tables)
			for _, m := range found {
				got += fmt.Sprint(m.causes)
			}
			offset, err = p.fields(), cmp.Or(err, errParse)
		}
		if got != c.want || err != nil {
			t.Errorf("%s: got %q, want %q; %v", name, got, c.want, err)
		}
	}
}

// releasedOffset was written by 0.5.0, which stores no shapes.
const releasedOffset = `{"lsn_proc":41857368,"messageType":"COMMIT","lsn_commit":41857368,"lsn":41857368,"txId":729,"millrace":"{\"tim` +
	`eline\":1,\"trail\":{\"started\":1798797620915530,\"options\":\"proto_version 1 publication_names \\\"millrace` +
	`_shop_0e64b1fe\\\"\",\"from\":22192440,\"end\":30763424,\"micros\":1798797637779941},\"system\":\"772577682818` +
	`6575044\",\"major\":15,\"last_commit\":30763424,\"tables\":[16385],\"filter\":2677376939,\"admissions\":[726]}` +
	`","ts_usec":1798797637779941}`

func TestShapesLeaveRoomInTheOffset(t *testing.T) {
	var tables listing
	for i := range uint32(10_000) {
		tables = append(tables, outlined(func(o *detailedShape) { o.Name, o.OID = i, i })...)
	}
	var p position
	p.migrate(tables)
	if found, unwatched := p.migrate(tables); found != nil || len(unwatched)/1000 != 6 || !p.fits() {
		t.Errorf("%d migrations, and %d tables are not watched", len(found), len(unwatched))
	}
}

func TestTheChangesOfADroppedTableKeepItsKey(t *testing.T) {
	var p position
	p.migrate(outlined())
	p.migrate(nil)
	p, err := parsePosition(p.fields())
	d := definition{relation: relation{1, "s", "a"}, columns: make([]column, 2), keyUnknown: true}
	d.columns[0].Name, d.columns[1].Name = "v", "id"
	p.recallKey(&d)
	if err != nil || !slices.Equal(d.primary, []string{"id"}) {
		t.Errorf("the key is %v: %v", d.primary, err)
	}
}

func FuzzShapes(f *testing.F) {
	f.Add(outlined()[0].outline.appendTo(nil))
	f.Fuzz(func(t *testing.T, packed []byte) {
		all, err := parseShapes(base64.StdEncoding.EncodeToString(packed))
		var again []byte
		for _, s := range all {
			again = s.appendTo(again)
		}
		if err == nil && !bytes.Equal(again, packed) {
			t.Errorf("%x has become %x", packed, again)
		}
	})
}

func TestWhichMigrationsAreBreaks(t *testing.T) {
	rewrite := func(o *detailedShape) { o.File, o.Writers = o.File+1, o.Writers+1 }
	retype := func(oid uint16) func(*detailedShape) { return func(o *detailedShape) { o.columns[1].Type = oid } }
	add := func(o *detailedShape) {
		o.columns, o.filled = append(o.columns, shapeColumn{12, 23}), append(o.filled, true)
	}
	for name, c := range map[string]struct {
		now  listing
		want string
	}{
		"int to bigint":            {outlined(rewrite, retype(20)), " []"},
		"int to text":              {outlined(rewrite, retype(25)), "retyped []"},
		"USING with the same type": {outlined(rewrite), "retyped []"},
		"a column with a default":  {outlined(add), "changed [c2]"},
		"a volatile default":       {outlined(rewrite, add), "changed [c2]"},
		"a renamed column":         {outlined(func(o *detailedShape) { o.columns[1].Name++ }), "changed []"},
		"a renamed table":          {outlined(func(o *detailedShape) { o.Name++ }), "missing []"},
	} {
		var p position
		p.migrate(outlined())
		found, _ := p.migrate(c.now)
		if got := fmt.Sprintf("%s %s", found[0].altered.Kinds, found[0].altered.Columns); got != c.want {
			t.Errorf("%s: the break is %q, want %q", name, got, c.want)
		}
	}
}
