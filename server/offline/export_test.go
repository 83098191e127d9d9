package offline

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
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
	n.image, n.stored.EndOffset, n.stored.Epoch = d.Apply(9, 1, 0), 10, 1
	records, _ := n.kafkaRecords(nil)
	if err := quorum.WriteStored(disk, "/k/a", n.stored, records); err != nil {
		t.Fatal(err)
	}
}

// TestExportOfAnOlderCopy is refused: Kafka knows no floor, and would serve the log as whole.
func TestExportOfAnOlderCopy(t *testing.T) {
	for floor, want := range map[uint64]string{1: "<nil>", 99: "up to offset 98"} {
		disk := crashedNode(t)
		registerTopic(t, disk)
		raiseFloor(t, disk, floor)
		node := importOptions(disk, false, "/k/a", "/k/b").Node
		_, err := Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x", "/y"}, Node: node})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with the floor %d: %v, want %q", floor, err, want)
		}
	}
}
