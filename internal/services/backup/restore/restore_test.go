package restore_test

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
)

var secured = []kafkatest.Option{
	kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
	kafkatest.Property("super.users", "User:ANONYMOUS"), kafkatest.Property(backupproto.PrincipalsKey, "User:ANONYMOUS"),
}

func TestOffsetsStayAndOpenTransactionsAreAborted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh := start(t, kafkatest.Brokers(3)), start(t, kafkatest.Brokers(3))
	must(old.admin.CreateTopic(old.ctx, 4, 3, nil, "orders"))
	old.CreateTopic("purged", 1)
	old.write(old.client, "purged", "x y")
	old.write(old.client, "orders", "gone a")
	must(old.admin.DeleteRecords(old.ctx, kadm.Offsets{"orders": {0: {At: 1}}, "purged": {0: {At: 2}}}))
	p := old.producer(kgo.TransactionalID("app"))
	for _, word := range []string{"b", "aborted", "open"} {
		check(p.BeginTransaction())
		old.write(p, "orders", word)
		if word != "open" {
			check(p.EndTransaction(old.ctx, word == "b"))
		}
	}
	old.write(old.client, "orders", "c")
	old.commit("billing", "orders", 2)
	old.commit("beyond", "orders", 99)
	fresh.restore(old.backUp(t.TempDir()), restore.Request{})

	if billing, beyond := fresh.committed("billing", "orders"), fresh.committed("beyond", "orders"); billing != 2 || beyond != 8 {
		t.Errorf("the groups are at %d and %d, want 2 and 8", billing, beyond)
	}
	was, is := must(old.admin.ListTopics(old.ctx))["orders"], must(fresh.admin.ListTopics(old.ctx))["orders"]
	if is.ID == was.ID || len(is.Partitions) != 4 || is.Partitions.NumReplicas() != 3 {
		t.Errorf("the topic was %+v, and is %+v", was, is)
	}
	third := start(t) // from logs that end with the record of a promotion
	says(t, third.restore(fresh.backUp(t.TempDir()), restore.Request{}).Notes, "fewer replicas than they had: orders")
	for _, s := range []*site{fresh, third} {
		s.has("orders", "1:a 2:b 7:c")
		s.has("purged", "")
		if first := must(s.admin.ListStartOffsets(s.ctx, "purged"))["purged"][0].Offset; first != 2 {
			t.Errorf("the empty topic starts at %d", first)
		}
	}
}

func TestAnEarlierMomentUnderAnotherName(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("orders", 1, "retention.ms", "3600000")
	s.write(s.client, "orders", "a b")
	s.commit("billing", "orders", 1)
	good := must(s.backUp(dir).Choose(s.ctx, time.Time{}, format.Exact)).Point.Time
	s.write(s.client, "orders", "bad")
	s.commit("billing", "orders", 3)
	b, q := s.backUp(dir), restore.Request{Topics: []string{"orders"}, At: good, OriginalRetention: true}
	s.refuses(b, q, "these topics exist: orders; --as")
	s.refuses(b, restore.Request{Topics: []string{"order"}}, "did you mean orders")
	q.As = "before"
	s.restore(b, q)
	s.has("before", "0:a 1:b")
	if s.committed("billing", "orders") != 3 || s.committed("billing", "before") != -1 {
		t.Error("the restore has changed a group")
	}
	says(t, s.setting(configs.Topic, "before", "retention.ms"), "^3600000$")
}

func TestUndelete(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, noticed := range []bool{true, false} {
		s, dir, q := start(t), t.TempDir(), restore.Request{Topics: []string{"invoices"}, Undelete: true}
		s.CreateTopic("invoices", 2, "max.message.bytes", "5000")
		s.CreateTopic("other", 1)
		s.write(s.client, "invoices", "a b")
		s.commit("billing", "invoices", 1)
		s.commit("billing", "other", 0)
		check(access.SetPassword(s.ctx, s.admin, "app", "secret", kadm.ScramSha256)) // so that the points have a warning
		b := s.backUp(dir)
		s.refuses(b, q, "no deleted topic")
		must(s.admin.DeleteTopic(s.ctx, "invoices"))
		if noticed {
			b = s.backUp(dir)
		}
		s.commit("billing", "other", 7)
		says(t, s.restore(b, q).Notes, "passwords are not in the backup")
		s.has("invoices", "0:a 1:b")
		says(t, s.setting(configs.Topic, "invoices", "max.message.bytes"), "^5000$")
		if got, other := s.committed("billing", "invoices"), s.committed("billing", "other"); got != 1 || other != 7 {
			t.Errorf("the group is at %d, and at %d in the other topic", got, other)
		}
	}
}

// furnished returns a cluster with one of everything that a backup has.
func furnished(t *testing.T) *site {
	s := start(t, secured...)
	s.CreateTopic("orders", 2, "retention.ms", "3600000", "durability", "cache")
	s.CreateTopic("table", 1, "cleanup.policy", "compact", "delete.retention.ms", "100")
	s.write(s.client, "orders", "a b c")
	s.write(s.client, "table", "k")
	s.commit("billing", "orders", 2)
	check(kafkaerr.Settled(s.ctx, func() error {
		_, err := groups.Commit(s.ctx, s.admin, &groups.Group{Name: "jobs", Type: groups.Share}, offsets.Map{{Topic: "orders"}: 1})
		return err
	}))
	s.set(configs.Broker, "", "log.retention.bytes", "123456789")
	s.set(configs.Group, "jobs", "share.auto.offset.reset", "earliest")
	check(access.SetPassword(s.ctx, s.admin, "app", "secret", kadm.ScramSha256, kadm.ScramSha512))
	check(access.AlterQuotas(s.ctx, s.client, kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}, {Type: "client-id"}},
		[]kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}, false))
	must(s.admin.CreateACLs(s.ctx, kadm.NewACLs().Allow("User:app").Deny("User:guest").Topics("ord").
		ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead)))
	return s
}

func newest(b *format.Backup) (*format.Point, *format.Settings) {
	p := must(b.Choose(context.Background(), time.Time{}, format.Exact)).Point
	s := must(b.Settings(context.Background(), p))
	s.Writer = format.Writer{}
	return p, s
}

func TestAWholeClusterReturnsThroughAKillBeforeEachStep(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh, dir := furnished(t), start(t, secured...), t.TempDir()
	b := old.backUp(dir)
	point, was := newest(b)
	var steps []string
	for done := false; !done; {
		ctx, kill := context.WithCancel(fresh.ctx)
		_, err := fresh.try(ctx, restore.Options{Backup: b, Timeout: time.Minute, Progress: func(p restore.Progress) {
			if !slices.Contains(steps, p.Step) {
				steps = append(steps, p.Step)
				kill()
			}
		}})
		if done = err == nil; !done && ctx.Err() == nil {
			t.Fatal(err)
		}
		kill()
		switch steps[len(steps)-1] {
		case "promoting the topics":
			says(t, fresh.producer().ProduceSync(fresh.ctx, &kgo.Record{Topic: "orders"}).FirstErr(), "POLICY|INVALID")
			fresh.refuses(b, restore.Request{AtText: "-1h"}, "another restore is unfinished")
			old.write(old.client, "orders", "later") // the restore keeps its point
			b = old.backUp(dir)
		case "configuring the topics":
			says(t, fresh.setting(configs.Topic, "orders", "retention.ms"), "^-1$")
			says(t, fresh.setting(configs.Topic, "table", "delete.retention.ms"), "^2592000000$")
		}
	}
	says(t, steps, "defaults.*copying.*share groups.*promoting.*quotas.*users.*ACLs")
	again, is := newest(fresh.backUp(t.TempDir()))
	if ms := must(strconv.Atoi(is.Topics["orders"].Configs["retention.ms"])); ms <= 3600000 || ms > 2*3600000 {
		t.Errorf("retention.ms is %d, want an hour and the age of the point", ms)
	}
	is.Topics["orders"].Configs["retention.ms"] = "3600000"
	if len(was.Users) != 2 || len(was.Users[1].StoredKey) == 0 || len(was.ACLs) != 2 || !reflect.DeepEqual(is, was) {
		t.Errorf("the settings were\n%+v\nand are\n%+v", was, is)
	}
	if len(point.Groups) != 2 || !reflect.DeepEqual(again.Groups, point.Groups) {
		t.Errorf("the groups were %+v, and are %+v", point.Groups, again.Groups)
	}
	fresh.has("orders", "0:a 1:b 2:c")
}

// flaky fails to read some packs.
type flaky struct {
	store.Store
	works func(pack string) bool
}

func (s flaky) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	if strings.HasPrefix(ref.Key, format.PacksFolder) && !s.works(ref.Key) {
		return nil, errors.New("the bucket is away")
	}
	return s.Store.Get(ctx, ref, position, length)
}

func TestAnOutageOfTheStoreAndACrashInTheMiddleOfTheCopy(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	old.CreateTopic("early", 1)
	old.CreateTopic("late", 1)
	old.write(old.client, "early", "a b")
	first, _ := newest(old.backUp(dir))
	old.write(old.client, "late", "c d")
	b := old.backUp(dir)
	whole := b.Store
	b.Store = flaky{whole, func(pack string) bool { return format.NumberOf(pack) <= first.Number }}
	ctx, kill := context.WithCancel(fresh.ctx)
	defer kill()
	_, err := fresh.try(ctx, restore.Options{Backup: b, Timeout: time.Minute, Progress: func(p restore.Progress) {
		if p.Done > 0 && p.Done < p.Total && strings.Contains(p.Note, "the bucket is away") {
			kill()
		}
	}})
	says(t, err, "copying the records: context canceled")
	_, err = fresh.try(fresh.ctx, restore.Options{Backup: b, Timeout: time.Millisecond})
	says(t, err, "no record has arrived")
	fresh.Crash(1)
	b.Store = whole
	if !fresh.restore(b, restore.Request{}).Continues {
		t.Error("the restore began anew")
	}
	fresh.has("early", "0:a 1:b")
	fresh.has("late", "0:c 1:d")
}

func TestThePlanRefusesWhatWouldDoHarm(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	b, s := furnished(t).backUp(t.TempDir()), start(t, secured[2])
	s.CreateTopic("table", 1)
	s.write(s.client, "table", "own")
	s.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("table")).PollFetches(s.ctx)
	s.commit("jobs", "table", 0)
	check(access.SetPassword(s.ctx, s.admin, "app", "new", kadm.ScramSha512))
	_, before := newest(s.backUp(t.TempDir()))
	_, err := s.try(s.ctx, restore.Options{Backup: b, Advertise: testrun.Address(t)})
	says(t, err, "these topics exist: table", "have members: billing", "another type here: jobs", "no authorizer",
		`defaults \(log.retention.bytes\) would also apply to table`, "the brokers must reach this command")
	if left := must(links.List(s.ctx, s.client)); len(left) > 0 {
		t.Errorf("a refused restore has created %v", left)
	}
	q := restore.Request{Exclude: []string{"tab.*"}, Without: []restore.Part{restore.Groups, restore.ACLs, restore.Defaults, restore.Quotas}}
	says(t, s.restore(b, q).Notes, "keep their passwords: app")
	_, after := newest(s.backUp(t.TempDir()))
	if delete(after.Topics, "orders"); !reflect.DeepEqual(before, after) || s.committed("billing", "orders") != -1 {
		t.Errorf("the settings were %+v, and are %+v; or a group has changed", before, after)
	}
	s.has("orders", "0:a 1:b 2:c")
}

func TestSettingsThatDoNotFitAreNamed(t *testing.T) {
	t.Parallel()
	old, fresh := start(t), start(t)
	old.CreateTopic("orders", 1, "min.insync.replicas", "2", "segment.ms", "7777777", "leader.replication.throttled.replicas", "0:1")
	check(access.SetPassword(old.ctx, old.admin, "app", "secret", kadm.ScramSha256)) // the backup may not read its keys
	says(t, fresh.restore(old.backUp(t.TempDir()), restore.Request{}).Notes, "orders: min.insync.replicas is not restored", "no keys.*app")
	for key, want := range map[string]string{"min.insync.replicas": "1", "segment.ms": "7777777", "leader.replication.throttled.replicas": ""} {
		says(t, fresh.setting(configs.Topic, "orders", key), "^"+want+"$")
	}
}

func TestALostPackIsNamedAndNothingIsPromoted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, fresh, dir := start(t), start(t), t.TempDir()
	old.CreateTopic("orders", 1)
	old.CreateTopic("whole", 1)
	old.write(old.client, "orders", "a b")
	old.backUp(dir)
	pack := must(filepath.Glob(dir + "/packs/*"))[0]
	old.write(old.client, "whole", "c")
	b, data := old.backUp(dir), must(os.ReadFile(pack))
	named := `records of orders that were copied at 2\S+Z are in packs/` + filepath.Base(pack)

	check(os.Remove(pack))
	fresh.refuses(b, restore.Request{}, "nothing was changed", "lacks records of orders", "are in packs/"+filepath.Base(pack))
	data[len(data)/2] ^= 1
	check(os.WriteFile(pack, data, 0o600))
	fresh.refuses(b, restore.Request{}, named, "read-only")
	if copies := must(links.Of(fresh.ctx, fresh.client, []string{"orders", "whole"})); len(copies) != 2 {
		t.Errorf("only %v are still copies", copies)
	}
	must(fresh.admin.DeleteTopics(fresh.ctx, "orders", "whole"))
	fresh.refuses(b, restore.Request{}, "were deleted since: orders, whole", "millrace link delete restore-")
	check(must(links.Open(fresh.ctx, fresh.client, must(links.List(fresh.ctx, fresh.client))[0])).Delete(fresh.ctx))
	fresh.restore(b, restore.Request{Exclude: []string{"orders"}})
	fresh.has("whole", "0:c")
}

func TestOnlyTheLinkReadsTheServedPoint(t *testing.T) {
	t.Parallel()
	s, address := start(t), testrun.Address(t)
	r := must(restore.Prepare(s.ctx, restore.Options{Backup: s.backUp(t.TempDir()), Client: s.client, Listen: address}))
	defer r.Close()
	check(r.Plan.Err())
	c := must(tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}))
	defer c.Close()
	_, err := c.Read(make([]byte, 1))
	says(t, err, "certificate required")
}

func TestAnOffsetThatAClientCommitsDuringTheRestoreIsNamed(t *testing.T) {
	t.Parallel()
	old, fresh := start(t), start(t)
	old.CreateTopic("orders", 1)
	old.write(old.client, "orders", "a b c")
	old.commit("billing", "orders", 1)
	plan := must(fresh.try(fresh.ctx, restore.Options{Backup: old.backUp(t.TempDir()), Progress: func(p restore.Progress) {
		if p.Step == "promoting the topics" {
			fresh.commit("billing", "orders", 3)
		}
	}}))
	says(t, plan.Notes, "the group billing: an offset that a client has committed")
}

// The point that records a deletion still has the topic.
func TestUndeleteRightAfterThePointOfTheDeletion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("invoices", 1)
	s.write(s.client, "invoices", "a")
	s.backUp(dir)
	must(s.admin.DeleteTopic(s.ctx, "invoices"))
	b := s.backUp(dir)
	newest := must(b.Point(s.ctx, b.Points[len(b.Points)-1].Number))
	b.Points = b.Points[:newest.Deleted[0].Point]
	for _, note := range s.restore(b, restore.Request{Topics: []string{"invoices"}, Undelete: true}).Notes {
		if strings.Contains(note, "not noticed") || strings.Contains(note, "of this name") {
			t.Errorf("a wrong note: %s", note)
		}
	}
	s.has("invoices", "0:a")
}
