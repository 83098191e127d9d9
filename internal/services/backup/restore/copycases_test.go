package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

// A restore is a link, so this file runs the shared cases through both.

var oneTopic = restore.Request{Topics: []string{copycases.Topic}}

func sourceOfCases(t *testing.T) *site {
	s := start(t, secured...)
	s.CreateTopic(copycases.Topic, 1)
	s.write(s.client, copycases.Topic, "a")
	return s
}

// linkTo returns a link that has copied the topic of the cases and its ACLs.
func (s *site) linkTo(source *site) *links.Link {
	settings := map[string]string{kafka.LinkServers: source.Addrs()[0], kafka.LinkTopics: copycases.Topic, linkproto.SyncKey: "acls"}
	link := must(links.Create(s.ctx, s.client, "far", settings, false))
	must(link.Refresh(s.ctx))
	return link
}

func TestSharedCasesOfSettings(t *testing.T) {
	t.Parallel()
	source, restored, linked := sourceOfCases(t), start(t), start(t, secured...)
	for _, c := range copycases.Settings {
		source.set(configs.Topic, copycases.Topic, c.Key, c.Value)
	}
	restored.restore(source.backUp(t.TempDir()), oneTopic)
	notes := fmt.Sprint(must(linked.linkTo(source).Behind(t.Context())))
	for _, c := range copycases.Settings {
		portable, own := c.Portability != copyrules.Local, c.Portability == copyrules.Operational
		if got := restored.setting(configs.Topic, copycases.Topic, c.Key); (got == c.Value) != portable {
			t.Errorf("the restored topic has %s=%s", c.Key, got)
		}
		got := linked.setting(configs.Topic, copycases.Topic, c.Key)
		if (got == c.Value) != (portable && !own) || strings.Contains(notes, c.Key) != own {
			t.Errorf("the linked topic has %s=%s, with the notes %s", c.Key, got, notes)
		}
	}
}

func TestSharedCasesOfACLs(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, c := range copycases.ACLs {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			source, restored, linked := sourceOfCases(t), start(t, secured...), start(t, secured...)
			for _, e := range c.Source {
				check(access.AddRules(source.ctx, source.client, []access.Rule{access.RuleOf(e)}))
			}
			b := source.backUp(t.TempDir())
			restored.refuses(b, oneTopic, "these ACLs protect the originals")
			restored.restore(b, restore.Request{})
			linked.linkTo(source)
			for name, s := range map[string]*site{"restore": restored, "link": linked} {
				var entries []acl.Entry
				for _, rule := range must(access.Rules(s.ctx, s.client, nil)) {
					entries = append(entries, rule.Entry())
				}
				if len(entries) != len(c.Source) || copycases.Reads(entries, copycases.Refused, copycases.Topic) {
					t.Errorf("the %s has copied %v", name, entries)
				}
			}
		})
	}
}

func TestSharedCasesOfSchemas(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, c := range copycases.Schemas {
		t.Run(c.Name, func(t *testing.T) {
			source, target := sourceOfCases(t), start(t, secured...)
			for s, records := range map[*site]copycases.Registry{source: c.Source, target: c.Target} {
				s.CreateTopic(copyrules.SchemasTopic, 1)
				for _, r := range records {
					check(s.client.ProduceSync(s.ctx, &kgo.Record{Topic: copyrules.SchemasTopic, Key: r.Key, Value: r.Value}).FirstErr())
				}
			}
			r := must(restore.Prepare(t.Context(), restore.Options{Request: oneTopic, Backup: source.backUp(t.TempDir()), Client: target.client}))
			defer r.Close()
			for _, said := range []string{fmt.Sprint(r.Plan.Obstacles, r.Plan.Notes), fmt.Sprint(must(target.linkTo(source).Behind(t.Context())))} {
				if strings.Contains(said, "the id 1 is") != (c.Outcome == copyrules.SchemasClash) ||
					strings.Contains(said, "lacks schemas") != (c.Outcome == copyrules.SchemasMissing) {
					t.Errorf("the verdict should be %s: %s", c.Outcome, said)
				}
			}
		})
	}
}

func TestARestoreAndALinkFindAClashOutsideTheSample(t *testing.T) {
	t.Parallel()
	source, target := start(t, secured...), start(t, secured...)
	for s, schema := range map[*site]string{source: "Refund", target: "another Refund"} {
		s.CreateTopic(copyrules.SchemasTopic, 1)
		s.register(1, "shop.Refund", schema, "")
	}
	target.CreateTopic("team-schemas", 1, "cleanup.policy", "compact")
	other := &kgo.Record{Topic: "team-schemas", Key: []byte(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`)}
	check(target.client.ProduceSync(target.ctx, other).FirstErr())
	values := []string{"a", "b", "c", "d", "\x00\x00\x00\x00\x01"}
	source.CreateTopic(copycases.Topic, int32(len(values)))
	producer := source.producer(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p, value := range values {
		check(producer.ProduceSync(source.ctx, &kgo.Record{Topic: copycases.Topic, Partition: int32(p), Value: []byte(value)}).FirstErr())
	}
	want := []string{"the id 1 is", "team-schemas may belong to a schema registry"}
	r := must(restore.Prepare(t.Context(), restore.Options{Request: oneTopic, Backup: source.backUp(t.TempDir()), Client: target.client}))
	defer r.Close()
	says(t, fmt.Sprint(r.Plan.Obstacles, r.Plan.Notes), want...)
	link := target.linkTo(source)
	says(t, must(link.Behind(t.Context())), want...)
	says(t, must(link.Promote(t.Context(), links.Choice{Force: true}, 0, nil)).Findings, "the id 1 is|schemas cannot be compared")
}

func TestALinkNamesASuspectIDWithoutTheSchemasOfItsSource(t *testing.T) {
	t.Parallel()
	source, target := sourceOfCases(t), start(t, secured...)
	source.write(source.client, copycases.Topic, "\x00\x00\x00\x00\x01")
	target.CreateTopic("people", 1)
	target.CreateTopic(copyrules.SchemasTopic, 1)
	target.register(1, "people-value", "Person", "")
	says(t, must(target.linkTo(source).Behind(t.Context())), "the schema id 1, which is people-value")
}

func TestAPromotionFindsAClashInTheMiddleOfALongTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, target := sourceOfCases(t), start(t, secured...)
	for s, schema := range map[*site]string{source: "Refund", target: "another Refund"} {
		s.CreateTopic(copyrules.SchemasTopic, 1)
		s.register(1, "shop.Refund", schema, "")
	}
	for _, last := range []string{"\x00\x00\x00\x00\x01", "text"} {
		var plain []*kgo.Record
		for range 11_000 {
			plain = append(plain, &kgo.Record{Topic: copycases.Topic, Key: []byte("k"), Value: []byte("text")})
		}
		check(source.client.ProduceSync(source.ctx, plain...).FirstErr())
		source.write(source.client, copycases.Topic, last)
	}
	link := target.linkTo(source)
	says(t, must(link.Behind(t.Context())), "Only a sample")
	says(t, must(link.Plan(t.Context(), links.Choice{})).Findings, "the id 1 is")
}
