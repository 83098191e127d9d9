package replica

import (
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A power cut may take the partition.metadata of any new log. The floor of one such log must not apply to the next one.
func TestLogsWithoutATopicIDShareNoFloor(t *testing.T) {
	records, disk := topicRecords("t", idT, 1), vfs.NewMem()
	loseID := func(n *node, topic string) *node {
		disk = killed(disk)
		n.close()
		check(t, "remove", disk.Remove("d1/"+topic+"-0/partition.metadata"), nil)
		n = newNode(t, disk, nil).load()
		n.apply(records...)
		return n
	}
	n := newNode(t, disk, nil).load()
	n.apply(records...)
	check(t, "append", n.append("t", 0, -1, "a").Err, nil)
	n.close()
	n = newNode(t, disk, nil).load()
	n.apply(records...)
	n = loseID(n, "t")
	n.apply(topicRecords("u", idU, 1)...)
	records = append(records, topicRecords("u", idU, 1)...)
	n = loseID(n, "u")
	defer n.close()
	check(t, "append to the new log", n.append("u", 0, -1, "b").Err, nil)
}
