package restore_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/erasure"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// people starts a cluster with a compacted topic that the cleaner leaves alone. The first letter of a value is its key.
func people(t *testing.T) (*site, string) {
	t.Parallel()
	s := start(t)
	s.CreateTopic("people", 1, "cleanup.policy", "compact", "min.compaction.lag.ms", "3600000")
	return s, t.TempDir()
}

// erase writes the tombstones of `topic erase`.
func (s *site) erase(topic, key string) {
	found := must(erasure.Query{Keys: [][]byte{[]byte(key)}}.Search(s.ctx, &scan.Tail{Client: s.client, Topic: topic, Isolation: scan.Uncommitted}))
	w := must(live.NewWriter(live.WriterConfig{Options: s.client.Opts()}))
	defer w.Close()
	check(found.WriteTombstones(s.ctx, w, topic))
}

// served is a point that is served as `backup serve` does.
type served struct {
	*restore.Reading
	s       *site
	address string
}

func (s *site) serve(b *format.Backup, point int64, q restore.Request) served {
	g := must(restore.Read(s.ctx, b, must(b.Point(s.ctx, point)), q, nil))
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	s.t.Cleanup(must(serve.Start(g.View, l, l.Addr().String(), func(err error) { s.t.Error(err) })).Close)
	return served{g, s, l.Addr().String()}
}

// records returns those of a topic as OFFSET:VALUE.
func (v served) records(topic string) string {
	client := must(kgo.NewClient(kgo.SeedBrokers(v.address)))
	defer client.Close()
	tail := &scan.Tail{Client: client, Topic: topic}
	var got []string
	check(tail.Read(v.s.ctx, must(tail.Ranges(v.s.ctx)), func(part scan.Part) error {
		for _, r := range part.Records {
			got = append(got, fmt.Sprintf("%d:%s", r.Offset, r.Value))
		}
		return nil
	}))
	return strings.Join(got, " ")
}

func (v served) has(topic, want string) {
	v.s.t.Helper()
	if got := v.records(topic); got != want {
		v.s.t.Errorf("point %d serves %q of %s, want %q", v.Point.Number, got, topic, want)
	}
}

func lastOf(b *format.Backup) int64 { return b.Points[len(b.Points)-1].Number }

func TestAnErasureSurvivesARestore(t *testing.T) {
	s, dir := people(t)
	s.write(s.client, "people", "ada1 bob1")
	batch := s.Client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ManualFlushing())
	for _, value := range []string{"cy", "ada2", "bob2"} {
		batch.Produce(s.ctx, &kgo.Record{Topic: "people", Key: []byte(value[:1]), Value: []byte(value),
			Headers: []kgo.RecordHeader{{Key: "compressible", Value: make([]byte, 500)}}}, nil)
	}
	check(batch.Flush(s.ctx))
	check(s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "people", Key: []byte("a"), Headers: []kgo.RecordHeader{{Key: "was"}}}).FirstErr())
	before := lastOf(s.backUp(dir))
	s.erase("people", "a")
	s.write(s.client, "people", "ada3")
	b := s.backUp(dir)

	s.serve(b, before, restore.Request{}).has("people", "1:bob1 2:cy 4:bob2")
	s.serve(b, before, restore.Request{WithErased: true}).has("people", "0:ada1 1:bob1 2:cy 3:ada2 4:bob2 5:")

	plan := s.restore(b, restore.Request{Topics: []string{"people"}, As: "newest"})
	says(t, fmt.Sprint(plan.Erased, plan.Notes), `^1 .*the values of 1 erased key of people are left out`)
	s.has("newest", "1:bob1 2:cy 4:bob2 6: 7:ada3")
	plan = s.restore(b, restore.Request{Topics: []string{"people"}, As: "mistake", WithErased: true})
	says(t, fmt.Sprint(plan.Erased, plan.Notes), `^0 .*--with-erased returns the values of 1 erased key`)
	s.has("mistake", "0:ada1 1:bob1 2:cy 3:ada2 4:bob2 5: 6: 7:ada3")
}

// The source of a topic of CDC has deleted the key before its user erases it.
func TestAKeyThatWasDeletedBeforeIsErasedInTheBackupToo(t *testing.T) {
	s, dir := people(t)
	s.write(s.client, "people", "ada")
	check(s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "people", Key: []byte("a")}).FirstErr())
	b := s.backUp(dir)
	running := s.serve(b, lastOf(b), restore.Request{})
	running.has("people", "0:ada 1:")
	ctx, cancel := context.WithCancel(s.ctx)
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	following.Go(func() { running.FollowErasures(ctx, 10*time.Millisecond, func(err error) { t.Error(err) }) })

	s.erase("people", "a")
	s.erase("people", "a")
	s.set(configs.Topic, "people", "cleanup.policy", "delete")
	b = s.backUp(dir)
	s.serve(b, lastOf(b), restore.Request{}).has("people", "1: 2:")
	testrun.Await(t, time.Minute, "the erasure in a point that is being served", func() bool { return running.records("people") == "1:" })
}

func TestErasuresFollowTheFormerIDsOfARestoredTopic(t *testing.T) {
	s, dir := people(t)
	s.write(s.client, "people", "ada1")
	early, _ := newest(s.backUp(dir))
	s.write(s.client, "people", "bob1 cy dan ada2")
	s.restore(s.backUp(dir), restore.Request{Topics: []string{"people"}, As: "copy"})
	former := lastOf(s.backUp(dir))
	must(s.admin.DeleteTopic(s.ctx, "people"))
	s.restore(s.backUp(dir), restore.Request{Topics: []string{"people"}, At: early.Time})
	s.client = s.producer() // the earlier one knows the former id
	s.erase("people", "a")
	s.write(s.client, "people", "ada3")
	b := s.backUp(dir)
	old := s.serve(b, former, restore.Request{})
	old.has("people", "1:bob1 2:cy 3:dan")
	old.has("copy", "0:ada1 1:bob1 2:cy 3:dan 4:ada2")

	// The next topic inherits the tombstone, and a renewal reads it again. Neither is a new erasure.
	returned := lastOf(b)
	must(s.admin.DeleteTopic(s.ctx, "copy"))
	check(backup.Run(s.ctx, backup.Options{Client: s.KafkaOpts(), Store: must(store.Open(dir)), Once: true, RenewNow: []string{"people"}}))
	must(s.admin.DeleteTopic(s.ctx, "people"))
	s.restore(s.backUp(dir), restore.Request{Topics: []string{"people"}, Undelete: true})
	b = s.backUp(dir)
	s.serve(b, returned, restore.Request{}).has("people", "2: 3:ada3")
	s.serve(b, former, restore.Request{}).has("copy", "0:ada1 1:bob1 2:cy 3:dan 4:ada2")
}

func TestALostErasureIsWrittenAgainOrStopsTheRestore(t *testing.T) {
	s, dir := people(t)
	s.write(s.client, "people", "ada bob")
	s.erase("people", "a")
	b := s.backUp(dir)
	objects := func() []string { return must(filepath.Glob(filepath.Join(dir, format.ErasuresFolder, "*"))) }
	verified := func() *backup.Verified { return must(backup.Verify(s.ctx, b.Store, backup.VerifyOptions{})) }
	check(os.Remove(objects()[0]))
	s.serve(b, lastOf(b), restore.Request{}).has("people", "1:bob 2:")
	says(t, verified().Faults, `erasures/.*-a: the object does not exist`)
	s.backUp(dir)
	b = s.backUp(dir)
	says(t, len(objects()), "^3$")

	for _, name := range objects() {
		check(os.Chmod(name, 0o600))
		check(os.WriteFile(name, []byte("damaged"), 0o600))
	}
	s.refuses(b, restore.Request{Prefix: "p", SkipDamaged: true}, "erased values could return", "--with-erased")
	says(t, verified().Advice(), "each restore needs --with-erased")
	s.serve(b, lastOf(b), restore.Request{WithErased: true}).has("people", "0:ada 1:bob 2:")
}
