package codecs

import (
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
)

func TestHeldRecordsAreCountedOrRefused(t *testing.T) {
	for name, c := range map[string]struct {
		record record.Record
		want   kafka.ErrorCode
	}{
		"large":            {record.Record{Value: make([]byte, 5<<20)}, kafka.None},
		"too large":        {record.Record{Value: make([]byte, alwaysHeld)}, kafka.MessageTooLarge},
		"too many headers": {record.Record{Headers: make([]record.RecordHeader, 800_000)}, kafka.MessageTooLarge},
	} {
		o := record.NewBuilderOptions()
		o.Codec = record.CodecLz4
		b := record.NewBuilder(o)
		b.Append(c.record)
		batch, memory := record.Batch(b.Build(nil)), budget.New(64<<20)
		err := Within(memory, 0, func(lease Lease) error {
			for r, err := range batch.Records(lease.Decompressor) {
				if err != nil {
					return err
				}
				if memory.InUse() < int64(len(r.Value)) {
					t.Errorf("%s: only %d bytes are counted", name, memory.InUse())
				}
			}
			return nil
		})
		if kafka.CodeOf(err) != c.want || memory.InUse() != 0 {
			t.Errorf("%s: %v, and %d bytes stay in use", name, err, memory.InUse())
		}
		for _, err := range batch.Timestamps(&record.Decompressor{MaxHeldBytes: 64 << 10}) {
			if err != nil {
				t.Errorf("%s: a search by time holds the record: %v", name, err)
			}
		}
	}
}

func TestLargeWorkTakesTurnsEvenIfRequestsFillTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(64 << 20)
		memory.Charge(memory.Limit())
		finish := make(chan error)
		for range 3 {
			go Within(memory, 8<<20, func(Lease) error { return <-finish })
		}
		for range 3 {
			synctest.Wait()
			if held := memory.InUse() - memory.Limit(); held != copies*8<<20 {
				t.Errorf("%d bytes are held", held)
			}
			finish <- nil
		}
	})
}

func TestWorkBeyondTheLargestReservationRunsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(256 << 20)
		finish, results := make(chan error), make(chan error)
		work := func(lease Lease) error {
			if lease.Decompressor.MaxHeldBytes < 500<<20 {
				return record.ErrHeld
			}
			return <-finish
		}
		for _, expected := range []int{0, 500 << 20} {
			go func() { results <- WithinOrAlone(memory, expected, work) }()
		}
		for range 2 {
			synctest.Wait()
			if held := memory.InUse(); held != copies*64<<20 {
				t.Errorf("%d bytes are counted", held)
			}
			finish <- nil
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
	})
}
