package restore_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

// BenchmarkCopy compares a restore with a link of the same records, each from the link's creation until all records are there.
// The link has no TLS.
func BenchmarkCopy(b *testing.B) {
	const partitions, size = 100, 128 << 20
	old := start(b)
	old.CreateTopic("load", partitions)
	p := old.producer(kgo.MaxBufferedBytes(4 << 20))
	for i, value := int32(0), make([]byte, 4096); int(i) < size/len(value); i++ {
		p.Produce(old.ctx, &kgo.Record{Topic: "load", Partition: i % partitions, Value: value}, nil)
	}
	check(p.Flush(old.ctx))
	saved := old.backUp(b.TempDir())
	measure := func(name string, copyInto func(*testing.B, *site)) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			for range b.N {
				b.StopTimer()
				copyInto(b, start(b))
			}
		})
	}
	measure("link", func(b *testing.B, s *site) {
		b.StartTimer()
		l := must(links.Create(s.ctx, s.client, "l", map[string]string{kafka.LinkServers: old.Addrs()[0], kafka.LinkTopics: ".*"}, false))
		testrun.Await(b, time.Minute, "the copy", func() bool {
			all := must(l.Status(s.ctx)).Topics
			return len(all) == 1 && all[0].Behind != nil && *all[0].Behind == 0
		})
	})
	measure("restore", func(b *testing.B, s *site) {
		must(s.try(s.ctx, restore.Options{Backup: saved, Progress: func(p restore.Progress) {
			switch p.Step {
			case "creating the link":
				b.StartTimer()
			case "promoting the topics":
				b.StopTimer()
			}
		}}))
	})
}
