package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// newRestorablePair is a flow from A to B on the real clock, because a restore serves its backup over the network.
func newRestorablePair(t *testing.T) *pair {
	testrun.NeedsWhole(t)
	t.Parallel()
	p := &pair{world: &world{T: t}, copy: "A.t"}
	start := func() *site {
		c := kafkatest.Start(t)
		client := c.Client(kgo.MetadataMinAge(10 * time.Millisecond))
		return &site{Cluster: c, w: p.world, client: client, admin: kadm.NewClient(client)}
	}
	p.a, p.b = start(), start()
	return p
}

func (p *pair) startFlow(more string) {
	p.runner, p.stop = run(p.T, p.a.Cluster, p.b.Cluster, "A->B.enabled=true\n"+more)
}

// backUp returns a function that deletes topics, and restores them with their groups as they are now.
func (s *site) backUp(topics ...string) (restoreTopics func()) {
	ctx := s.w.Context()
	at, err := store.Open(s.w.TempDir())
	s.w.must(err)
	s.w.must(backup.Run(ctx, backup.Options{Client: s.KafkaOpts(), Store: at, Once: true}))
	return func() {
		saved, err := format.Open(ctx, at)
		s.w.must(err)
		_, err = s.admin.DeleteTopics(ctx, topics...)
		s.w.must(err)
		r, err := restore.Prepare(ctx, restore.Options{Client: s.client, Backup: saved, Timeout: time.Minute,
			Request: restore.Request{Topics: topics}})
		s.w.must(err)
		defer r.Close()
		s.w.must(r.Run(ctx))
	}
}

// set writes records that are given as KEY=VALUE.
func (s *site) set(topic string, records ...string) {
	for _, r := range records {
		key, value, _ := strings.Cut(r, "=")
		produce(s.w.T, s.Cluster, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)})
	}
}

func (s *site) values(topic string) (all []string) {
	for _, r := range s.records(topic) {
		all = append(all, string(r.Value))
	}
	return all
}

func (s *site) awaitValues(topic, want string) {
	s.w.Helper()
	await(s.w.T, want+" in "+topic, func() bool { return fmt.Sprint(s.values(topic)) == want })
}

// reports returns the mismatches with a text.
func (w *world) reports(text string) []mirror.Mismatch {
	return slices.DeleteFunc(w.mismatches(), func(m mirror.Mismatch) bool { return !strings.Contains(m.Text, text) })
}

func TestARestoredGroupThatIsAheadInTheTargetIsReported(t *testing.T) {
	p := newRestorablePair(t)
	p.a.CreateTopic("t", 1)
	p.a.write("t", 10)
	p.a.commit("g", "t", 3)
	restoreTopics := p.a.backUp("t")
	p.a.commit("g", "t", 8)
	p.startFlow("")
	read(t, p.b.Cluster, p.copy, 10)
	p.b.commit("other", p.copy, 0) // creates the topic of offsets
	await(t, "the offset in B", func() bool { return p.b.offset("g", p.copy) == 8 })
	p.is("reports before the restore", p.reports("has gone back"), "[]")

	restoreTopics()
	p.a.write("t", 1)
	read(t, p.b.Cluster, p.copy, 11)
	const report = `"g" has offset 8 of A.t-0 in B instead of 3: its offset in A has gone back`
	await(t, "the report", func() bool { return len(p.reports(report)) > 0 })
	p.is("whether the readiness is unknown", p.reports(report)[0].Unknown, "true")
	p.is("offsets", p.offsets(), "[3 8]")

	p.b.commit("g", p.copy, 3)
	p.is("reports after the reset", p.reports(`"g"`), "[]")
}

func TestACompactedCopyWithUndoneValuesWaitsForADecision(t *testing.T) {
	p := newRestorablePair(t)
	topics := []string{"t", "unchanged"}
	for _, topic := range topics {
		p.a.CreateTopic(topic, 1, "cleanup.policy", "compact")
		p.a.set(topic, "k=good")
	}
	restoreTopics := p.a.backUp(topics...)
	p.a.set("t", "k=bad")
	p.startFlow("")
	p.b.awaitValues(p.copy, "[good bad]")
	p.b.awaitValues("A.unchanged", "[good]")

	restoreTopics()
	for _, topic := range topics {
		p.a.set(topic, "other=new")
	}
	p.b.awaitValues("A.unchanged", "[good new]")
	await(t, "the report", func() bool { return len(p.reports("has undone")) > 0 })
	p.differs(true, "t-0: a restore in A has undone the offsets 1 to 1")
	p.differs(true, "copy.restored.records.enabled=true")
	p.stop()
	p.is("the copy", p.b.values(p.copy), "[good bad]")

	p.startFlow("copy.restored.records.enabled=true")
	p.b.awaitValues(p.copy, "[good bad good new]")
	p.stop()
	p.startFlow("")
	p.a.set("t", "other=later")
	p.b.awaitValues(p.copy, "[good bad good new later]")
	p.is("the other copy", p.b.values("A.unchanged"), "[good new]")
	p.verify()
}
