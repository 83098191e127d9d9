package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestManifestIsOnlyBelievedWithItsMarker: without the marker, with another's, or with a flipped bit, logs are looked at.
func TestManifestIsOnlyBelievedWithItsMarker(t *testing.T) {
	for _, what := range []string{"no marker", "another broker epoch", "a flipped bit", "cut"} {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 1)
		n.append("t", 0, "a")
		n.close()
		name := "d1/" + manifestFile
		data, err := vfs.ReadFile(mem, name)
		if err != nil {
			t.Fatal(err)
		}
		switch what {
		case "no marker":
			err = commitlog.RemoveCleanShutdown(mem, "d1")
		case "another broker epoch":
			err = commitlog.WriteCleanShutdown(mem, "d1", 18)
		case "a flipped bit":
			data[len(data)-20] ^= 4
			err = vfs.WriteFileAtomic(mem, name, data)
		case "cut":
			err = vfs.WriteFileAtomic(mem, name, data[:len(data)-1])
		}
		if err != nil {
			t.Fatal(err)
		}
		n = newNode(t, mem, nil)
		check(t, what+": believed", n.d.fromManifest, false)
		n.host("t", idT, 1)
		check(t, what, n.values(0), "[a]")
		if _, err := mem.Stat(name); what != "no marker" && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the manifest is still there after the start: %v", what, err)
		}
		n.close()
	}
}

func FuzzManifest(f *testing.F) {
	s := commitlog.Summary{StartOffset: 1, EndOffset: 9, LastEpoch: 2, Segments: 1, Size: 99, MaxTimestamp: 7, OldestTimestamp: 6}
	f.Add(appendManifest(nil, 3, []manifestEntry{{kafka.TopicPartition{Topic: "t"}, idT, s}, {kafka.TopicPartition{Topic: "t", Partition: 1}, idT, s}, {kafka.TopicPartition{Topic: "u"}, idU, s}}))
	f.Add(appendManifest(nil, 3, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := parseManifest(data, 3)
		if err != nil {
			return
		}
		if again := appendManifest(nil, 3, entries); string(again) != string(data) && slices.IsSortedFunc(entries, func(a, b manifestEntry) int { return strings.Compare(a.partition.Topic, b.partition.Topic) }) {
			t.Errorf("%x was read as %v, which is written as %x", data, entries, again)
		}
	})
}

func TestManifestRoundTrip(t *testing.T) {
	s := commitlog.Summary{StartOffset: 1, EndOffset: 9, LastEpoch: -1, Segments: 3, Size: 99, MaxTimestamp: 7, OldestTimestamp: -1}
	want := []manifestEntry{{kafka.TopicPartition{Topic: "t", Partition: 0}, idT, s}, {kafka.TopicPartition{Topic: "t", Partition: 7}, idT, commitlog.Summary{}}, {kafka.TopicPartition{Topic: "u", Partition: 0}, idU, s}}
	got, err := parseManifest(appendManifest(nil, 12, want), 12)
	check(t, "read back", fmt.Sprint(got, err), fmt.Sprint(want, nil))
}
