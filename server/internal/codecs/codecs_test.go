package codecs

import (
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestOnlyUncompressedBatchesPassTheLimit(t *testing.T) {
	defer func(usual chan struct{}) { slots = usual }(slots)
	synctest.Test(t, func(t *testing.T) {
		slots = make(chan struct{}, 2) // Wait sees only the channels of its bubble
		first, second := acquireBoth(), AcquireAny()
		defer second.Release()
		granted := make(chan Lease, 1)
		go func() { granted <- Acquire(record.CodecZstd) }()
		Acquire(record.CodecNone).Release()
		synctest.Wait()
		if len(granted) > 0 {
			t.Error("a third codec is in use")
		}
		first.Release()
		(<-granted).Release()
	})
}
