package restore_test

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// site is a cluster with a client.
type site struct {
	*kafkatest.Cluster
	t      testing.TB
	ctx    context.Context
	client *kgo.Client
	admin  *kadm.Client
}

func start(t testing.TB, options ...kafkatest.Option) *site {
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		options = append([]kafkatest.Option{kafkatest.Property(topic+".num.partitions", "2")}, options...)
	}
	s := &site{Cluster: kafkatest.Start(t, options...), t: t, ctx: t.Context()}
	s.client = s.producer()
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *site) producer(options ...kgo.Opt) *kgo.Client {
	return s.Client(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// write sends each word as a batch to partition 0.
func (s *site) write(c *kgo.Client, topic, words string) {
	for word := range strings.FieldsSeq(words) {
		check(c.ProduceSync(s.ctx, &kgo.Record{Topic: topic, Key: []byte(word[:1]), Value: []byte(word)}).FirstErr())
	}
}

func (s *site) commit(group, topic string, at int64) {
	offsets := kadm.Offsets{topic: {0: {Topic: topic, At: at, LeaderEpoch: -1, Metadata: "kept"}}}
	check(kafkaerr.Settled(s.ctx, func() error { return s.admin.CommitAllOffsets(s.ctx, group, offsets) }))
}

func (s *site) committed(group, topic string) int64 {
	if o, has := must(s.admin.FetchOffsets(s.ctx, group)).Lookup(topic, 0); has && o.Metadata == "kept" {
		return o.At
	}
	return -1
}

// readCommitted writes a last record to partition 0, and returns the committed ones before it.
func (s *site) readCommitted(topic string) (got []*kgo.Record) {
	s.t.Helper()
	c := s.producer(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	s.write(c, topic, ".")
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	for ended := false; !ended && ctx.Err() == nil; {
		for _, r := range c.PollFetches(ctx).Records() {
			if ended = string(r.Value) == "."; !ended {
				got = append(got, r)
			}
		}
	}
	if ctx.Err() != nil {
		s.t.Errorf("reading %s: %v", topic, ctx.Err())
	}
	return got
}

// has compares the records of readCommitted, as OFFSET:VALUE.
func (s *site) has(topic, want string) {
	s.t.Helper()
	var got []string
	for _, r := range s.readCommitted(topic) {
		got = append(got, fmt.Sprintf("%d:%.8s", r.Offset, r.Value))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("%s has %v, want %s", topic, got, want)
	}
}

func (s *site) setting(kind kmsg.ConfigResourceType, name, key string) string {
	return *cmp.Or(must(configs.Query{Kind: kind}.Of(s.ctx, s.client, name)).Value(key), new(""))
}

func (s *site) set(kind kmsg.ConfigResourceType, name, key, value string) {
	check(configs.Editor{To: s.client, Kind: kind}.Alter(s.ctx, name, configs.To(key, &value)))
}

// backUp adds an exact point to a directory.
func (s *site) backUp(dir string) *format.Backup {
	at := must(store.Open(dir))
	check(backup.Run(s.ctx, backup.Options{Client: s.KafkaOpts(), Store: at, Once: true}))
	return must(format.Open(s.ctx, at))
}

func (s *site) try(ctx context.Context, o restore.Options) (restore.Plan, error) {
	o.Client = s.client
	r, err := restore.Prepare(ctx, o)
	if err != nil {
		return restore.Plan{}, err
	}
	defer r.Close()
	err = r.Run(ctx)
	return r.Plan, err
}

func (s *site) restore(b *format.Backup, q restore.Request) restore.Plan {
	s.t.Helper()
	plan, err := s.try(s.ctx, restore.Options{Backup: b, Request: q, Timeout: time.Minute})
	if err != nil {
		s.t.Fatal(err)
	}
	if slices.Contains(must(links.List(s.ctx, s.client)), plan.Link) {
		s.t.Errorf("the link %s is left", plan.Link)
	}
	return plan
}

func (s *site) refuses(b *format.Backup, q restore.Request, patterns ...string) {
	s.t.Helper()
	_, err := s.try(s.ctx, restore.Options{Backup: b, Request: q, Timeout: time.Minute})
	says(s.t, err, patterns...)
}

func says[T any](t testing.TB, got T, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(fmt.Sprint(got)) {
			t.Errorf("got %v\nwant %s", got, pattern)
		}
	}
}
