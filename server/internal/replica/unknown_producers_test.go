package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestASoleReplicaWithACorruptBatchRefusesOnlyTheProducersThatMayHaveWrittenIt(t *testing.T) {
	const idle, active, absent, started = 1, 2, 3, 1000 // producer ids
	mem := vfs.NewMem()
	n := newNode(t, mem, nil).load()
	send := func(producer int64, sequence int32, transactional bool) string {
		o := record.NewBuilderOptions()
		o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = producer, 0, sequence, transactional
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
		switch e := <-n.appendAsync("t", 0, -1, b.Build(nil)); {
		case errors.Is(e.Err, commitlog.ErrProducersUnknown):
			return "unknown"
		case e.Err != nil:
			return e.Err.Error()
		default:
			return fmt.Sprint(e.BaseOffset)
		}
	}
	metadata := append(topicRecords("t", idT, 1), &wire.ProducerIdsRecord{NextProducerID: started})
	n.apply(metadata...)
	check(t, "offsets", []string{send(idle, 0, false), send(active, 0, false), send(active, 1, false), send(active, 2, false)}, []string{"0", "1", "2", "3"})
	n.writeHeld()
	disk := killed(mem)
	n.close()
	const file = "d1/t-0/00000000000000000000.log"
	data, err := vfs.ReadFile(disk, file)
	data[3*len(data)/4-2] ^= 1 // the value at offset 2
	err = errors.Join(err, vfs.WriteFile(disk, file, data), vfs.WriteFile(disk, "d1/"+floorFile, floorOf(4)))
	check(t, "setup", errors.Join(err, disk.RemoveAll("d1/millrace-journal.0"), disk.RemoveAll("d1/millrace-journal.1")), nil)

	n = newNode(t, disk, nil).load()
	defer n.close()
	n.apply(metadata...)
	n.apply(&wire.ProducerIdsRecord{NextProducerID: 2 * started})
	check(t, "a producer that was last seen before the batch", send(idle, 1, false), "unknown")
	check(t, "an old id without a readable batch", send(absent, 0, false), "unknown")
	check(t, "a retry of the corrupt batch", send(active, 1, false), "unknown")
	check(t, "a transaction of an old id", send(active, 3, true), "unknown")
	check(t, "a retry of a later batch", send(active, 2, false), "3")
	check(t, "the next batch", send(active, 3, false), "4")
	check(t, "a new producer", send(started, 0, false), "5")
	check(t, "its retry", send(started, 0, false), "5")
	check(t, "a new transaction", send(started+1, 0, true), "6")
	check(t, "its next batch", send(started+1, 1, true), "7")
}
