package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/kafkatest"
)

// site is a real cluster and its backup.
type site struct {
	*kafkatest.Cluster
	t       testing.TB
	ctx     context.Context
	client  *kgo.Client
	admin   *kadm.Client
	store   *backup.Memory
	options backup.Options
}

// producing returns new options for each client, because kgo writes to the list of codecs.
func producing() []kgo.Opt {
	return []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(16 << 20)}
}

var authorizer = []kafkatest.Option{kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
	kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")}

func newSite(t testing.TB, options ...kafkatest.Option) *site {
	s := &site{Cluster: kafkatest.Start(t, options...), t: t, ctx: t.Context(), store: backup.NewMemory()}
	s.client = s.Client(producing()...)
	s.admin, s.options = kadm.NewClient(s.client), backup.Options{Client: s.KafkaOpts(), Store: s.store, Once: true}
	s.CreateTopic("orders", 3, "max.message.bytes", "20000000")
	return s
}

func (s *site) produce(topic string, partition int32, values ...string) {
	for _, v := range values {
		succeeds(s.t, s.client.ProduceSync(s.ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v)}).FirstErr())
	}
}

func (s *site) commit(group string, offset int64) {
	succeeds(s.t, s.admin.CommitAllOffsets(s.ctx, group, kadm.Offsets{"orders": {0: {Topic: "orders", At: offset, Metadata: "note"}}}))
}

func (s *site) backup() *format.Backup { return must(format.Open(s.ctx, s.store)) }
func (s *site) last() *format.Point {
	return must(s.backup().Choose(s.ctx, time.Time{}, format.Partial)).Point
}

func (s *site) once() *format.Point {
	s.t.Helper()
	succeeds(s.t, backup.Run(s.ctx, s.options))
	return s.last()
}

// values returns the committed values that a point has in a partition of orders.
func (s *site) values(p *format.Point, partition int) (committed []string) {
	i := slices.IndexFunc(p.Topics, func(t format.Topic) bool { return t.Name == "orders" })
	var d record.Decompressor
	open := map[int64][]string{}
	for _, b := range backup.BatchesOf(must(s.backup().Index(s.ctx, p, p.Topics, nil)), p.Topics[i].Partitions[partition].Cut) {
		id := b.ProducerID()
		marker, isMarker, _ := b.Marker(&d)
		for r := range b.Records(&d) {
			if !b.Control() {
				open[id] = append(open[id], string(r.Value))
			}
		}
		if marker.Commit || !b.Transactional() {
			committed, open[id] = append(committed, open[id]...), nil
		} else if isMarker {
			open[id] = nil
		}
	}
	return committed
}

var succeeds, says = backup.Succeeds, backup.Says

func same[T any](t testing.TB, got, want T) { t.Helper(); backup.Same(t, got, want) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestRunContinuesFromItsLastPoint(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.CreateTopic("noise", 1)
	s.produce("orders", 0, "a", "b")
	s.commit("billing", 1)
	s.options.Exclude = []string{"noi.*"}
	first := s.once()
	s.Restart() // new leader epochs
	s.produce("orders", 0, "c")
	s.options.Metrics = new(backup.Metrics)
	second := s.once()
	same(t, s.values(first, 0), []string{"a", "b"})
	same(t, s.values(second, 0), []string{"a", "b", "c"})
	same(t, second.Groups, []format.Group{{Name: "billing", Offsets: []format.Offset{{Topic: "orders", Offset: 1, Metadata: "note"}}}})
	same(t, second.Warnings, nil)
	same(t, len(second.Topics), 1)
	var page bytes.Buffer
	metrics.Write(&page, s.options.Metrics.Families()...)
	says(t, &page, "millrace_backup_copied_bytes_total 69\n") // only the new batch
	says(t, &page, `millrace_backup_points_total{kind="exact"} 1`)

	s.options.Client = kafkatest.Start(t).KafkaOpts()
	says(t, backup.Run(s.ctx, s.options), "give each cluster its own location")
}

func TestADeletedTopicKeepsAllThatWasCopied(t *testing.T) {
	s := newSite(t)
	s.produce("orders", 0, "a")
	s.commit("billing", 1)
	w := backup.NewStepper(t, s.options)
	must(w.Point(s.ctx))
	s.produce("orders", 0, "after the point")
	w.Fetch(s.ctx)
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	s.CreateTopic("orders", 1)
	succeeds(t, w.Refresh(s.ctx))
	now := s.once() // another process
	same(t, len(now.Deleted), 1)
	same(t, s.values(now, 0), nil)
	old := must(s.backup().Point(s.ctx, now.Deleted[0].Point))
	same(t, s.values(old, 0), []string{"a", "after the point"})
	same(t, old.Groups[0].Offsets[0].Offset, 1)
	same(t, must(s.backup().Settings(s.ctx, old)).Topics["orders"].Value("max.message.bytes"), "20000000")
}

func TestRecordsThatWereDeletedBeforeTheirCopyAreCounted(t *testing.T) {
	s := newSite(t)
	s.produce("orders", 0, "a")
	first := s.once()
	s.produce("orders", 0, "b", "c", "d")
	must(s.admin.DeleteRecords(s.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 3}}}))
	same(t, s.values(s.once(), 0), []string{"d"})
	same(t, s.values(first, 0), []string{"a"})
	status := must(backup.ReadStatus(s.ctx, s.store))
	same(t, status.Missed, 2)
	same(t, must(status.MissedSince(s.ctx, s.store, first.Time.Add(-time.Hour))), 2)
	same(t, must(status.MissedSince(s.ctx, s.store, status.Newest.Time)), 0)

	missed := int64(2)
	for _, c := range copycases.Topics {
		if c.Name != "orders" {
			s.CreateTopic(c.Name, 1)
		}
	}
	s.once()
	for _, c := range copycases.Topics {
		s.produce(c.Name, 0, "a")
		must(s.admin.DeleteRecords(s.ctx, kadm.Offsets{c.Name: {0: {Topic: c.Name, At: -1}}}))
		if c.Role != copyrules.Repartition {
			missed++
			continue
		}
		processed := kadm.Offsets{c.Name: {0: {Topic: c.Name, At: 1, LeaderEpoch: -1}}}
		testrun.Await(t, time.Minute, "the commit", func() bool { return s.admin.CommitAllOffsets(s.ctx, "app", processed) == nil })
	}
	same(t, s.once().Missed, missed)
}

func TestAnUncleanElectionBeginsANewCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, kafkatest.Brokers(2), kafkatest.Controllers(1))
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	created := must(s.admin.CreateTopic(s.ctx, 1, 2,
		map[string]*string{"unclean.leader.election.enable": new("true"), "min.insync.replicas": new("1")}, "orders"))
	brokers := must(s.admin.ListBrokers(s.ctx)).NodeIDs()
	for _, id := range brokers { // a producer keeps the first topic id that it learns
		testrun.Await(t, time.Minute, "the new topic on each broker", func() bool {
			request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}
			response, err := request.RequestWith(s.ctx, s.client.Broker(int(id)))
			return err == nil && response.Topics[0].TopicID == created.ID
		})
	}
	produce := func(values ...string) {
		s.client = s.Client(append(producing(), kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(50*time.Millisecond))...)
		s.produce("orders", 0, values...)
	}
	produce("a")
	s.StopNode(int(brokers[0]))
	produce("lost")
	before := s.once()
	s.StopNode(int(brokers[1]))
	s.StartNode(int(brokers[0]))
	produce("b", "c")
	same(t, s.values(s.once(), 0), []string{"a", "b", "c"})
	same(t, s.values(before, 0), []string{"a", "lost"})
}

func TestBatchesLargerThanAFetchFillSeveralPacks(t *testing.T) {
	s := newSite(t)
	large := strings.Repeat("x", backup.BrokerFetchBytes+1)
	for p := range int32(3) {
		s.produce("orders", p, "before", large, "after")
	}
	p := s.once()
	for i := range 3 {
		same(t, s.values(p, i), []string{"before", large, "after"})
	}
	v := must(backup.Verify(s.ctx, s.store, backup.VerifyOptions{ReadData: 1}))
	if v.Packs < 2 || v.Faults != nil {
		t.Errorf("%+v", v)
	}
}

func TestTheRateIsKeptAndPointsArePartialMeanwhile(t *testing.T) {
	s := newSite(t)
	s.produce("orders", 0, slices.Repeat([]string{strings.Repeat("x", 930)}, 30)...) // batches of 1,000 bytes
	s.options.Rate = 1000
	w := backup.NewStepper(t, s.options)
	first := must(w.Point(s.ctx))
	same(t, first.Kind, format.Partial)
	says(t, first.Reasons, "catching up")
	same(t, first.Lag, 30-int64(len(s.values(s.last(), 0))))
	succeeds(t, w.Finish(s.ctx))
	same(t, w.Slept.Round(5*time.Second), 30*time.Second)
}

func TestExactPointsHaveWholeTransactionsUnderLoad(t *testing.T) {
	s := newSite(t, kafkatest.Brokers(3))
	ctx, stop := context.WithTimeout(s.ctx, 2*time.Minute)
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop()
	for id := range 4 {
		client := s.Client(append(producing(), kgo.TransactionalID(fmt.Sprint("app-", id)))...)
		transact := func(n int) error {
			err := client.BeginTransaction()
			var records []*kgo.Record
			for p := range int32(3) {
				records = append(records, &kgo.Record{Topic: "orders", Partition: p, Value: fmt.Append(nil, id, n)})
			}
			if err = errors.Join(err, client.ProduceSync(ctx, records...).FirstErr()); err != nil {
				return err
			}
			return client.EndTransaction(ctx, n%5 != 4)
		}
		succeeds(t, transact(0))
		producers.Go(func() {
			for n := 1; transact(n) == nil; n++ {
			}
		})
	}
	var exact []int64
	s.options.Once, s.options.Every = false, 20*time.Millisecond
	s.options.OnPoint = func(p backup.Progress) {
		if p.Kind == format.Exact {
			if exact = append(exact, p.Number); len(exact) == 2 {
				stop()
			}
		}
	}
	if succeeds(t, backup.Run(ctx, s.options)); len(exact) < 2 {
		testrun.TimedOut(t, "no exact points: %v", s.last().Reasons)
	}
	for _, number := range exact {
		p := must(s.backup().Point(s.ctx, number))
		sorted := func(partition int) []string { return slices.Sorted(slices.Values(s.values(p, partition))) }
		says(t, sorted(0), "0 0")
		same(t, sorted(1), sorted(0))
		same(t, sorted(2), sorted(0))
	}
	same(t, must(backup.Verify(s.ctx, s.store, backup.VerifyOptions{ReadData: 1})).Faults, nil)
}

const aclTopic, aclTransactionalID = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeTransactionalId

func rule(permission kmsg.ACLPermissionType, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) access.Rule {
	return access.Rule{Resource: access.Resource{Kind: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal: "User:ANONYMOUS", Host: "*", Operation: op, Permission: permission}
}

func TestAPointHasTheSettingsOfTheCluster(t *testing.T) {
	s := newSite(t, append(slices.Clip(authorizer), kafkatest.Property("backup.principals", "User:ANONYMOUS"))...)
	s.produce("orders", 0, "a", "b")
	succeeds(t, access.AddRules(s.ctx, s.client, []access.Rule{rule(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationAll, aclTopic, "orders")}))
	succeeds(t, access.SetPassword(s.ctx, s.admin, "app", "secret", kadm.ScramSha256))
	succeeds(t, access.AlterQuotas(s.ctx, s.client, kadm.ClientQuotaEntity{{Type: "user"}},
		[]kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}, false))
	succeeds(t, configs.Editor{To: s.client, Kind: configs.Broker}.Alter(s.ctx, "", configs.To("log.retention.ms", new("99000000"))))
	succeeds(t, configs.Editor{To: s.client, Kind: configs.Group}.Alter(s.ctx, "idle",
		configs.To("share.auto.offset.reset", new("earliest"))))
	s.commit("billing", 1)
	alter := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}}}}}
	succeeds(t, kafkaerr.Settled(s.ctx, func() error { return kafkaerr.Code(must(alter.RequestWith(s.ctx, s.client)).ErrorCode, nil) }))

	p := s.once()
	got := must(s.backup().Settings(s.ctx, p))
	same(t, p.Warnings, nil)
	says(t, p.Groups, "{workers true [{orders 0 2 ")
	same(t, got.Cluster["log.retention.ms"], "99000000")
	same(t, got.Topics["orders"].Configs, map[string]string{"max.message.bytes": "20000000"})
	same(t, got.Topics["orders"].Value("retention.ms"), "99000000")
	same(t, got.Groups, map[string]map[string]string{"idle": {"share.auto.offset.reset": "earliest"}})
	says(t, got.ACLs, "[{2 orders 3 User:ANONYMOUS * 2 3 false}]")
	says(t, got.Quotas, "[{map[user:<nil>] map[producer_byte_rate:1e+06]}]")
	same(t, len(got.Users[0].StoredKey), 32)
}

func TestAMissingRightIsNamedAndNoPointIsExact(t *testing.T) {
	s := newSite(t, authorizer...)
	s.commit("billing", 0)
	_, _, err := s.Client(kgo.TransactionalID("pay")).ProducerID(s.ctx)
	succeeds(t, err)
	exact := s.once().Number
	for _, c := range []struct {
		op         kmsg.ACLOperation
		kind       kmsg.ACLResourceType
		name, want string
	}{
		{kmsg.ACLOperationRead, aclTopic, "orders", "READ on the topic orders"},
		{kmsg.ACLOperationDescribe, aclTopic, "orders", "DESCRIBE on the topic orders"},
		{kmsg.ACLOperationDescribe, aclTopic, kafka.TransactionStateTopic, "DESCRIBE on the topics __transaction_state"},
		{kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "billing", "DESCRIBE on the group billing"},
		{kmsg.ACLOperationDescribe, aclTransactionalID, "*", "DESCRIBE on the transactional id *"},
		{kmsg.ACLOperationDescribe, aclTransactionalID, "pay", "DESCRIBE on the transactional id pay"},
		{kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, access.ClusterName, "DESCRIBE on the cluster"},
	} {
		rules := []access.Rule{rule(kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationAll, c.kind, c.name),
			rule(kmsg.ACLPermissionTypeDeny, c.op, c.kind, c.name)}
		succeeds(t, access.AddRules(s.ctx, s.client, rules))
		says(t, backup.Run(s.ctx, s.options), c.want)
		same(t, s.last().LastExact, exact)
		must(access.RemoveRules(s.ctx, s.client, rules))
	}
	succeeds(t, access.SetPassword(s.ctx, s.admin, "app", "secret", kadm.ScramSha256))
	p := s.once()
	same(t, p.Deleted, nil)
	says(t, p.Warnings, "SCRAM passwords are not in the backup")
}

func TestALinkedTopicIsFlaggedAndItsCopySurvivesThePromotion(t *testing.T) {
	t.Parallel()
	from, s := newSite(t), newSite(t)
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	from.Restart() // the batches have a greater leader epoch than the linked partition
	from.produce("orders", 0, "a")
	succeeds(t, configs.Editor{To: s.client, Kind: kmsg.ConfigResourceType(kafka.ResourceLink)}.Alter(s.ctx, "in",
		configs.To(kafka.LinkServers, &from.Addrs()[0]), configs.To(kafka.LinkTopics, new("orders"))))
	testrun.Await(t, time.Minute, "the linked record", func() bool { p := s.once(); return len(p.Topics) > 0 && len(s.values(p, 0)) == 1 })
	linked := s.once()
	says(t, linked.Warnings, "a link writes orders")
	succeeds(t, configs.Editor{To: s.client, Kind: configs.Topic}.Alter(s.ctx, "orders", configs.To(kafka.TopicLink, nil)))
	testrun.Await(t, time.Minute, "the promotion", func() bool {
		return s.client.ProduceSync(s.ctx, &kgo.Record{Topic: "orders", Value: []byte("b")}).FirstErr() == nil
	})
	p := s.once()
	same(t, s.values(p, 0), []string{"a", "b"})
	same(t, p.Warnings, nil)
	same(t, p.LastCopy, 3)
}

// A restore, like any link, creates an empty partition and then moves it to the log start offset of its source.
func TestTheFirstStartOfALinkedPartitionIsNoLoss(t *testing.T) {
	t.Parallel()
	from, s := newSite(t), newSite(t)
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	succeeds(t, configs.Editor{To: s.client, Kind: kmsg.ConfigResourceType(kafka.ResourceLink)}.Alter(s.ctx, "in",
		configs.To(kafka.LinkServers, &from.Addrs()[0]), configs.To(kafka.LinkTopics, new("orders"))))
	w := backup.NewStepper(t, s.options)
	missedAt := func(start int64) int64 {
		testrun.Await(t, time.Minute, "the log start offset of the source", func() bool {
			starts, _ := s.admin.ListStartOffsets(s.ctx, "orders")
			got, found := starts.Lookup("orders", 0)
			return found && got.Err == nil && got.Offset == start
		})
		w.Fetch(s.ctx)
		must(w.Point(s.ctx))
		return s.last().Missed
	}
	purge := func(values ...string) {
		from.produce("orders", 0, values...)
		must(from.admin.DeleteRecords(s.ctx, kadm.Offsets{"orders": {0: {At: -1}}}))
	}
	same(t, missedAt(0), 0)
	purge("a", "b")
	same(t, missedAt(2), 0)
	purge("c")
	same(t, missedAt(3), 1)
}

func TestRenewNowReplacesADamagedCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.produce("orders", 0, "a")
	s.store.Damage(s.once().Packs[0].Key)
	s.options.RenewNow = []string{"order"}
	says(t, backup.Run(s.ctx, s.options), "--renew-now matches no topic")
	s.options.RenewNow = []string{"orders"}
	same(t, s.values(s.once(), 0), []string{"a"})
}

func TestTheProbeReachesEachPartition(t *testing.T) {
	s := newSite(t, kafkatest.Property("offsets.topic.num.partitions", "7"))
	for _, id := range backup.ProbeIDs(7) {
		s.commit(id, 0)
	}
	ends := must(s.admin.ListEndOffsets(s.ctx, kafka.ConsumerOffsetsTopic))[kafka.ConsumerOffsetsTopic]
	for p := range int32(7) {
		if ends[p].Offset <= 0 {
			t.Errorf("no id for partition %d", p)
		}
	}
}

func TestInvalidOptionsAreRefusedByName(t *testing.T) {
	for want, o := range map[string]backup.Options{"--keep": {Keep: time.Hour}, "--renew": {Renew: time.Second}, "--rate": {Rate: -1},
		"--exclude": {Exclude: []string{"("}}} {
		says(t, backup.Run(t.Context(), o), want)
	}
}

// BenchmarkBackup copies 256 MiB from a broker in this process into a directory.
func BenchmarkBackup(b *testing.B) {
	s, value := newSite(b), make([]byte, 256<<10)
	must(rand.NewChaCha8([32]byte{}).Read(value))
	for i := range int32(1024) {
		s.produce("orders", i%3, string(value))
	}
	b.SetBytes(256 << 20)
	b.ReportAllocs()
	for b.Loop() {
		s.options.Store = must(store.Open(b.TempDir()))
		succeeds(b, backup.Run(s.ctx, s.options))
	}
}
