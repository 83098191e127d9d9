package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestThePlanNamesEachSettingThatDiffersAndNoOther(t *testing.T) {
	t.Parallel()
	old := start(t, kafkatest.Property("compression.type", "zstd"), kafkatest.Property("log.roll.hours", "1"),
		kafkatest.Property("log.message.timestamp.after.max.ms", "7777"), kafkatest.Property("message.max.bytes", "5000"))
	fresh := start(t, kafkatest.Property("log.cleaner.min.cleanable.ratio", "0.1"))
	old.set(configs.Broker, "", "log.segment.bytes", "2000000")
	old.set(configs.Broker, "", "log.flush.interval.ms", "3600000") // the value and the last word of segment.ms
	old.CreateTopic("orders", 1)
	notes := strings.Join(fresh.restore(old.backUp(t.TempDir()), restore.Request{}).Notes, "\n")
	for _, e := range must(configs.Query{Kind: configs.Topic}.Of(old.ctx, old.client, "orders")) {
		differs := e.Value != nil && *e.Value != fresh.setting(configs.Topic, "orders", e.Name)
		named := strings.Contains(notes, "orders: "+e.Name+" ") || strings.Contains(notes, e.Name+" grows")
		if named != differs {
			t.Errorf("%s: differs %t, named %t in\n%s", e.Name, differs, named, notes)
		}
	}
	says(t, notes, "segment.ms was 3600000", "it was 604800000 in orders")
}

func TestThePlanNamesNoDifferenceThatTheRestoredDefaultsRemove(t *testing.T) {
	t.Parallel()
	old := start(t)
	for _, key := range []string{"log.segment.delete.delay.ms", "log.flush.interval.messages", "log.flush.interval.ms",
		"log.index.size.max.bytes", "log.roll.jitter.ms", "log.roll.ms", "log.index.interval.bytes"} {
		old.set(configs.Broker, "", key, "50000")
	}
	old.set(configs.Broker, "", "log.cleaner.min.cleanable.ratio", "0.30")
	old.set(configs.Broker, "", "compression.type", "zstd")
	old.CreateTopic("orders", 1)
	notes := strings.Join(start(t).restore(old.backUp(t.TempDir()), restore.Request{}).Notes, "\n")
	if strings.Contains(notes, "orders: ") {
		t.Error(notes)
	}
}

func TestACopyIsNotOpenToAUserWhoIsDeniedTheOriginal(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := start(t, append(secured, kafkatest.Property("allow.everyone.if.no.acl.found", "true"))...)
	rule := func(b *kadm.ACLBuilder, topic string) {
		must(s.admin.CreateACLs(s.ctx, b.Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)))
	}
	s.CreateTopic("salaries", 1)
	rule(kadm.NewACLs().Allow("User:bob"), "salaries")
	b, q := s.backUp(t.TempDir()), restore.Request{Topics: []string{"salaries"}, As: "before"}
	s.refuses(b, q, "allow.everyone.if.no.acl.found, which may open them")
	start(t).refuses(b, q, "no authorizer")

	rule(kadm.NewACLs().Allow("User:alice"), "*")
	rule(kadm.NewACLs().Deny("User:alice"), "salaries") // after the point
	s.refuses(b, q, "do not cover before: deny .*alice")
	rule(kadm.NewACLs().Deny("User:alice"), "before")
	rule(kadm.NewACLs().Allow("User:guest"), "before")
	says(t, s.restore(b, q).Notes, "do not cover before now: allow .*bob", "give access to before, .*guest")
	q.As, q.Without = "waived", []restore.Part{restore.ACLs}
	says(t, s.restore(b, q).Notes, "do not cover waived: deny")
}

func TestACopyInAnotherClusterIsNotOpenToAUserWhoIsDeniedTheOriginalThere(t *testing.T) {
	t.Parallel()
	old, fresh := start(t), start(t, secured...)
	old.CreateTopic("salaries", 1)
	deny := kadm.NewACLs().Deny("User:alice").Topics("salaries").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	must(fresh.admin.CreateACLs(fresh.ctx, deny))
	b, q := old.backUp(t.TempDir()), restore.Request{Topics: []string{"salaries"}, As: "before"}
	fresh.refuses(b, q, "do not cover before: deny .*alice")

	allow := kadm.NewACLs().Allow("User:guest").Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	must(fresh.admin.CreateACLs(fresh.ctx, allow))
	q.Without = []restore.Part{restore.ACLs}
	says(t, fresh.restore(b, q).Notes, "give access to before, .*guest")
}

func TestAUserWithoutRightsIsToldWhichOnesARestoreNeeds(t *testing.T) {
	t.Parallel()
	start(t, secured[0]).refuses(start(t).backUp(t.TempDir()), restore.Request{}, "ALTER_CONFIGS on the cluster")
}

func TestTheAdviceForTheTopicOfARegistryKeepsTheSchemas(t *testing.T) {
	t.Parallel()
	old, fresh := start(t), start(t)
	old.CreateTopic("_schemas", 1, "cleanup.policy", "compact")
	fresh.CreateTopic("_schemas", 1)
	b := old.backUp(t.TempDir())
	_, err := fresh.try(fresh.ctx, restore.Options{Backup: b})
	if says(t, err, "Stop these services, delete those topics"); strings.Contains(err.Error(), "--exclude") {
		t.Error(err)
	}
	says(t, fresh.restore(b, restore.Request{Exclude: []string{"_schemas"}}).Notes, "gives those ids to other schemas")
}

func TestPatternsAndAPrefixSetTopicsBesideTheLiveOnes(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("shop.orders", 1)
	s.CreateTopic("shop.table", 2, "cleanup.policy", "compact")
	s.CreateTopic("logs", 1)
	s.write(s.client, "shop.table", "k1 k2")
	s.backUp(dir)
	check(backup.Run(s.ctx, backup.Options{Client: s.KafkaOpts(), Store: must(store.Open(dir)), Once: true, Exclude: []string{"logs"},
		Narrow: true}))
	b := s.open(dir)
	plan := s.restore(b, restore.Request{Topics: []string{`shop\..*`}, Prefix: "old.", At: time.Now().Add(time.Hour)})
	same(t, plan.Topics, []string{"old.shop.orders", "old.shop.table"})
	same(t, plan.Contents[1], restore.Content{Topic: "old.shop.table", Partitions: 2, Offsets: 2, Bytes: plan.Bytes})
	says(t, plan.Notes, "only earlier points have logs", "old.shop.table may get back records that compaction had removed",
		"1h0m before --at")
	s.has("old.shop.table", "0:k1 1:k2")
	s.refuses(b, restore.Request{Topics: []string{"shop.*"}, As: "one"}, "matches 2; --prefix")
	s.refuses(b, restore.Request{Topics: []string{"lo.*"}}, "matches no topic.*--exclude logs")
	s.refuses(b, restore.Request{Topics: []string{"logs"}, Undelete: true}, "only earlier points have logs")
	s.refuses(b, restore.Request{Prefix: "a b"}, "a b")
	s.refuses(b, restore.Request{At: time.Unix(1, 0)}, "the oldest point after that time is of 2")
}
