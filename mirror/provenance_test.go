package mirror_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// Three regions write to the same topic. The mirror is stopped, and a region loses its power, while records are on their way.
func TestEachRegionHasEachRecordOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	names := []string{"A", "B", "C"}
	props := map[string]string{"clusters": "A,B,C", "provenance.header.enable": "true", "replication.factor": "1", "offset.storage.replication.factor": "1", "refresh.topics.interval.seconds": "1"}
	var regions []*kafkatest.Cluster
	for i, name := range names {
		c := kafkatest.Start(t)
		c.CreateTopic("orders", 2)
		regions = append(regions, c)
		props[name+".bootstrap.servers"] = c.Addrs()[0]
		props[name+".consumer.fetch.max.wait.ms"] = "100"
		for j, other := range names {
			if i != j {
				props[name+"->"+other+".enabled"] = "true"
			}
		}
	}
	l, err := mirror.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	r := mirror.Runner{Layout: l, Client: plain, Log: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	begin := func() (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- r.Run(ctx) }()
		return func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
	total := 0
	write := func(n int) {
		for i, c := range regions {
			records := make([]*kgo.Record, n)
			for j := range records {
				records[j] = &kgo.Record{Topic: "orders", Partition: int32(j % 2), Value: fmt.Append(nil, names[i], " ", total+j)}
			}
			produce(t, c, records...)
		}
		total += n
	}
	write(500)
	stop := begin()
	read(t, regions[0], "orders", 700) // some copies are there
	write(300)
	stop()
	write(100)
	flows, err := r.Status(t.Context())
	if err != nil || len(flows) != 6 {
		t.Fatal(flows, err)
	}
	for _, f := range flows {
		if f.Err != nil || f.Records < 100 || f.Topics != 1 {
			t.Errorf("%+v", f)
		}
	}
	stop = begin()
	defer func() { stop() }()
	regions[1].Crash(1)
	write(100)
	for i, c := range regions {
		seen := map[string]int{}
		last := map[string]string{}
		for p, records := range read(t, c, "orders", 3*total) {
			for _, r := range records {
				seen[string(r.Value)]++
				from, number, _ := strings.Cut(string(r.Value), " ")
				key := fmt.Sprint(from, p)
				if before := last[key]; len(before) > len(number) || len(before) == len(number) && before >= number {
					t.Fatalf("%s: %s of %s comes after %s", names[i], number, from, before)
				}
				last[key] = number
			}
		}
		if len(seen) != 3*total {
			t.Errorf("%s has %d different records of %d", names[i], len(seen), 3*total)
		}
	}
	// Nothing more comes: no record goes round.
	write(1)
	for i, c := range regions {
		if n := len(read(t, c, "orders", 3*total)); n != 2 {
			t.Errorf("%s has %d partitions", names[i], n)
		}
		client := c.Client(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		count := 0
		for count < 3*total {
			count += client.PollFetches(t.Context()).NumRecords()
		}
		if count != 3*total {
			t.Errorf("%s has %d records, want %d", names[i], count, 3*total)
		}
	}
}

// A mirror that was away for longer than the source keeps records does not pass over the hole by itself.
func TestDeletedRecordsStopTheFlow(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	props := map[string]string{"clusters": "A,B", "A.bootstrap.servers": a.Addrs()[0], "B.bootstrap.servers": b.Addrs()[0], "provenance.header.enable": "true",
		"A->B.enabled": "true", "topics": "t", "replication.factor": "1", "offset.storage.replication.factor": "1", "A.consumer.fetch.max.wait.ms": "100"}
	var log lines
	begin := func() (stop func()) {
		l, err := mirror.Parse(props)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		r := mirror.Runner{Layout: l, Client: plain, Log: slog.New(slog.NewTextHandler(&log, nil))}
		go func() { ended <- r.Run(ctx) }()
		return func() { cancel(); <-ended }
	}
	write := func(value string) { produce(t, a, &kgo.Record{Topic: "t", Value: []byte(value)}) }
	write("1")
	stop := begin()
	read(t, b, "t", 1)
	stop()
	write("2")
	write("3")
	keep := kadm.Offsets{}
	keep.Add(kadm.Offset{Topic: "t", At: 2})
	if _, err := kadm.NewClient(a.Client()).DeleteRecords(t.Context(), keep); err != nil {
		t.Fatal(err)
	}
	stop = begin()
	await(t, "the error", func() bool { return log.has("were deleted before they were copied") })
	stop()
	props["provenance.accept.gaps"] = "true"
	defer begin()()
	if got := read(t, b, "t", 2)[0]; string(got[0].Value) != "1" || string(got[1].Value) != "3" {
		t.Errorf("%s %s", got[0].Value, got[1].Value)
	}
}

// lines is a log that a test reads.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}
