package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestReleasedDataOpens: what a released version stored is there whole, after a clean stop and after a kill, also at a second start.
// In testdata/released are topics named after the codec of their records, each with one idempotent producer, a compacted topic,
// settings, and a group. clean was left by a clean stop; killed by kill -9, after a second producer had written. The records are of
// the year 2100, so that nothing is too old.
func TestReleasedDataOpens(t *testing.T) {
	for _, test := range []struct {
		name      string
		records   int
		committed int64
		producers map[int32]bool // by their last sequence
	}{
		{"clean", 20, 7, map[int32]bool{19: true}},
		{"killed", 25, 22, map[int32]bool{19: true, 4: true}},
	} {
		disk := vfs.NewMem()
		unpack(t, disk, "testdata/released/"+test.name+".tar.gz", "/a")
		for range 2 {
			s := started(t, on(t, disk, "log.dirs", "/a", "offsets.topic.num.partitions", "1", "offsets.retention.minutes", "2147483647"))
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			adm := kadm.NewClient(newClient(t, s))
			for _, topic := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
				reader := newClient(t, s, kgo.ConsumeTopics(topic))
				for read := 0; read < test.records; {
					fetches := reader.PollFetches(ctx)
					if err := fetches.Err(); err != nil {
						t.Fatalf("%s: %s ends after %d records: %v", test.name, topic, read, err)
					}
					for _, r := range fetches.Records() {
						if read++; string(r.Value) != fmt.Sprint(topic, " ", read) || r.Offset != int64(read-1) {
							t.Errorf("%s: record %d of %s is %q", test.name, r.Offset, topic, r.Value)
						}
					}
				}
				reader.Close()
				var set kadm.TopicsSet
				set.Add(topic, 0)
				described, err := adm.DescribeProducers(ctx, set)
				if err != nil {
					t.Fatal(err)
				}
				producers := described[topic].Partitions[0].ActiveProducers.Sorted()
				for _, p := range producers {
					if !test.producers[p.LastSequence] {
						t.Errorf("%s: a producer of %s is at %d", test.name, topic, p.LastSequence)
					}
				}
				if len(producers) != len(test.producers) {
					t.Errorf("%s: %s has %d producers, want %d", test.name, topic, len(producers), len(test.producers))
				}
			}
			offsets, err := adm.FetchOffsets(ctx, "shop")
			if at, ok := offsets.Lookup("gzip", 0); err != nil || !ok || at.At != test.committed {
				t.Errorf("%s: the group is at %+v (%v), want %d", test.name, at, err, test.committed)
			}
			configs, err := adm.DescribeTopicConfigs(ctx, "gzip", "compacted")
			if err != nil {
				t.Fatal(err)
			}
			for topic, want := range map[string][2]string{"gzip": {"retention.ms", "-1"}, "compacted": {"cleanup.policy", "compact"}} {
				config, _ := configs.On(topic, nil)
				for _, c := range config.Configs {
					if c.Key == want[0] && c.MaybeValue() != want[1] {
						t.Errorf("%s: %s of %s is %s", test.name, c.Key, topic, c.MaybeValue())
					}
				}
			}
			if err := s.Close(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}
}
