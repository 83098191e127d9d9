package replica

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A reader has taken the watermark when the log is truncated and gets other records, which are not committed.
func TestAWatermarkDoesNotCoverRecordsFromAfterATruncation(t *testing.T) {
	readers := map[string]func(*node) (commitlog.Slice, error){
		"fetch": func(n *node) (commitlog.Slice, error) {
			r := n.fetch(fetchOf("t", 1)).Responses[0]
			return r.Slice, r.Err
		},
		"share fetch": func(n *node) (commitlog.Slice, error) {
			led, err := n.m.CurrentLeaderLog(idT, 0)
			check(t, "leader", err, nil)
			s, _, err := led.Fetch(1, 1<<20, true, true, nil)
			return s, err
		},
	}
	for name, read := range readers {
		disk := vfs.NewFail(vfs.NewMem())
		n := newNode(t, disk, nil).load()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "append", n.append("t", 0, -1, "both", "committed").Err, nil)
		n.writeHeld()
		p, err := n.m.find("t", idT, 0)
		check(t, "find", err, nil)
		disk.Add(&vfs.Rule{Ops: vfs.OpRead, Path: "*.log", Times: 1, Hook: func(vfs.Op, string) {
			check(t, "truncate", p.log.TruncateTo(0), nil)
			_, err := p.log.Append(batchOf("not", "committed"), commitlog.AppendOptions{ProduceVersion: 12}, time.Now())
			check(t, "append", err, nil)
		}})
		if s, err := read(n); s.Range != nil || kafka.CodeOf(err) != kafka.NotLeaderOrFollower {
			t.Errorf("%s: %v, %v", name, s, err)
		}
		n.close()
	}
}

func TestAWideFetchKeepsToTheLimitOfDescriptors(t *testing.T) {
	const limit, partitions = 8, 40
	disk := vfs.NewFail(vfs.NewMem())
	n := newNode(t, disk, func(o *Options) { o.Handles = limit }).load()
	defer n.close()
	n.apply(topicRecords("t", idT, partitions)...)
	for p := range int32(partitions) {
		check(t, "append", n.append("t", p, -1, string('A'+p)).Err, nil)
	}
	closes := &vfs.Rule{Ops: vfs.OpClose, Path: "*.log"}
	disk.Add(closes)
	unsent := n.fetch(fetchOf("t", make([]int64, partitions)...))
	if closed := disk.Hits(closes); closed < partitions-limit {
		t.Errorf("only %d of %d segments were closed", closed, partitions)
	}
	for p := range int32(partitions) {
		check(t, "records", values(t, &unsent.Responses[p]), []string{string('A' + p)})
	}
}
