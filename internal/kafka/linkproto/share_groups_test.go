package linkproto

import "testing"

func FuzzShareOffsets(f *testing.F) {
	f.Add("workers", "jobs")
	f.Add("a \"b\" reads\n%q \xff", "jobs.v2")
	f.Fuzz(func(t *testing.T, group, topic string) {
		want := ShareOffsets{group, topic}
		if got, ok := ParseShareOffsets(want.String()); !ok || got != want {
			t.Errorf("%s is parsed as %#v, %t", want, got, ok)
		}
		if _, ok := ParseShareOffsets(GroupsUnknown + group); ok {
			t.Error("another note is parsed")
		}
	})
}
