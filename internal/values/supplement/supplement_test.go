package supplement

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

func messageOf(t testing.TB, fields string) protoreflect.MessageDescriptor {
	s, err := protobuf.Parse(`syntax = "proto3"; message M { `+fields+` }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s.File().Messages().Get(0)
}

const fields = `int32 day = 1; string state = 2; repeated int32 counts = 3; I inner = 4; message I { int32 n = 1; }`

// Topics keep these headers, so the text must stay readable.
func TestTheTextOfAHeader(t *testing.T) {
	const types, nulls = "1:Date,2:Bits/16", "1-2,3(2),4(1)"
	const payload = "\x12\x03new" + "\x1a\x02\x07\x00" + "\x22\x00"
	m := messageOf(t, fields)
	header, _ := NewWriter(m, parse([]byte(types))).Header(parse([]byte(nulls)), []byte(payload))
	if want := "1bdff24e;" + types + ";" + nulls + ";7419eb07"; string(header) != want {
		t.Errorf("%s, want %s", header, want)
	}
	for _, c := range []struct {
		name, fields, payload string
		hasTypes, hasNulls    bool
	}{
		{"the same record", fields, payload, true, true},
		{"another value beside the nulls", fields, strings.Replace(payload, "\x07", "\x08", 1), true, true},
		{"a value for an absent field", fields, "\x08\x01" + payload, true, false},
		{"a value for a default", fields, strings.Replace(payload, "new", "old", 1), true, false},
		{"a value for an item", fields, strings.Replace(payload, "\x07\x00", "\x07\x01", 1), true, false},
		{"a value in a nested message", fields, strings.Replace(payload, "\x22\x00", "\x22\x02\x08\x01", 1), true, false},
		{"another message type", strings.Replace(fields, "day", "count", 1), payload, false, false},
	} {
		types, nulls := NewReader(messageOf(t, c.fields)).Read(header, []byte(c.payload))
		if (types != nil) != c.hasTypes || (nulls != nil) != c.hasNulls {
			t.Errorf("%s has the types %v and the nulls %v", c.name, types, nulls)
		}
	}
}

func TestEachTypeHasItsOwnShortName(t *testing.T) {
	for row := range logical.All() {
		if Carries(row) && byShortName(shortName(row)) != row {
			t.Errorf("%s is not found as %s", row.Name, shortName(row))
		}
	}
}

func TestAHeaderThatIsTooLongKeepsItsTypes(t *testing.T) {
	var nulls Mark
	for i := 1; i < maxBytes; i += 2 {
		nulls.Add(i, Mark{})
	}
	header, complete := NewWriter(messageOf(t, fields), parse([]byte("1:Date"))).Header(&nulls, nil)
	if complete || !strings.HasSuffix(string(header), ";1:Date;;") {
		t.Errorf("%.100s, %v", header, complete)
	}
}

func FuzzMarks(f *testing.F) {
	for _, text := range []string{"1-2(3:Date,5:Bits/16)", "3(1-9)", "4(1(1))", "2,1", "1:Later", "1(", "0", "3-2", strings.Repeat("1(", 999)} {
		f.Add(text, []byte("\x1a\x02\x07\x00\x22\x02\x08\x01"))
	}
	m := messageOf(f, fields)
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		if marks := parse([]byte(text)); marks != nil {
			checksum(0, m, marks, payload)
			if again := parse(marks.appendParts(nil)); again == nil || !sameContent(*marks, *again) {
				t.Errorf("%q is written as %q", text, marks.appendParts(nil))
			}
		}
	})
}
