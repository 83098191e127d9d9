package mirror_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/mirror"
)

func (s *site) acls() (entries []acl.Entry) {
	rules, err := access.Rules(s.w.Context(), s.client, nil)
	s.w.must(err)
	for _, r := range rules {
		entries = append(entries, r.Entry())
	}
	return entries
}

// Records that an application has read and deleted count as lost, except in its repartition topics.
func sharedTopics(p *pair) {
	p.keepNames()
	for _, c := range copycases.Topics {
		p.a.CreateTopic(c.Name, 1)
	}
	p.run()
	p.stop()
	for _, c := range copycases.Topics {
		p.a.write(c.Name, 2)
		p.a.commit(copycases.Application, c.Name, 1)
		trim(p.T, p.a.Cluster, c.Name, 1)
	}
	p.run()
	flows, err := p.runner.Status(p.Context())
	p.must(err)
	p.must(flows[0].Err)
	for _, c := range copycases.Topics {
		lost := slices.ContainsFunc(flows[0].Gaps, func(g mirror.Gap) bool { return g.Topic == c.Name })
		if copies := len(p.b.records(c.Name)); lost == (c.Role == copyrules.Repartition) || !lost && copies != 1 {
			p.Errorf("%s has %d copies, and a gap: %t", c.Name, copies, lost)
		}
	}
}

func sharedSettings(p *pair) {
	p.a.CreateTopic("t-altered", 1)
	p.run("config.properties.exclude=none")
	var all []string
	for _, c := range copycases.Settings {
		p.a.configure("t-altered", c.Key, c.Value)
		all = append(all, c.Key, c.Value)
	}
	p.a.CreateTopic("t-created", 1, all...)
	p.settle()
	for _, c := range copycases.Settings {
		for _, topic := range []string{p.copy + "-altered", p.copy + "-created"} {
			if got := p.b.config(topic, c.Key); got == c.Value == (c.Portability == copyrules.Local) {
				p.Errorf("%s has %s=%s", topic, c.Key, got)
			}
		}
	}
	p.is("mismatches", p.mismatches(), "[]")
}

func TestTheCasesOfAllCopiers(t *testing.T) {
	scenarios := map[string]func(*pair){"topics": sharedTopics, "settings": sharedSettings}
	for i, c := range copycases.ACLs {
		scenarios[c.Name] = func(p *pair) {
			remote := p.byMode("A.", "") + copycases.Topic
			if i%2 == 1 {
				p.keepNames()
				remote = copycases.Topic
			}
			p.a.CreateTopic(copycases.Topic, 1)
			for _, e := range c.Source {
				p.a.grant(access.RuleOf(e))
			}
			p.run()
			p.is("partitions", p.b.partitions(remote), "1")
			if copycases.Reads(p.b.acls(), copycases.Refused, remote) {
				p.Errorf("the target has %v", p.b.acls())
			}
		}
	}
	for _, c := range copycases.Schemas {
		scenarios["schemas: "+c.Name] = func(p *pair) {
			p.keepNames()
			for s, registry := range map[*site]copycases.Registry{p.a: c.Source, p.b: c.Target} {
				s.CreateTopic(copyrules.SchemasTopic, 1, "cleanup.policy", "compact")
				for _, r := range registry {
					produce(p.T, s.Cluster, &kgo.Record{Topic: copyrules.SchemasTopic, Key: r.Key, Value: r.Value})
				}
			}
			p.run()
			all := p.mismatches()
			if slices.ContainsFunc(all, blocks) == c.Merge || !c.Merge && len(p.b.records(copyrules.SchemasTopic)) != len(c.Target) {
				p.Errorf("the target has %q, and differs in %q", p.b.pairs(copyrules.SchemasTopic), all)
			}
			if c.Outcome == copyrules.SchemasClash {
				p.differs(true, "cannot be decoded with the target's registry")
			}
		}
	}
	inModes(t, scenarios, "connectors", "provenance")
}

func TestACLsThatAreNotReplicatedAreNamed(t *testing.T) {
	deny := func(pattern string) access.Rule {
		return access.RuleOf(copycases.Deny("User:intern", acl.All, pattern))
	}
	inModes(t, map[string]func(*pair){
		"an allow waits for its deny": func(p *pair) {
			p.a.grant(reads("*", "t"), reads("billing", "t"), deny("t*"))
			p.run()
			p.is("ACLs", p.b.users(p.copy), "[billing]")
			p.differs(false, "create that deny in B")
			p.b.grant(deny(p.copy + "*"))
			p.settle()
			p.is("with the deny", p.b.users(p.copy), "[* billing intern]")
			p.verify()
		},
		"an inactive allow is not activated": func(p *pair) {
			stored := reads("intern", "t")
			stored.Host, stored.Inactive = "10.0.0.0/8", true
			p.a.grant(reads("billing", "t"), stored)
			p.run()
			p.is("ACLs", p.b.users(p.copy), "[billing]")
			p.differs(false, "it is inactive in A")
			stored.Inactive = false
			p.a.grant(stored)
			p.settle()
			p.is("after its activation", p.b.users(p.copy), "[billing intern]")
		},
		"a deny follows its allow": func(p *pair) {
			p.a.grant(reads("*", "t"))
			p.run()
			p.a.grant(deny("t*"))
			p.differs(true, "create that deny in B")
		},
		"without a topic, and without the sync": func(p *pair) {
			p.keepNames()
			group := reads("intern", "g")
			group.Kind = kmsg.ACLResourceTypeGroup
			p.a.grant(access.RuleOf(copycases.Allow("User:hr", acl.Read, "payroll.*")))
			p.b.grant(reads("intern", "t"), group)
			p.run("sync.topic.acls.enabled=false")
			p.differs(false, `A->B: acls: B lacks "allow User:hr read topic:payroll.*"`)
			p.differs(false, `A->B: acls: only B has "allow User:intern read topic:t"; sync.topic.acls.enabled is false`)
			p.differs(false, `A->B: acls: only B has "allow User:intern read group:g"`)
		},
	}, "connectors", "provenance")
}
