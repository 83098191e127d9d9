package offline

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// writeAbortedTxn creates the log t-3 of registerTopic, with one aborted transaction.
func writeAbortedTxn(t *testing.T, disk vfs.FS) {
	id, idErr := commitlog.ReadPartitionMetadata(disk, "/k/a/t-0")
	l, err := commitlog.Create(commitlog.Options{Dir: "/k/b/t-3", Partition: kafka.TopicPartition{Topic: "t", Partition: 3}, TopicID: id,
		Config: commitlog.DefaultConfig(), StartOffset: -1, Handles: segment.NewHandles(disk, 16)})
	if err := errors.Join(idErr, err); err != nil {
		t.Fatal(err)
	}
	now, o := time.Now(), record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = 7, 0, 0, true
	data := record.NewBuilder(o)
	data.Append(record.Record{Timestamp: now.UnixMilli(), Value: []byte("aborted")})
	for _, batch := range [][]byte{data.Build(nil), record.AppendMarker(nil, 0, 0, record.Marker{ProducerID: 7, Timestamp: now.UnixMilli()})} {
		if _, err := l.Append(batch, commitlog.AppendOptions{Origin: commitlog.Coordinator, ProduceVersion: 12}, now); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.Close(now); err != nil {
		t.Fatal(err)
	}
}

func TestExportCopiesNoWrongTransactionIndex(t *testing.T) {
	const txnIndex, index = "/k/b/t-3/00000000000000000000.txnindex", "/k/b/t-3/00000000000000000000.index"
	const checksums = "/k/b/t-3/" + commitlog.TxnChecksumFile
	const allowed, refused = "<nil>", "/k/b/t-3 has an invalid transaction index"
	for name, c := range map[string]struct {
		flip                  bool
		remove                []string
		afterStop, afterCrash string
	}{
		"nothing":                     {false, nil, allowed, allowed},
		"a flipped producer id":       {true, nil, refused, refused},
		"a lost index":                {false, []string{txnIndex}, refused, refused},
		"an index without checksums":  {false, []string{checksums}, allowed, allowed},
		"an entry that a crash loses": {false, []string{txnIndex, checksums}, refused, allowed},
		"the remedy":                  {true, []string{txnIndex, index}, allowed, allowed},
	} {
		for clean, want := range map[bool]string{true: c.afterStop, false: c.afterCrash} {
			disk := crashedNode(t)
			registerTopic(t, disk)
			writeAbortedTxn(t, disk)
			if c.flip {
				flip(t, disk, txnIndex, 9)
			}
			err := commitlog.RemoveCleanShutdown(disk, "/k/b")
			if clean {
				err = commitlog.WriteCleanShutdown(disk, "/k/b", 1)
			}
			for _, file := range c.remove {
				err = errors.Join(err, disk.Remove(file))
			}
			if err != nil {
				t.Fatal(err)
			}
			_, err = Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x"}, Node: importOptions(disk, false, "/k/a", "/k/b").Node})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, clean shutdown %t: %v, want %q", name, clean, err, want)
			}
		}
	}
}
