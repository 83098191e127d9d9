package offline

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// writeAbortedTxn creates the log t-3 of registerTopic, in which a producer commits the offset 0 and aborts the offset 2.
func writeAbortedTxn(t *testing.T, disk vfs.FS) {
	id, idErr := commitlog.ReadPartitionMetadata(disk, "/k/a/t-0")
	l, err := commitlog.Create(commitlog.Options{Dir: "/k/b/t-3", Partition: kafka.TopicPartition{Topic: "t", Partition: 3}, TopicID: id,
		Config: commitlog.DefaultConfig(), StartOffset: -1, Handles: segment.NewHandles(disk, 16)})
	if err := errors.Join(idErr, err); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for sequence, commit := range []bool{true, false} {
		o := record.NewBuilderOptions()
		o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = 7, 0, int32(sequence), true
		data := record.NewBuilder(o)
		data.Append(record.Record{Timestamp: now.UnixMilli(), Value: []byte("v")})
		marker := record.AppendMarker(nil, 0, 0, record.Marker{ProducerID: 7, Commit: commit, Timestamp: now.UnixMilli()})
		for _, batch := range [][]byte{data.Build(nil), marker} {
			if _, err := l.Append(batch, commitlog.AppendOptions{Origin: commitlog.Coordinator, ProduceVersion: 12}, now); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := l.Close(now); err != nil {
		t.Fatal(err)
	}
}

func TestExportCopiesNoWrongTransactionIndex(t *testing.T) {
	const first, checksums = "/k/b/t-3/00000000000000000000", "/k/b/t-3/" + commitlog.TxnChecksumFile
	const txnIndex, producerIDAt, firstOffsetAt, lastStableAt = first + ".txnindex", 9, 17, 33
	const allowed, refused = "<nil>", "/k/b/t-3 has an invalid transaction index"
	var disk *vfs.Mem
	remove := func(name string) {
		if err := disk.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	lowerInCompactedLog := func(at int) {
		write(t, disk, "/k/b/cleaner-offset-checkpoint", "0\n1\nt 3 4\n")
		data, _ := vfs.ReadFile(disk, txnIndex)
		data[at] -= 2
		write(t, disk, txnIndex, string(data))
	}
	for name, c := range map[string]struct {
		harm func()
		want string
	}{
		"nothing":                         {func() {}, allowed},
		"a flipped producer id":           {func() { flip(t, disk, txnIndex, producerIDAt) }, refused},
		"a lost index":                    {func() { remove(txnIndex) }, refused},
		"an abort that covers a commit":   {func() { lowerInCompactedLog(firstOffsetAt) }, refused},
		"a sound index, another checksum": {func() { lowerInCompactedLog(lastStableAt) }, allowed},
		"an entry that a crash has lost":  {func() { remove(txnIndex); remove(checksums) }, allowed},
		"the remedy":                      {func() { remove(txnIndex); remove(first + ".index") }, allowed},
		"a corrupt batch that is deleted": {func() {
			flip(t, disk, txnIndex, producerIDAt)
			flip(t, disk, first+".log", record.HeaderLen+2)
			write(t, disk, "/k/b/log-start-offset-checkpoint", "0\n1\nt 3 2\n")
		}, allowed},
	} {
		disk = crashedNode(t)
		registerTopic(t, disk)
		writeAbortedTxn(t, disk)
		if err := commitlog.WriteCleanShutdown(disk, "/k/b", 1); err != nil {
			t.Fatal(err)
		}
		c.harm()
		_, err := Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x"}, Node: importOptions(disk, false, "/k/a", "/k/b").Node})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
