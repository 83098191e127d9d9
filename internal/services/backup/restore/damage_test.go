package restore_test

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
)

func same[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func (s *site) open(dir string) *format.Backup {
	return must(format.Open(s.ctx, must(store.Open(dir))))
}

func flip(file string) {
	data := must(os.ReadFile(file))
	data[len(data)-1] ^= 1
	check(os.WriteFile(file, data, 0o600))
}

// testdata/161ef72c was written by that release, in two runs. Its files never change.
func TestABackupOfAnEarlierReleaseRestoresWholeAlsoWithoutItsIdentity(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	check(os.CopyFS(dir, os.DirFS("testdata/161ef72c")))
	same(t, must(backup.Verify(s.ctx, must(store.Open(dir)), backup.VerifyOptions{ReadData: 1})).Faults, nil)
	s.restore(s.open(dir), restore.Request{})
	s.has("orders", "0:a 1:b 2:c")
	s.has("table", "0:one 1:two")
	same(t, s.setting(configs.Topic, "table", "segment.bytes"), "2000000")
	same(t, must(s.admin.FetchOffsets(s.ctx, "billing"))["orders"][0].At, 1)

	check(os.Remove(filepath.Join(dir, format.IdentityKey)))
	says(t, s.restore(s.open(dir), restore.Request{Topics: []string{"invoices"}, Undelete: true}).Notes, "backup.json")
	s.has("invoices", "0:i")
	says(t, backup.Run(s.ctx, backup.Options{Client: s.KafkaOpts(), Store: must(store.Open(dir)), Once: true}), "no topic of the backup")
}

// inPacks returns a backup with a pack for each word of orders, and then one for the topic other.
func inPacks(t *testing.T, words ...string) (dir string, packs []string) {
	old, dir := start(t), t.TempDir()
	old.CreateTopic("orders", 1)
	old.CreateTopic("other", 1)
	for _, word := range words {
		old.write(old.client, "orders", word)
		old.backUp(dir)
	}
	old.write(old.client, "other", "x")
	old.backUp(dir)
	return dir, must(filepath.Glob(dir + "/packs/*"))
}

func TestAStoppedRestoreContinuesPastDamageAtTheStartInTheMiddleAndAtTheEnd(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, packs := inPacks(t, "a", "b", "c d", "e", "f")
	s := start(t)
	for _, i := range []int{0, 2, 4} {
		flip(packs[i])
	}
	s.refuses(s.open(dir), restore.Request{}, "read-only", "--skip-damaged")
	plan := s.restore(s.open(dir), restore.Request{SkipDamaged: true})
	same(t, plan.Continues, true)
	same(t, plan.Missing, []restore.Missing{{Topic: "orders"}, {Topic: "orders", First: 2, Last: 3}, {Topic: "orders", First: 5, Last: 5}})
	says(t, plan.Notes, "4 offsets will be missing")
	s.has("orders", "1:b 4:e")
	s.has("other", "0:x")
}

// withALostAbort returns a backup in which the pack with the abort marker at offset 5 is damaged, and its producer commits later.
// A second flip mends those packs.
func withALostAbort(t *testing.T, settings ...string) (dir string, lost []string) {
	old, dir := start(t), t.TempDir()
	old.CreateTopic("orders", 1, settings...)
	p := old.producer(kgo.TransactionalID("app"))
	transact := func(word string) {
		check(p.BeginTransaction())
		old.write(p, "orders", word)
	}
	transact("first")
	check(p.EndTransaction(old.ctx, kgo.TryCommit))
	transact("aborted")
	old.write(old.client, "orders", "plain")
	old.write(p, "orders", "aborted")
	old.backUp(dir)
	before := len(must(filepath.Glob(dir + "/packs/*")))
	check(p.EndTransaction(old.ctx, kgo.TryAbort))
	old.has("orders", "0:first 3:plain") // it waits for the marker
	old.backUp(dir)
	lost = must(filepath.Glob(dir + "/packs/*"))[before:]
	transact("last")
	check(p.EndTransaction(old.ctx, kgo.TryCommit))
	old.backUp(dir)
	for _, pack := range lost {
		flip(pack)
	}
	return dir, lost
}

func TestATransactionWhoseMarkerMayBeLostIsMissingAndNeverCommitted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, _ := withALostAbort(t)
	s := start(t)
	plan := s.restore(s.open(dir), restore.Request{SkipDamaged: true, Prefix: "a."})
	same(t, plan.Missing, []restore.Missing{{Topic: "orders", First: 2, Last: 2}, {Topic: "orders", First: 4, Last: 6}})
	s.has("a.orders", "0:first 3:plain 7:last")

	s.refuses(s.open(dir), restore.Request{}, "read-only")
	s.refuses(s.open(dir), restore.Request{SkipDamaged: true}, "may have copied transactions of orders")
	s.restore(s.open(dir), restore.Request{Exclude: []string{"orders"}})
	s.restore(s.open(dir), restore.Request{Topics: []string{"orders"}, SkipDamaged: true})
	s.has("orders", "0:first 3:plain 7:last")
}

func TestARestoreDoesNotContinueATransactionThatIsNowInsideAHole(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	refusesTransactionInHole(t, start(t, batchByBatch))
}

func TestARestoreSeesTheTransactionsOfItsCopyAboveTheHighWatermark(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := start(t, batchByBatch, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"))
	s.StopNode(3) // the high watermark stands still with too few replicas in sync
	refusesTransactionInHole(t, s, "min.insync.replicas", "3")
	same(t, must(s.admin.ListEndOffsets(s.ctx, "orders"))["orders"][0].Offset, 0)
}

// batchByBatch gives a copy each batch before the damage.
var batchByBatch = kafkatest.Property("replica.fetch.response.max.bytes", "1")

func refusesTransactionInHole(t *testing.T, s *site, settings ...string) {
	dir, lost := withALostAbort(t, settings...)
	s.refuses(s.open(dir), restore.Request{}, "read-only")
	for _, pack := range must(filepath.Glob(dir + "/packs/*")) {
		if pack < lost[0] {
			check(os.Remove(pack))
		}
	}
	s.refuses(s.open(dir), restore.Request{SkipDamaged: true}, "may have copied transactions of orders")
}

func TestARestoreKeepsTheDecidedRecordsThatTheBackupHasLostSince(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, lost := withALostAbort(t)
	s := start(t)
	for _, pack := range lost {
		flip(pack)
	}
	s.interrupt(s.open(dir), restore.Request{})
	for _, pack := range must(filepath.Glob(dir + "/packs/*")) {
		check(os.Remove(pack))
	}
	s.restore(s.open(dir), restore.Request{SkipDamaged: true})
	s.has("orders", "0:first 3:plain 7:last")
}

func TestACompleteCopyOutlastsDamageThatItsPromotionMeets(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, lost := withALostAbort(t)
	s, packs := start(t), must(filepath.Glob(dir+"/packs/*"))
	for _, pack := range lost {
		flip(pack)
	}
	s.interrupt(s.open(dir), restore.Request{})
	for _, pack := range packs[slices.Index(packs, lost[0]):] {
		flip(pack)
	}
	// The run ends at the damage, unless the link does not compare its last batch again.
	if _, err := s.try(s.ctx, restore.Options{Backup: s.open(dir), Timeout: time.Minute}); err != nil {
		t.Log(err)
		says(t, err, "read-only", "--skip-damaged")
		s.restore(s.open(dir), restore.Request{SkipDamaged: true})
	}
	s.has("orders", "0:first 3:plain 7:last")
}

// interrupt stops a restore when its copies are complete.
func (s *site) interrupt(b *format.Backup, q restore.Request) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	_, err := s.try(ctx, restore.Options{Backup: b, Request: q, Progress: func(p restore.Progress) {
		if p.Step == "promoting the topics" {
			cancel()
		}
	}})
	says(s.t, err, "promoting the topics: context canceled")
}

func TestARestoreContinuesOnlyWithTheHolesThatItHasSkipped(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, lost := withALostAbort(t)
	s, skipping := start(t), restore.Request{SkipDamaged: true}
	toggle := func() *format.Backup {
		for _, pack := range lost {
			flip(pack)
		}
		return s.open(dir)
	}
	s.refuses(s.open(dir), restore.Request{}, "read-only")
	s.refuses(s.open(dir), skipping, "nothing was changed", "may have copied transactions of orders", "with --exclude orders at its end")
	s.restore(s.open(dir), restore.Request{SkipDamaged: true, Exclude: []string{"orders"}})

	skipping.Topics = []string{"orders"}
	s.interrupt(s.open(dir), skipping)
	s.refuses(toggle(), skipping, "nothing was changed", "the damage of orders has changed")
	s.refuses(s.open(dir), restore.Request{Topics: skipping.Topics}, "give that flag again")
	same(t, s.restore(toggle(), skipping).Continues, true)
	s.has("orders", "0:first 3:plain 7:last")
}

func TestHolesStayKnownIfOnlyALaterRunHasSkippedThem(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, packs := inPacks(t, "a", "b")
	s := start(t)
	flip(packs[0])
	s.refuses(s.open(dir), restore.Request{}, "read-only")
	s.interrupt(s.open(dir), restore.Request{SkipDamaged: true})
	flip(packs[0])
	s.refuses(s.open(dir), restore.Request{}, "give that flag again")
	s.refuses(s.open(dir), restore.Request{SkipDamaged: true}, "the damage of orders has changed")
	s.restore(s.open(dir), restore.Request{Exclude: []string{"orders"}})
	s.has("other", "0:x")
}

func TestAStoppedRestoreContinuesWithoutADamagedTopic(t *testing.T) {
	t.Parallel()
	dir, packs := inPacks(t, "a")
	s := start(t)
	flip(packs[0])
	s.refuses(s.open(dir), restore.Request{}, "--exclude")
	plan := s.restore(s.open(dir), restore.Request{Exclude: []string{"orders"}})
	says(t, plan.Notes, "unfinished copies of orders are deleted", "--exclude leaves out orders")
	same(t, must(s.admin.ListTopics(s.ctx)).Names(), []string{"other"})
	s.has("other", "0:x")
}

func TestThePlanKnowsTheDamageThatVerifyHasFound(t *testing.T) {
	t.Parallel()
	dir, packs := inPacks(t, "a")
	s := start(t)
	flip(packs[0])
	must(backup.Verify(s.ctx, must(store.Open(dir)), backup.VerifyOptions{ReadData: 1}))
	s.refuses(s.open(dir), restore.Request{}, "nothing was changed", "lacks records of orders", "--skip-damaged")
}

func TestLostSettingsKeepNoRecordBack(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, _ := inPacks(t, "a")
	s, settings := start(t), must(filepath.Glob(dir+"/settings/*"))
	check(os.Remove(settings[1]))
	says(t, s.restore(s.open(dir), restore.Request{Prefix: "near."}).Notes, "those of the nearest point")
	same(t, s.setting(configs.Topic, "near.orders", "retention.ms"), "-1")
	check(os.Remove(settings[0]))
	s.refuses(s.open(dir), restore.Request{}, "--skip-damaged restores the records without settings")
	says(t, s.restore(s.open(dir), restore.Request{SkipDamaged: true}).Notes, "all settings, users and ACLs are lost")
	s.has("orders", "0:a")
}

func TestTheSettingsOfAnotherPointCompactNoTopic(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("orders", 1, "cleanup.policy", "compact")
	s.backUp(dir)
	s.set(configs.Topic, "orders", "cleanup.policy", "delete")
	s.write(s.client, "orders", "k1 k2")
	s.backUp(dir)
	check(os.Remove(must(filepath.Glob(dir + "/settings/*"))[1]))
	says(t, s.restore(s.open(dir), restore.Request{Prefix: "near."}).Notes, "nearest point compacts orders")
	same(t, s.setting(configs.Topic, "near.orders", "cleanup.policy"), "delete")
	s.has("near.orders", "0:k1 1:k2")
}

func TestTheDotOfAnExcludedNameMatchesOnlyADot(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	for _, name := range []string{"a.log", "a-log", "b.log", "b-log", "c-log"} {
		s.CreateTopic(name, 1)
	}
	check(backup.Run(s.ctx, backup.Options{Client: s.KafkaOpts(), Store: must(store.Open(dir)), Once: true, Exclude: []string{"a.log"}}))
	fresh := start(t)
	fresh.restore(s.open(dir), restore.Request{Exclude: []string{"b.log", "c.*"}})
	same(t, must(fresh.admin.ListTopics(s.ctx)).Names(), []string{"a-log", "b-log"})
}
