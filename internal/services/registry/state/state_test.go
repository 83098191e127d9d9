package state

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/registry/format"
)

func version(subject string, number, id int, text string) *Version {
	v := &Version{Schema: format.Schema{Type: format.Avro, Text: text}, Subject: subject, Version: number, ID: id}
	v.Hash = v.Schema.Hash()
	return v
}

// The bytes are those of Confluent's registry: compaction and that registry compare them.
func TestRecordsAreConfluents(t *testing.T) {
	v := version("s", 1, 7, `"int"`)
	v.References = []format.Reference{{Name: "n", Subject: "o", Version: 2}}
	for _, c := range []struct {
		record     Record
		key, value string
	}{
		{v.Record(), `{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`, `{"subject":"s","version":1,"id":7,"md5":"71JOobkecxc9k4reNsHbMg==","schemaType":"AVRO","references":[{"name":"n","subject":"o","version":2}],"schema":"\"int\"","deleted":false}`},
		{SetConfig("s", &Config{CompatibilityLevel: "FULL"}), `{"keytype":"CONFIG","subject":"s","magic":0}`, `{"subject":"s","compatibilityLevel":"FULL"}`},
		{SetConfig("", &Config{CompatibilityLevel: "NONE"}), `{"keytype":"CONFIG","magic":0}`, `{"compatibilityLevel":"NONE"}`},
		{SetMode("s", "READONLY"), `{"keytype":"MODE","subject":"s","magic":0}`, `{"subject":"s","mode":"READONLY"}`},
		{DeleteSubject("s", 3), `{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}`, `{"subject":"s","version":3}`},
		{ClearSubject("s"), `{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}`, `{"subject":"s"}`},
		{SetContext(".x", true), `{"keytype":"CONTEXT","tenant":"default","context":".x","magic":0}`, `{"tenant":"default","context":".x"}`},
		{newSnapshot().Noop(), `{"keytype":"NOOP","magic":0}`, ``},
	} {
		if string(c.record.Key) != c.key || string(c.record.Value) != c.value {
			t.Errorf("%s %s\nwant %s %s", c.record.Key, c.record.Value, c.key, c.value)
		}
	}
}

// A topic that other registries wrote: without types and hashes, with more fields in keys, with keys of no meaning here.
func TestRecordsOfOthers(t *testing.T) {
	m := NewMachine()
	apply := func(key, value string) {
		t.Helper()
		r := Record{Key: []byte(key)}
		if value != "" {
			r.Value = []byte(value)
		}
		if err := m.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	apply(`{"keytype":"CONFIG","subject":null,"magic":0}`, `{"compatibilityLevel":"FULL"}`)
	apply(`{"keytype":"SCHEMA","subject":"old","version":1,"magic":1}`, `{"subject":"old","version":1,"id":3,"schema":"\"int\"","deleted":false}`)
	apply(`{"keytype":"SCHEMA","subject":"red","version":1,"magic":1,"seq":4,"node":0}`, `{"subject":"red","version":1,"id":4,"schema":"\"long\"","deleted":false}`)
	apply(`{"keytype":"ASSOC","tenant":"default","magic":0}`, `{}`)
	s := m.Snapshot()
	if v := s.ByID(DefaultContext, 3); v == nil || v.Type != format.Avro || s.ConfigInScope("old", "").CompatibilityLevel != "FULL" || m.Passed["ASSOC"] != 1 {
		t.Errorf("%+v, %+v, %v", v, s.ConfigInScope("old", ""), m.Passed)
	}
	// What is taken back is taken back under the bytes that it has.
	if odd := m.Aliases(ForgetVersion("red", 1).Key); len(odd) != 1 || string(odd[0]) != `{"keytype":"SCHEMA","subject":"red","version":1,"magic":1,"seq":4,"node":0}` {
		t.Errorf("the other keys are %q", odd)
	}
}

func TestALeaderThatSleptIsFenced(t *testing.T) {
	m := NewMachine()
	slept, leads := Leader{1, "a"}, Leader{2, "b"}
	by := func(l Leader, r Record) Record { r.Leader = l; return r }
	log := []Record{by(slept, m.now.Noop()), by(slept, version("s", 1, 1, `"int"`).Record()), by(leads, m.now.Noop()), by(leads, version("s", 2, 2, `"long"`).Record())}
	late := by(slept, version("s", 2, 2, `"bytes"`).Record())
	for _, r := range log {
		if err := m.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Apply(late); !errors.Is(err, ErrFenced) {
		t.Fatalf("the record of a leader that slept: %v", err)
	}
	// Compaction keeps the last record of a key, which is the late one: the leader writes over it.
	repaired := m.Current(late)
	after := NewMachine()
	for _, r := range []Record{log[1], late, by(leads, repaired)} {
		after.Apply(r)
	}
	if v := after.Snapshot().Version("s", 2); v == nil || v.Text != `"long"` {
		t.Errorf("after compaction the version is %+v", v)
	}
}

// The deletion of a subject by a leader that slept does nothing, also when the topic is read again after compaction.
func TestALateDeletionOfASubjectIsRepaired(t *testing.T) {
	slept, leads := Leader{1, "a"}, Leader{2, "b"}
	by := func(l Leader, r Record) Record { r.Leader = l; return r }
	first, second := by(slept, version("s", 1, 1, `"int"`).Record()), by(slept, version("s", 2, 2, `"long"`).Record())
	late := by(slept, DeleteSubject("s", 2))
	for _, deleted := range []int{0, 1} { // by the leader of that time
		m := NewMachine()
		log := []Record{first, by(slept, DeleteSubject("s", deleted)), second, by(leads, m.now.Noop())}
		for _, r := range log {
			if err := m.Apply(r); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.Apply(late); !errors.Is(err, ErrFenced) {
			t.Fatal(err)
		}
		repaired := by(leads, m.Current(late))
		if string(repaired.Key) != string(late.Key) {
			t.Errorf("the repair has the key %s, so compaction keeps the late record", repaired.Key)
		}
		after := NewMachine()
		for _, r := range []Record{first, second, repaired} {
			if err := after.Apply(r); err != nil {
				t.Fatal(err)
			}
		}
		s := after.Snapshot()
		if one, two := s.Version("s", 1), s.Version("s", 2); one.Deleted != (deleted == 1) || two.Deleted {
			t.Errorf("with %d versions deleted before: version 1 is deleted %t, version 2 %t", deleted, one.Deleted, two.Deleted)
		}
	}
}

// A late record that forgets deleted versions, or that makes or forgets a context, does nothing either, also after compaction.
func TestALateChangeOfAContextIsRepaired(t *testing.T) {
	slept, leads := Leader{1, "a"}, Leader{2, "b"}
	by := func(l Leader, r Record) Record { r.Leader = l; return r }
	deleted := version("s", 1, 1, `"int"`)
	deleted.Deleted = true
	for _, c := range []struct {
		name string
		late Record
		was  []Record // by the leader of that time
		want string
	}{
		{"clear a subject", ClearSubject("s"), []Record{deleted.Record()}, "[.] 1"},
		{"clear a subject that was cleared", ClearSubject("s"), []Record{deleted.Record(), ClearSubject("s")}, "[.] 0"},
		{"make a context", SetContext(".x", true), []Record{SetContext(".x", true), SetContext(".x", false)}, "[.] 0"},
		{"forget a context", SetContext(".x", false), []Record{SetContext(".x", true)}, "[. .x] 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := NewMachine()
			for _, r := range append([]Record{m.now.Noop()}, c.was...) {
				if err := m.Apply(by(leads, r)); err != nil {
					t.Fatal(err)
				}
			}
			late := by(slept, c.late)
			if err := m.Apply(late); !errors.Is(err, ErrFenced) {
				t.Fatalf("the record of a leader that slept: %v", err)
			}
			log, after := append(c.was, late, by(leads, m.Current(late))), NewMachine()
			for i, r := range log { // compaction has removed the start of the term, and keeps the last record of a key
				if slices.ContainsFunc(log[i+1:], func(later Record) bool { return string(later.Key) == string(r.Key) }) {
					continue
				}
				if err := after.Apply(r); err != nil {
					t.Fatal(err)
				}
			}
			if s := after.Snapshot(); fmt.Sprint(s.Contexts(), " ", s.Len()) != c.want {
				t.Errorf("there are %v with %d versions, want %s", s.Contexts(), s.Len(), c.want)
			}
		})
	}
}

func TestIDsAreNotGivenAgain(t *testing.T) {
	m := NewMachine()
	m.Apply(version("s", 1, 9, `"int"`).Record())
	noop := m.Snapshot().Noop()
	m.Apply(ForgetVersion("s", 1))
	compacted := NewMachine() // the schema is gone, the NOOP is not
	if err := compacted.Apply(noop); err != nil || compacted.Snapshot().MaxID(DefaultContext) != 9 {
		t.Errorf("the highest id is %d, %v", compacted.Snapshot().MaxID(DefaultContext), err)
	}
	if err := m.Apply(version("t", 1, 5, `"int"`).Record()); err != nil {
		t.Fatal(err)
	}
	if err := m.Apply(version("u", 1, 5, `"long"`).Record()); err == nil {
		t.Error("an id got a second schema")
	}
}

// Snapshots do not change when records are applied later.
func TestSnapshots(t *testing.T) {
	m := NewMachine()
	var all []*Snapshot
	for n := range 200 {
		m.Apply(version(fmt.Sprintf("s%03d", n), 1, n+1, fmt.Sprintf(`"t%d"`, n)).Record())
		all = append(all, m.Snapshot())
	}
	for n, s := range all {
		if got := len(slices.Collect(s.All(""))); got != n+1 || s.ByID(DefaultContext, n+2) != nil {
			t.Fatalf("snapshot %d has %d versions", n, got)
		}
	}
}

func FuzzApply(f *testing.F) {
	f.Add([]byte(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`), []byte(`{"subject":"s","version":1,"id":7,"schema":"\"int\"","deleted":true}`))
	f.Add([]byte(`{"keytype":"DELETE_SUBJECT","subject":":.c:s","magic":0}`), []byte(`{"subject":"s","version":2147483647}`))
	f.Add([]byte(`{"keytype":"CLEAR_SUBJECT"}`), []byte(`{}`))
	f.Add([]byte(`{"keytype":"MODE"}`), []byte(`{"mode":"IMPORT"}`))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		m := NewMachine()
		m.Apply(version("s", 1, 7, `"int"`).Record())
		m.Apply(Record{Key: key, Value: value})
		m.Apply(Record{Key: key})
		s := m.Snapshot()
		for v := range s.All(":*:") {
			if s.Version(v.Subject, v.Version) != v {
				t.Fatalf("%+v is not found", v)
			}
			s.ModeInScope(v.Subject)
			s.ReferencedBy(v.Subject, v.Version, true)
		}
	})
}

func TestRestoreLeavesWhatTheNewTopicSays(t *testing.T) {
	apply := func(m *Machine, keys map[string]bool, records ...Record) *Machine {
		for _, r := range records {
			if keys[string(r.Key)] = true; m.Apply(r) != nil {
				t.Fatalf("%s was refused", r.Key)
			}
		}
		return m
	}
	old := apply(NewMachine(), map[string]bool{}, SetMode("kept", "READONLY"), SetMode("changed", "READONLY"),
		version("taken id", 1, 1, "a").Record(), version("taken number", 1, 2, "b").Record(), version("removed", 1, 3, "c").Record(),
		version("kept", 1, 4, "d").Record(), version("last", 1, 9, "e").Record(), ForgetVersion("last", 1)).Snapshot()
	keys := map[string]bool{}
	now := apply(NewMachine(), keys, version("taken number", 1, 1, "x").Record(), ForgetVersion("removed", 1), SetMode("changed", "IMPORT"))

	records, displaced := old.Restore(now.Snapshot(), keys)
	s := apply(now, keys, records...).Snapshot()
	if s.Len() != 2 || s.ByID(DefaultContext, 1).Text != "x" || s.ByID(DefaultContext, 4).Text != "d" || s.MaxID(DefaultContext) != 9 {
		t.Errorf("%d versions, and ids up to %d", s.Len(), s.MaxID(DefaultContext))
	}
	if s.Mode("kept") != "READONLY" || s.Mode("changed") != "IMPORT" {
		t.Errorf("the modes are %s and %s", s.Mode("kept"), s.Mode("changed"))
	}
	if len(displaced) != 2 || displaced[0].Subject != "taken id" || displaced[1].Subject != "taken number" {
		t.Errorf("displaced are %v", displaced)
	}
	if again, _ := old.Restore(s, keys); len(again) > 0 {
		t.Errorf("%d records are written a second time", len(again))
	}
}
