package restore_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestLogsThatStartInsideABatchOnATargetWithOtherDefaults(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old := start(t, kafkatest.Property("log.retention.ms", "-1"))
	fresh := start(t, kafkatest.Property("log.retention.ms", "1"), kafkatest.Property("log.retention.bytes", "1"),
		kafkatest.Property("log.cleanup.policy", "compact"), kafkatest.Property("message.max.bytes", "70"))
	for _, topic := range []string{"__committed", "_aborted", "open"} {
		old.CreateTopic(topic, 1)
		p := old.producer(kgo.TransactionalID(topic), kgo.ManualFlushing())
		check(p.BeginTransaction())
		for _, word := range []string{"a", "b", "c"} {
			p.Produce(old.ctx, &kgo.Record{Topic: topic, Value: []byte(word)}, nil)
		}
		check(p.Flush(old.ctx))
		if topic != "open" {
			check(p.EndTransaction(old.ctx, topic == "__committed"))
		}
		must(old.admin.DeleteRecords(old.ctx, kadm.Offsets{topic: {0: {At: 1}}}))
	}
	fresh.restore(old.backUp(t.TempDir()), restore.Request{})
	fresh.has("__committed", "1:b 2:c")
	fresh.has("_aborted", "")
	fresh.has("open", "")
	for key, want := range map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"} {
		says(t, fresh.setting(configs.Topic, "open", key), "^"+want+"$")
	}
}

func TestARestoredTopicIsWrittenAndRestoredAgain(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := start(t)
	s.CreateTopic("orders", 1)
	for _, word := range []string{"open", "kept"} {
		p := s.producer(kgo.TransactionalID("app"))
		check(p.BeginTransaction())
		s.write(p, "orders", word)
		if word == "kept" {
			check(p.EndTransaction(s.ctx, kgo.TryCommit))
		}
		b := s.backUp(t.TempDir())
		s = start(t)
		s.restore(b, restore.Request{})
	}
	s.has("orders", "3:kept")
}

func TestABrokerIsDown(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := start(t, kafkatest.Brokers(3))
	must(s.admin.CreateTopic(s.ctx, 3, 3, map[string]*string{"min.insync.replicas": new("2")}, "orders"))
	s.write(s.client, "orders", "a b")
	b := s.backUp(t.TempDir())
	s.StopNode(3)
	plan := s.restore(b, restore.Request{Topics: []string{"orders"}, As: "again"})
	replicas := must(kadm.NewClient(s.producer()).ListTopics(s.ctx))["again"].Partitions.NumReplicas()
	if replicas != 3 || strings.Contains(strings.Join(plan.Notes, " "), "fewer replicas") {
		t.Errorf("the topic has %d replicas, and the plan says %q", replicas, plan.Notes)
	}
	s.has("again", "0:a 1:b")
}

// killedBefore stops the restore of a whole cluster before a step.
func (s *site) killedBefore(step string, b *format.Backup) {
	ctx, kill := context.WithCancel(s.ctx)
	defer kill()
	_, err := s.try(ctx, restore.Options{Backup: b, Timeout: time.Minute, Progress: func(p restore.Progress) {
		if p.Step == step {
			kill()
		}
	}})
	says(s.t, err, step+": context canceled")
}

func TestARunAfterThePromotionKeepsNewOffsetsAndTopicSettings(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	fresh, dir := start(t, secured...), t.TempDir()
	b := furnished(t).backUp(dir)
	fresh.killedBefore("deleting the link", b)
	must(groups.Commit(fresh.ctx, fresh.admin, &groups.Group{Name: "jobs", Type: groups.Share}, offsets.Map{{Topic: "orders"}: 3}))
	fresh.set(configs.Topic, "orders", "retention.ms", "999999999")
	fresh.restore(b, restore.Request{})
	says(t, fresh.setting(configs.Topic, "orders", "retention.ms"), "^999999999$")
	now, _ := newest(fresh.backUp(t.TempDir()))
	says(t, now.Groups, `jobs true \[{orders 0 3 `)
}

func TestAContinuedRestoreWhoseObjectsHaveExpired(t *testing.T) {
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	old.CreateTopic("orders", 1)
	old.write(old.client, "orders", "a")
	b := old.backUp(dir)
	fresh.killedBefore("configuring the topics", b)
	check(os.Remove(must(filepath.Glob(dir + "/packs/*"))[0]))
	check(os.Rename(dir+"/settings", dir+"/away"))
	fresh.refuses(b, restore.Request{}, "to give the restore up")
	check(os.Rename(dir+"/away", dir+"/settings"))
	fresh.restore(b, restore.Request{})
	fresh.has("orders", "0:a")
}

func TestTheHistoryOfACompactedTopicFitsItsSizeLimit(t *testing.T) {
	t.Parallel()
	old, fresh := start(t, kafkatest.Property("log.initial.task.delay.ms", "3600000")), start(t)
	for topic, policy := range map[string]string{"table": "compact,delete", "events": "delete"} {
		old.CreateTopic(topic, 1, "cleanup.policy", policy, "retention.bytes", "10000")
		old.write(old.client, topic, "rare"+strings.Repeat(" "+strings.Repeat("x", 5000), 4))
	}
	says(t, fresh.restore(old.backUp(t.TempDir()), restore.Request{}).Notes, "retention.bytes grows by the restored size in table;")
	says(t, fresh.setting(configs.Topic, "table", "retention.bytes"), `^30\d{3}$`)
	says(t, fresh.setting(configs.Topic, "events", "retention.bytes"), "^10000$")
}

func TestASourceThatLostAllTopicsNeedsATime(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	for _, topic := range []string{"orders", "scratch", "_schemas"} {
		old.CreateTopic(topic, 1)
	}
	old.write(old.client, "orders", "a")
	old.backUp(dir)
	must(old.admin.DeleteTopic(old.ctx, "scratch"))
	says(t, start(t).restore(old.backUp(dir), restore.Request{}).Notes, "stay in the backup: scratch;")

	must(old.admin.DeleteTopics(old.ctx, "orders", "_schemas"))
	old.CreateTopic("_schemas", 1) // as the registry of a cluster on empty disks does
	b := old.backUp(dir)
	fresh.refuses(b, restore.Request{Topics: []string{"_schemas"}}, "lost all its topics")
	_, err := fresh.try(fresh.ctx, restore.Options{Backup: b})
	times := regexp.MustCompile(`give --at (\S+) \(2 topics\); .* --at (\S+)$`).FindStringSubmatch(fmt.Sprint(err))
	if times == nil {
		t.Fatalf("the restore ended with %v", err)
	}
	fresh.restore(b, restore.Request{At: must(time.Parse(time.RFC3339, times[1]))})
	fresh.has("orders", "0:a")
	says(t, start(t).restore(b, restore.Request{At: must(time.Parse(time.RFC3339, times[2]))}).Topics, `^\[_schemas]$`)
}

func TestARestoreFromABucketThatFailsForAWhile(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "me")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	s, bucket := start(t), s3mock.New(t)
	for _, topic := range []string{"invoices", "orders"} { // the second does not begin its pack
		s.CreateTopic(topic, 1)
		s.write(s.client, topic, topic+" b")
	}
	s.commit("billing", "orders", 1)
	b, reads := s.backUp("s3://events/prod?region=us-east-1&endpoint="+bucket.URL), 0
	bucket.Lock()
	bucket.Fail = func(r *http.Request) (int, string) {
		if strings.Contains(r.URL.Path, format.PacksFolder) {
			if reads++; reads <= 4 { // all tries of one request
				return http.StatusServiceUnavailable, "SlowDown"
			}
		}
		return 0, ""
	}
	bucket.Unlock()
	fresh := start(t)
	fresh.restore(b, restore.Request{Topics: []string{"orders"}})
	fresh.has("orders", "0:orders 1:b")
	says(t, fresh.committed("billing", "orders"), "^1$")
}

func TestTheLeaderIsKilledDuringARestore(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, step := range []string{restore.StepCopy, "promoting the topics", "configuring the topics"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			old, dir := start(t), t.TempDir()
			fresh := start(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"),
				kafkatest.Property("offsets.topic.replication.factor", "3"))
			old.CreateTopic("orders", 1)
			old.CreateTopic("late", 1)
			old.write(old.client, "orders", "a b c")
			old.commit("billing", "orders", 3)
			first, _ := newest(old.backUp(dir))
			old.write(old.client, "late", "d")
			b, killed := old.backUp(dir), new(atomic.Bool)
			if step == restore.StepCopy {
				b.Store = flaky{b.Store, func(pack string) bool { return killed.Load() || format.NumberOf(pack) <= first.Number }}
			}
			_, err := fresh.try(fresh.ctx, restore.Options{Backup: b, Timeout: time.Minute, Progress: func(p restore.Progress) {
				if !killed.Load() && p.Step == step && (p.Done > 0 || step != restore.StepCopy) {
					fresh.KillNode(int(must(fresh.admin.ListTopics(fresh.ctx, "orders"))["orders"].Partitions[0].Leader))
					killed.Store(true)
				}
			}})
			if err != nil || !killed.Load() {
				t.Fatalf("the restore ended with %v; killed: %t", err, killed.Load())
			}
			fresh.has("late", "0:d")
			fresh.has("orders", "0:a 1:b 2:c")
			says(t, fresh.committed("billing", "orders"), "^3$")
		})
	}
}

func TestRecordsStayAsLongUncompactedAsAtThePoint(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const key = "min.compaction.lag.ms"
	old, fresh, dir := start(t, kafkatest.Property("log.cleaner.min.compaction.lag.ms", "1000")), start(t), t.TempDir()
	old.CreateTopic("versions", 1, "cleanup.policy", "compact")
	old.CreateTopic("bounded", 1, "cleanup.policy", "compact", "max.compaction.lag.ms", "5000")
	old.CreateTopic("table", 1, "cleanup.policy", "compact", key, "0")
	old.CreateTopic("events", 1)
	b := old.backUp(dir)
	p, _ := newest(b)
	p.Time = p.Time.Add(-48 * time.Hour)
	rewrite(dir, p)
	b = must(format.Open(old.ctx, b.Store))
	says(t, fresh.restore(b, restore.Request{}).Notes, key+" grows by the age of the point in bounded, versions;")
	fresh.restore(b, restore.Request{Topics: []string{"versions"}, As: "same", OriginalRetention: true})
	for topic, want := range map[string]string{"versions": `17\d{4}000`, "bounded": "5000", "table": "0", "events": "1000", "same": "1000"} {
		says(t, fresh.setting(configs.Topic, topic, key), "^"+want+"$")
	}
}

func TestABackupThatWasCopiedFromABucketWithVersions(t *testing.T) {
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	old.CreateTopic("orders", 1)
	old.write(old.client, "orders", "a")
	b := old.backUp(dir)
	p, _ := newest(b)
	p.Packs[0].Version, p.Settings.Version = "of-the-bucket", "of-the-bucket"
	rewrite(dir, p)
	fresh.restore(must(format.Open(old.ctx, b.Store)), restore.Request{})
	fresh.has("orders", "0:a")
}

// batchAt returns the batch of partition 0 at an offset.
func (s *site) batchAt(topic string, offset int64) record.Batch {
	request, asked := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	asked.FetchOffset, asked.PartitionMaxBytes = offset, 1<<20
	id := must(s.admin.ListTopics(s.ctx, topic))[topic].ID
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
	all := must(request.RequestWith(s.ctx, s.client)).Topics[0].Partitions[0].RecordBatches
	h, _, err := record.SplitChecked(all)
	check(err)
	return all[:h.Length]
}

func TestATombstoneThatTheSourceHadCleanedGetsALaterHorizon(t *testing.T) {
	t.Parallel()
	old := start(t, kafkatest.Property("log.cleaner.backoff.ms", "10"), kafkatest.Property("log.initial.task.delay.ms", "0"))
	old.CreateTopic("table", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	tombstone := &kgo.Record{Topic: "table", Key: []byte("a")}
	check(old.client.ProduceSync(old.ctx, tombstone).FirstErr())
	testrun.Await(t, time.Minute, "the first compaction", func() bool {
		old.write(old.client, "table", "b")
		return old.batchAt("table", 0).HasDeleteHorizon()
	})
	fresh := start(t)
	fresh.restore(old.backUp(t.TempDir()), restore.Request{})
	restored := fresh.batchAt("table", 0)
	if horizon := time.UnixMilli(restored.BaseTimestamp()); !restored.HasDeleteHorizon() || time.Until(horizon) < 29*24*time.Hour {
		t.Errorf("the tombstone stays until %v", horizon)
	}
	for r, err := range restored.Records(nil) {
		if err != nil || string(r.Key) != "a" || r.Value != nil || r.Timestamp != tombstone.Timestamp.UnixMilli() {
			t.Errorf("the tombstone is %+v: %v", r, err)
		}
	}
}

func TestThePlanRaisesNoLimitThatDoesNotApply(t *testing.T) {
	t.Parallel()
	const limit = "9223372036854775807"
	old, fresh := start(t, kafkatest.Property("log.cleanup.policy", "")), start(t)
	old.CreateTopic("kept", 1, "cleanup.policy", "", "retention.ms", "1000")
	old.CreateTopic("heir", 1, "retention.ms", "1000")
	old.CreateTopic("endless", 1, "cleanup.policy", "compact,delete", "retention.ms", limit, "retention.bytes", limit, "min.compaction.lag.ms", limit)
	old.write(old.client, "endless", "a")
	says(t, fresh.restore(old.backUp(t.TempDir()), restore.Request{}).Notes, `^\[endless may get back records [^;]*; run [^;]* is behind\]$`)
	for topic, want := range map[string]string{"kept": "^ 1000$", "heir": "^ 1000$", "endless": "^compact,delete " + limit + "$"} {
		says(t, fresh.setting(configs.Topic, topic, "cleanup.policy")+" "+fresh.setting(configs.Topic, topic, "retention.ms"), want)
	}
}

func TestARestoreLowersMinInSyncOnlyForTopicsWithFewerReplicas(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old := start(t)
	old.CreateTopic("orders", 1)
	old.write(old.client, "orders", "a")
	b := old.backUp(t.TempDir())
	for factor, note := range map[string]string{"2": "keeps min.insync.replicas=2", "1": `min.insync.replicas=1 \(now 2\)`} {
		s := start(t, kafkatest.Brokers(2), kafkatest.Property("default.replication.factor", factor),
			kafkatest.Property("min.insync.replicas", "2"))
		says(t, s.restore(b, restore.Request{}).Notes, note)
		same(t, s.setting(configs.Topic, "orders", "min.insync.replicas"), factor)
	}
}
