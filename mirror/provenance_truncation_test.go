package mirror_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// A region loses its last records with its power, after they were copied, and others are written at their offsets before the mirror comes
// back. It copies those, too.
func TestRecordsInThePlaceOfLostOnesAreCopied(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1, "durability", "cache")
	l, err := mirror.Parse(map[string]string{"clusters": "A,B", "A.bootstrap.servers": a.Addrs()[0], "B.bootstrap.servers": b.Addrs()[0], "provenance.header.enable": "true",
		"A->B.enabled": "true", "topics": "t", "replication.factor": "1", "offset.storage.replication.factor": "1", "A.consumer.fetch.max.wait.ms": "100"})
	if err != nil {
		t.Fatal(err)
	}
	begin := func() (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		r := mirror.Runner{Layout: l, Client: plain, Log: slog.New(slog.NewTextHandler(testLog{t}, nil))}
		go func() { ended <- r.Run(ctx) }()
		return func() { cancel(); <-ended }
	}
	const first = 20
	written := 0
	write := func() {
		produce(t, a, &kgo.Record{Topic: "t", Value: fmt.Append(nil, written)})
		written++
	}
	for written < first {
		write()
	}
	stop := begin()
	read(t, b, "t", first)
	stop()

	left := int64(first)
	for seed := uint64(1); left == first; seed++ {
		a.Crash(seed)
		ends, err := kadm.NewClient(a.Client()).ListEndOffsets(t.Context(), "t")
		end, _ := ends.Lookup("t", 0)
		if left = end.Offset; err != nil || end.Err != nil || seed > 50 {
			t.Fatalf("the log ends at %d, %v, %v", left, err, end.Err)
		}
	}
	t.Logf("%d of %d records are left", left, first)
	for range first + 1 - left {
		write()
	}
	defer begin()()
	for i, r := range read(t, b, "t", written)[0] {
		if string(r.Value) != fmt.Sprint(i) {
			t.Errorf("record %d is %s", i, r.Value)
		}
	}
}
