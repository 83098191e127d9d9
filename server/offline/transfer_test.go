package offline

import (
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Kafka can start on the directories of a move that was interrupted. It creates the logs that are gone, and takes writes.
func TestAMoveThatGoesOnKeepsWhatKafkaWroteMeanwhile(t *testing.T) {
	disk := vfs.NewMem()
	stoppedNode(t, disk, true)
	failing := vfs.NewFail(disk, &vfs.Rule{Ops: vfs.OpRename, Path: "/k/b/orders-1", Err: syscall.EIO})
	if _, err := Import(t.Context(), importOptions(failing, true, "/m/a", "/m/b")); err == nil {
		t.Fatal("the move was not interrupted")
	}
	const segment = "/k/a/orders-0/00000000000000000000.log"
	write(t, disk, segment, "new records")
	_, err := Import(t.Context(), importOptions(disk, true, "/m/a", "/m/b"))
	if err == nil || !strings.Contains(err.Error(), "/k/a/orders-0") || !strings.Contains(err.Error(), "/m/a/orders-0") {
		t.Errorf("the move goes on with %v", err)
	}
	if text, err := vfs.ReadFile(disk, segment); string(text) != "new records" {
		t.Errorf("Kafka's new records are %q: %v", text, err)
	}
}
