package live_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/kafka"
)

func TestTheTableOfPlace(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		w, consumer, tp := b.writer(live.WriterConfig{}), b.Client(), kafka.TopicPartition{Topic: "t"}
		b.write(w, 0, 1, 2, 3)
		time.Sleep(time.Second)
		o := kgo.NewOffset()
		resets := []kgo.Offset{o.AtStart(), o.AtEnd(), o.AfterMilli(time.Now().UnixMilli()), kgo.NoResetOffset()}
		b.write(w, 4)
		_, err := b.admin.DeleteRecords(b.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
		b.must(err)
		const missing, outside = -1, -2
		failures := map[int64]error{missing: live.ErrNoOffset, outside: kerr.OffsetOutOfRange}
		at := func(offset int64) kgo.EpochOffset { return kgo.EpochOffset{Epoch: -1, Offset: offset} }
		for known, wants := range map[live.Known][]int64{
			{At: at(3)}:                    {3, 3, 3, 3},
			{At: at(3), Refused: true}:     {3, 3, 3, 3},
			{At: live.NoOffset, New: true}: {2, 2, 2, 2},
			{At: live.NoOffset}:            {2, 5, 4, missing},
			{At: at(1), Reached: true}:     {2, 2, 2, outside},
			{At: at(1)}:                    {2, 5, 4, outside},
			{At: at(9)}:                    {9, 9, 9, 9},
			{At: at(9), Refused: true}:     {2, 5, 4, outside},
		} {
			for n, want := range wants {
				got := live.Place(b.Context(), consumer, resets[n], map[kafka.TopicPartition]live.Known{tp: known})[tp]
				if !errors.Is(got.Err, failures[want]) || want >= 0 && (got.At.Offset != want || (got.Deleted != nil) != (known.At == at(1))) {
					b.Errorf("%+v with %v: got %+v, want %d", known, resets[n], got, want)
				}
			}
		}
	})
}
