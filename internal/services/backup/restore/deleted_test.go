package restore_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

var undeleteInvoices = restore.Request{Topics: []string{"invoices"}, Undelete: true}

func rewrite(dir string, p *format.Point) {
	check(os.WriteFile(filepath.Join(dir, format.PointKey(p.Number)), must(p.Encode()), 0o600))
}

func TestRetentionGrowsByTheTimeInWhichNothingWasCopied(t *testing.T) {
	t.Parallel()
	const pause = 48 * time.Hour
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1, "retention.ms", "3600000")
	s.write(s.client, "invoices", "a")
	p, _ := newest(s.backUp(dir))
	p.Time = p.Time.Add(-pause)
	p.Topics[0].Partitions[0].Copies[0].Complete = p.Time
	rewrite(dir, p)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	says(t, s.restore(s.backUp(dir), undeleteInvoices).Notes, "invoices may lack records from "+format.Stamp(p.Time))
	got := time.Duration(must(strconv.Atoi(s.setting(configs.Topic, "invoices", "retention.ms")))) * time.Millisecond
	if got.Truncate(time.Hour) != pause+time.Hour {
		t.Errorf("the retention is %v, and the records are %v old", got, pause)
	}
}

func TestAnUndeleteAfterOneThatWasGivenUp(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.write(s.client, "invoices", "a")
	first, _ := newest(s.backUp(dir))
	s.write(s.client, "invoices", "b")
	s.commit("billing", "invoices", 1)
	s.backUp(dir)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))

	b := s.backUp(dir)
	b.Store = flaky{b.Store, func(pack string) bool { return format.NumberOf(pack) <= first.Number }}
	ctx, kill := context.WithCancel(s.ctx)
	defer kill()
	plan, err := s.try(ctx, restore.Options{Backup: b, Request: undeleteInvoices, Progress: func(restore.Progress) {
		topics := must(kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, s.client)).Topics
		if slices.ContainsFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "invoices" }) {
			kill()
		}
	}})
	says(t, err, "context canceled")
	s.backUp(dir)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	check(must(links.Open(s.ctx, s.client, plan.Link)).Delete(s.ctx))

	says(t, s.restore(s.backUp(dir), undeleteInvoices).Notes, "only a link's copy")
	s.has("invoices", "0:a 1:b")
	says(t, s.committed("billing", "invoices"), "^1$")
}

func TestTheAdviceOfAnUndeleteRestoresAnEarlierTopicOfTheName(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	for _, words := range []string{"a b", "c"} {
		s.CreateTopic("invoices", 1)
		s.write(s.producer(), "invoices", words)
		s.backUp(dir)
		must(s.admin.DeleteTopic(s.ctx, "invoices"))
	}
	b := s.backUp(dir)
	notes := fmt.Sprint(s.restore(b, undeleteInvoices).Notes)
	s.has("invoices", "0:c")
	at := regexp.MustCompile(`--accept partial.* --at (\S+Z)`).FindStringSubmatch(notes)
	if at == nil {
		t.Fatalf("the notes are %s", notes)
	}
	s.restore(b, restore.Request{Topics: []string{"invoices"}, As: "older", Accept: format.Partial,
		At: must(time.Parse(time.RFC3339, at[1]))})
	s.has("older", "0:a 1:b")
}

func TestAnUndeleteTakesALinkedTopicThatIsNoCopyOfAnEarlierOne(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	for i, words := range []string{"a b", "c"} {
		s.CreateTopic("invoices", 1)
		s.write(s.producer(), "invoices", words)
		p, _ := newest(s.backUp(dir))
		p.Topics[0].Linked = i == 1
		rewrite(dir, p)
		must(s.admin.DeleteTopic(s.ctx, "invoices"))
	}
	s.restore(s.backUp(dir), undeleteInvoices)
	s.has("invoices", "0:c")
}

func TestRetentionGrowsAlthoughThePointHasATimeInTheFuture(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1, "retention.ms", "3600000")
	s.write(s.client, "invoices", "a")
	b := s.backUp(dir)
	p, _ := newest(b)
	p.Time, p.Topics[0].Partitions[0].Copies[0].Complete = p.Time.AddDate(1, 0, 0), p.Time.Add(-48*time.Hour)
	rewrite(dir, p)
	plan := s.restore(must(format.Open(s.ctx, b.Store)), restore.Request{Topics: []string{"invoices"}, As: "before"})
	says(t, plan.Notes, "now 48h")
}

func TestAnUndeleteSaysThatTheBackupHadLostItsCopy(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.write(s.client, "invoices", "a")
	whole, _ := newest(s.backUp(dir))
	healing, _ := newest(s.backUp(dir))
	healing.Topics[0].Partitions[0] = format.Partition{} // as after damage, before the new copy has begun
	rewrite(dir, healing)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	b := s.backUp(dir)
	says(t, s.restore(b, undeleteInvoices).Notes, "no copy of some partitions of invoices.*--at")
	s.has("invoices", "")
	s.restore(b, restore.Request{Topics: []string{"invoices"}, As: "before", At: whole.Time})
	s.has("before", "0:a")
}

func TestAnUndeleteSaysThatTheFirstCopyWasUnfinished(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.write(s.client, "invoices", "a")
	p, _ := newest(s.backUp(dir))
	p.Topics[0].Partitions[0].Copies[0].CaughtUp = false
	rewrite(dir, p)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	says(t, s.restore(s.backUp(dir), undeleteInvoices).Notes, "had not finished copying invoices")
}

func TestAnUndeleteSaysThatTheBackupWasStoppedBriefly(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.write(s.client, "invoices", "a")
	s.backUp(dir)
	s.write(s.client, "invoices", "b")
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	says(t, s.restore(s.backUp(dir), undeleteInvoices).Notes, "deleted invoices while the backup was stopped")
	s.has("invoices", "0:a")
}

func TestAnUndeleteTellsExpiryFromLoss(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.backUp(dir)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	b := s.backUp(dir)
	p, _ := newest(b)
	check(os.Remove(filepath.Join(dir, format.PointKey(p.Deleted[0].Point))))
	s.refuses(b, undeleteInvoices, "does not exist")
	must(b.Store.Put(s.ctx, format.Kept{From: p.Number}.Key(), nil))
	s.refuses(b, undeleteInvoices, "has expired")
}

func TestAnUndeleteInARestoredClusterTakesTheDeletedTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	old.CreateTopic("invoices", 1)
	old.write(old.client, "invoices", "deleted")
	old.backUp(dir)
	must(old.admin.DeleteTopic(old.ctx, "invoices"))
	old.CreateTopic("invoices", 1)
	b := old.backUp(dir)
	fresh.restore(b, restore.Request{At: time.Now()})
	fresh.restore(b, restore.Request{Topics: []string{"invoices"}, Undelete: true, As: "before"})
	fresh.has("before", "0:deleted")
}
