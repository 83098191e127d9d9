package mirror_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/handler"
)

const primaryA = "provenance.initial.source=A"

func (s *site) partitions(topic string) int {
	topics, err := s.admin.ListTopics(s.w.Context(), topic)
	s.w.must(err)
	return len(topics[topic].Partitions)
}

func (s *site) delete(topic string) {
	drop(s.w.T, s.Cluster, topic)
	s.client.PurgeTopicsFromClient(topic)
	s.w.settle()
}

func TestAStandbyDoesNotChangeThePrimary(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"through a failover and a failback": func(p *pair) {
			p.run(primaryA)
			p.b.configure("t", "segment.ms", "7000000")
			p.b.grant(reads("analyst", "t"))
			p.settle()
			p.promote(p.b)
			p.b.write("t", 1)
			p.settle()
			p.b.grant(reads("billing", "t"))
			p.b.configure("t", "retention.ms", "8000000")
			p.settle()
			p.logs(`allow User:billing read topic:t`)
			p.promote(p.a)
			closed := rule("User:shop", kmsg.ACLOperationWrite, "t")
			closed.Permission = kmsg.ACLPermissionTypeDeny
			p.b.grant(closed)
			p.settle()
			p.is("the primary's ACLs", p.a.users("t"), "[billing]")
			p.is("its segments", p.a.config("t", "segment.ms"), "604800000")
			p.is("retention", p.retention(), "[604800000 8000000]")
			p.differs(true, "A->B: configs: t has retention.ms=604800000 in A and 8000000 in B")
		},
		"partitions": func(p *pair) {
			p.b.CreateTopic("t", 3)
			p.run(primaryA)
			p.is("partitions", p.a.partitions("t"), "1")
			p.differs(false, "a standby adds none to the primary")
			produce(p.T, p.b.Cluster, &kgo.Record{Topic: "t", Partition: 2})
			p.settle()
			p.is("records after a failover", len(p.a.records("t")), "11")
			p.logs("old=1 new=3")
		},
	}, "provenance")
}

func TestTheOnlyCopyIsNotShortened(t *testing.T) {
	scenarios := map[string]func(*pair){
		"a shared value": func(p *pair) {
			p.run(primaryA)
			p.a.configure("t", "retention.ms", "9000000")
			p.settle()
			p.is("retention", p.retention(), "[9000000 9000000]")
			p.logs("key=retention.ms old=(default) new=9000000")
		},
		"a target that becomes an archive": func(p *pair) {
			p.run(primaryA)
			p.b.configure(p.copy, "retention.ms", "-1")
			p.settle()
			p.is("retention", p.retention(), "[604800000 -1]")
		},
	}
	for key, values := range map[string][2]string{"retention.bytes": {"-1", "9000000"}, "cleanup.policy": {"delete", "compact"}} {
		scenarios["an archive whose source gets "+key] = func(p *pair) {
			p.run(primaryA)
			p.b.configure(p.copy, "retention.ms", "-1")
			p.a.configure("t", key, values[1])
			p.settle()
			p.is(key, p.b.config(p.copy, key), values[0])
		}
	}
	scenarios["an override of a shorter broker default"] = func(p *pair) {
		_, err := p.b.admin.AlterBrokerConfigs(p.Context(), []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("9000000")}})
		p.must(err)
		p.b.CreateTopic(p.copy, 1, "retention.ms", "604800000")
		p.run(primaryA)
		p.is("retention", p.retention(), "[604800000 604800000]")
	}
	for key, values := range map[string][3]string{ // of the archive, and two of the source
		"retention.ms":    {"-1", "8000000", "9000000"},
		"retention.bytes": {"-1", "8000000", "9000000"},
		"cleanup.policy":  {"compact", "delete,compact", "compact,delete"},
	} {
		scenarios["an archive by "+key] = func(p *pair) {
			p.a.CreateTopic("tt", 1, key, values[1])
			p.b.CreateTopic(p.copy+"t", 1, key, values[0])
			p.run(primaryA)
			p.a.configure("tt", key, values[2])
			p.settle()
			p.promote(p.b)
			p.is(key, p.b.config(p.copy+"t", key), values[0])
			p.logs("key=" + key + " kept=" + values[0])
			p.verify()
		}
	}
	inModes(t, scenarios, "connectors", "provenance")
}

func TestACopyIsNotCompactedOnAGuess(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"after its topic was recreated": func(p *pair) {
			p.run()
			p.recreate("cleanup.policy", "compact")
			p.is("policy", p.b.config(p.copy, "cleanup.policy"), "delete")
			p.differs(true, "keys expire that A keeps")
		},
		"if the policy is not replicated": func(p *pair) {
			p.a.configure("t", "cleanup.policy", "compact")
			p.run("config.properties.exclude=cleanup.policy")
			p.differs(true, "keys expire that A keeps")
		},
	}, "connectors")
}

func TestOneSourceDoesNotShortenAnAggregate(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "A, B, C"})
		w.sites["A"].CreateTopic("t", 1)
		w.sites["B"].CreateTopic("t", 1)
		w.run("A->C.enabled=true", "B->C.enabled=true", "replication.policy.class=IdentityReplicationPolicy", "emit.heartbeats.enabled=false")
		w.sites["A"].configure("t", "cleanup.policy", "compact")
		w.settle()
		w.is("policy", w.sites["C"].config("t", "cleanup.policy"), "delete")
	})
}

// staysDeleted deletes a topic in one region, creates it again, and follows the advice to delete it in the other region too.
func staysDeleted(p *pair, topic string, here, there *site) {
	here.delete(topic)
	p.is("partitions after the deletion", here.partitions(topic), "0")
	p.differs(true, "it was deleted in "+here.name)
	here.CreateTopic(topic, 1)
	here.put(topic, "k=new")
	p.settle()
	p.stop()
	p.run()
	p.is("the new topic", here.pairs(topic), "[k=new]")
	p.differs(true, there.name+" still has its old records")
	there.delete(topic)
	p.settle()
	p.is("both regions", fmt.Sprint(here.pairs(topic), there.pairs(topic)), "[k=new] [k=new]")
	p.verify()
}

func TestADeletedTopicIsNotRefilled(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"written in both regions, and deleted twice": func(p *pair) {
			p.run()
			p.b.write("t", 2)
			p.settle()
			staysDeleted(p, "t", p.a, p.b)
			staysDeleted(p, "t", p.a, p.b)
		},
		"a changelog after a failover": func(p *pair) {
			p.a.CreateTopic("app-sums-changelog", 1)
			p.a.put("app-sums-changelog", "k=old")
			p.run(primaryA)
			staysDeleted(p, "app-sums-changelog", p.b, p.a)
		},
		"while the mirror is stopped": func(p *pair) {
			p.run()
			p.recreate()
			p.is("records", len(p.a.records("t")), "0")
		},
		"before its own region's mirror has noticed it": func(p *pair) {
			p.run()
			p.stop()
			p.a.CreateTopic("tt", 1)
			p.a.put("tt", "k=old")
			p.run("B->A.enabled=false")
			p.is("the copy", p.b.pairs("tt"), "[k=old]")
			p.stop()
			p.a.delete("tt")
			p.run()
			p.is("partitions", p.a.partitions("tt"), "0")
			p.a.CreateTopic("tt", 1)
			p.a.put("tt", "k=new")
			p.settle()
			p.is("the new topic", p.a.pairs("tt"), "[k=new]")
		},
		"unless it had only copies": func(p *pair) {
			p.run()
			p.b.delete("t")
			p.is("records", len(p.b.records("t")), "10")
			p.verify()
		},
		"unless the file asks for that": func(p *pair) {
			p.run()
			p.recreate()
			p.stop()
			p.run("provenance.refill.topics=t")
			p.a.delete("t")
			p.is("records", len(p.a.records("t")), "10")
			p.verify()
		},
		"unless the region has lost everything": func(p *pair) {
			p.run(primaryA)
			p.stop()
			drop(p.T, p.a.Cluster, "t", statesTopic, blocksTopic)
			p.run()
			p.is("records", len(p.a.records("t")), "10")
		},
		"and its name can be used again": func(p *pair) {
			p.run()
			p.a.delete("t")
			p.b.delete("t")
			p.is("partitions", p.a.partitions("t")+p.b.partitions("t"), "0")
			p.b.CreateTopic("t", 1)
			p.b.put("t", "k=new")
			p.settle()
			p.is("records", p.a.pairs("t"), "[k=new]")
			p.verify()
		},
	}, "provenance")
}

func TestUnreadRecordsThatTheTargetHasDeletedBlockAFailover(t *testing.T) {
	scenarios := map[string]func(*pair){}
	for topic, configs := range map[string][]string{
		"sized": {"retention.bytes", "9000000"}, "windows": {"cleanup.policy", "compact,delete"}, "g-words-repartition": nil,
	} {
		scenarios[topic] = func(p *pair) {
			p.keepNames()
			p.a.CreateTopic(topic, 1, configs...)
			p.a.put(topic, "a=1", "b=2", "c=3")
			p.a.commit("g", topic, 1)
			p.run()
			trim(p.T, p.b.Cluster, topic, 2)
			_, err := p.runner.Promote(p.Context(), "B", time.Minute)
			p.must(err)
			p.settle()
			p.is("the group in A", p.a.offset("g", topic), "1")
			p.differs(true, `let the group "g" read them in A first`)
			p.a.commit("g", topic, 2)
			p.promote(p.b)
		}
	}
	inModes(t, scenarios, "connectors", "provenance")
}

func TestAnOffsetBehindDeletedCopiesDoesNotReachAThirdRegion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "A, B, C"})
		a, b, c := w.sites["A"], w.sites["B"], w.sites["C"]
		a.CreateTopic("t", 1)
		a.write("t", 10)
		a.commit("g", "t", 2)
		for flow := range strings.FieldsSeq("A->B A->C B->A B->C C->A C->B") {
			w.set(flow + ".enabled=true")
		}
		w.run("provenance.header.enable=true", "sync.group.offsets.enabled=true")
		trim(t, b.Cluster, "t", 6)
		w.settle()
		w.is("the offsets in B and C", []int64{b.offset("g", "t"), c.offset("g", "t")}, "[6 2]")
		a.commit("g", "t", 8)
		w.settle()
		w.is("the offset in C", c.offset("g", "t"), "8")
	})
}

func TestTwoFilesInOneRegion(t *testing.T) {
	second := func(p *pair, topics string) error {
		p.a.CreateTopic("u", 1)
		p.run("topics=t")
		p.set("topics=" + topics)
		layout, err := mirror.Parse(p.props)
		p.must(err)
		ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
		defer cancel()
		return (&mirror.Runner{Layout: layout, Client: p.options, Log: p.log()}).Run(ctx)
	}
	inModes(t, map[string]func(*pair){
		"another team's is refused": func(p *pair) {
			if err := second(p, "u"); !strings.Contains(fmt.Sprint(err), "has a file without the topics u") {
				p.Fatalf("got %v", err)
			}
			p.a.write("t", 1)
			p.promote(p.b)
		},
		"a rolling change is logged": func(p *pair) {
			p.must(second(p, "t,u"))
			p.logs("has a file without the topics u")
		},
	}, "provenance")
}

func init() {
	handler.Register("panics", func(topic string) (handler.Func, error) {
		return func(r *kgo.Record, write func(*kgo.Record)) {
			if r.Topic == topic {
				panic("a bug in the handler")
			}
			write(r)
		}, nil
	})
}

func TestAHandlerPanics(t *testing.T) {
	inModes(t, map[string]func(*pair){"on one topic": func(p *pair) {
		p.a.CreateTopic("tt", 1)
		p.a.write("tt", 1)
		p.run("message.handler=panics", "message.handler.args=tt", "tasks.max=2")
		p.is("copies", []int{len(p.b.records(p.copy)), len(p.b.records(p.copy + "t"))}, "[10 0]")
		p.logs("a bug in the handler")
		p.probes(mirror.ErrStalled)
	}}, "connectors", "provenance")
}

func TestARecreatedTopicWithTheSameRecordsIsCopied(t *testing.T) {
	inModes(t, map[string]func(*pair){"as after the reset of a streams application": func(p *pair) {
		p.run()
		var same []*kgo.Record
		for _, r := range p.a.records("t")[:5] {
			same = append(same, &kgo.Record{Topic: "t", Value: r.Value, Timestamp: r.Timestamp})
		}
		p.recreate()
		produce(p.T, p.a.Cluster, same...)
		p.settle()
		p.is("copies", len(p.b.records(p.copy)), "15")
	}}, "connectors")
}

func TestTheACLsOfARestoreAreNoNewGrants(t *testing.T) {
	inModes(t, map[string]func(*pair){"if the mirror sees the topic before them": func(p *pair) {
		p.a.grant(reads("leaver", "t"))
		p.run("B->A.enabled=false")
		p.a.grant(reads("joiner", "t"))
		p.a.revoke(reads("leaver", "t"))
		p.settle()
		p.stop()
		drop(p.T, p.a.Cluster, "mm2-sync.internal")
		p.a.revoke(reads("joiner", "t"))
		p.run()
		p.a.grant(reads("leaver", "t"))
		p.settle()
		p.is("users", p.users(), "[[leaver] [joiner]]")
		p.a.grant(reads("new", "t"))
		p.settle()
		p.is("users after a grant", p.b.users(p.copy), "[joiner new]")
	}}, "connectors")
}
