package offline

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// registerTopic adds the topic t to the metadata of crashedNode.
func registerTopic(t *testing.T, disk vfs.FS) {
	n := &stopped{}
	id, idErr := commitlog.ReadPartitionMetadata(disk, "/k/a/t-0")
	if err := n.replay(disk, "/k/a"); err != nil || idErr != nil {
		t.Fatal(err, idErr)
	}
	d := metadata.NewDelta(n.image)
	if err := d.Replay(&wire.TopicRecord{Name: "t", TopicID: id}); err != nil {
		t.Fatal(err)
	}
	for i := range int32(4) { // t-3 has no log yet
		dir, err := ReadProperties(disk, []string{"/k/a", "/k/b"}[i/3])
		p := &wire.PartitionRecord{TopicID: id, PartitionID: i, Replicas: []int32{1}, Directories: []kafka.DirectoryID{dir.DirectoryID}}
		if err := errors.Join(err, d.Replay(p)); err != nil {
			t.Fatal(err)
		}
	}
	n.image, n.stored.EndOffset, n.stored.Epoch = d.Apply(9, 1, 0), 10, 1
	records, _ := n.kafkaRecords(nil)
	if err := quorum.WriteStored(disk, "/k/a", n.stored, records); err != nil {
		t.Fatal(err)
	}
}

// TestExportLeavesNoAcknowledgedRecordBehind: t-0 needs the journal, and t-2 does not. Their first ten batches have one size.
func TestExportLeavesNoAcknowledgedRecordBehind(t *testing.T) {
	const batch = 77
	var disk *vfs.Mem
	var dirs []string
	file := func(log string, base int) string {
		return "/k/a/" + log + "/" + segment.FileName(int64(base), segment.LogSuffix)
	}
	lose := func(from, to int) {
		data, _ := vfs.ReadFile(disk, file("t-2", 0))
		write(t, disk, file("t-2", 0), string(data[:from*batch]))
		write(t, disk, file("t-2", to), string(data[to*batch:]))
	}
	for name, c := range map[string]struct {
		harm func()
		want string
	}{
		"nothing":               {func() {}, "<nil>"},
		"a directory not named": {func() { dirs = dirs[:1] }, "name all directories"},
		"a lost middle segment": {func() { lose(2, 4) }, "from offset 2"},
		"a flipped length":      {func() { flip(t, disk, file("t-0", 0), 9) }, "from offset 0"},
		"a flip that is mended": {func() { flip(t, disk, file("t-0", 0), 10*batch-3) }, "<nil>"},
		"a moved log":           {func() { disk.Rename("/k/a/t-2", "/k/b/t-2") }, "<nil>"},
		"a moved short log": {func() {
			write(t, disk, file("t-2", 0), "")
			disk.Rename("/k/a/t-2", "/k/b/t-2")
		}, "from offset 0"},
		"a point of an earlier log in another directory": {func() {
			write(t, disk, "/k/b/recovery-point-offset-checkpoint", "0\n1\nt 2 99\n")
		}, "<nil>"},
		"a loss below the start of an earlier log in another directory": {func() {
			lose(2, 4)
			write(t, disk, "/k/b/log-start-offset-checkpoint", "0\n1\nt 2 99\n")
		}, "from offset 2"},
		"deleted records": {func() {
			lose(2, 4)
			write(t, disk, "/k/a/log-start-offset-checkpoint", "0\n1\nt 2 4\n")
		}, "<nil>"},
		"a torn end": {func() {
			write(t, disk, file("t-2", 13), "torn")
			write(t, disk, file("t-2", 20), "")
		}, "<nil>"},
	} {
		for _, dry := range []bool{true, false} {
			disk, dirs = crashedNode(t), []string{"/k/a", "/k/b"}
			registerTopic(t, disk)
			c.harm()
			node := importOptions(disk, false, dirs...).Node
			node.DryRun = dry
			_, err := Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x", "/y"}, Node: node})
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s, dry run %t: %v, want %q", name, dry, err, c.want)
			}
		}
	}
}

// TestJoinedCheckpoints: a log does not get the offsets of an earlier log of its name in another directory. The metadata places t-2 in
// /k/a and t-3 in /k/b. Only the disk places orders.
func TestJoinedCheckpoints(t *testing.T) {
	disk := crashedNode(t)
	registerTopic(t, disk)
	for _, name := range checkpoints {
		write(t, disk, "/k/a/"+name, "0\n3\nt 1 1\nt 3 99\norders 1 99\n")
		write(t, disk, "/k/b/"+name, "0\n2\nt 2 99\norders 1 2\n")
	}
	node := importOptions(disk, false, "/k/a", "/k/b").Node
	if _, err := Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x"}, Node: node}); err != nil {
		t.Fatal(err)
	}
	for _, name := range checkpoints {
		if got, err := vfs.ReadFile(disk, "/x/"+name); string(got) != "0\n2\nt 1 1\norders 1 2\n" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
