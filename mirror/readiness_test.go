package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/mirror"
)

func deny(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) access.Rule {
	r := rule("User:*", op, name)
	r.Kind, r.Permission = kind, kmsg.ACLPermissionTypeDeny
	return r
}

// doubts checks that the readiness is unknown for a reason, or that it is known if the reason is empty.
func (w *world) doubts(reason string) {
	w.Helper()
	unknown := slices.DeleteFunc(w.mismatches(), func(m mirror.Mismatch) bool { return !m.Unknown })
	if !strings.Contains(fmt.Sprint(unknown), reason) || (reason == "" && len(unknown) > 0) {
		w.Fatalf("got %q, want %q", unknown, reason)
	}
}

func TestReadinessIsTrue(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"a topic that the mirror has never seen": func(p *pair) {
			p.a.CreateTopic("secret", 1)
			p.a.grant(deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "secret"))
			p.run()
			p.differs(true, "secret is not copied")
			p.stop()
			p.run("topics.exclude=.*secret")
			p.verify()
		},
		"a group that the mirror may not see": func(p *pair) {
			p.a.commit("secret", "t", 1)
			p.a.grant(deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, "secret"))
			p.run()
			p.doubts(`may not describe 1 group of A, such as "secret"`)
		},
		"no inventory": func(p *pair) {
			p.a.grant(deny(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
			p.run()
			p.doubts("A may have topics and groups that the mirror cannot see")
			p.promote(p.b)
		},
		"a missing user": func(p *pair) {
			p.must(access.SetPassword(p.Context(), p.a.admin, "billing", "secret", kadm.ScramSha256))
			p.a.grant(reads("billing", "t"))
			p.run()
			p.doubts("the user billing")
			p.must(access.SetPassword(p.Context(), p.b.admin, "billing", "secret", kadm.ScramSha256))
			p.doubts("")
		},
		"stale offsets": func(p *pair) {
			p.a.commit("g", "t", 1)
			p.run()
			p.doubts("")
			closed := deny(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "g")
			p.b.grant(closed)
			p.a.commit("g", "t", 2)
			time.Sleep(time.Minute)
			p.probes(mirror.ErrStalled)
			p.stop()
			p.run()
			p.probes(mirror.ErrStalled)
			p.b.revoke(closed)
			p.settle()
			p.probes(nil)
		},
		"an application's topic that is named like heartbeats": func(p *pair) {
			p.a.CreateTopic("device.heartbeats", 1)
			p.a.write("device.heartbeats", 3)
			p.run()
			p.is("copies", len(p.b.records(p.byMode("A.", "")+"device.heartbeats")), "3")
			p.stop()
			p.a.write("device.heartbeats", 2)
			flows, _ := p.runner.Status(p.Context())
			p.is("records behind", flows[0].Records, "2")
		},
		"an application's topic that is named like Connect's": func(p *pair) {
			p.keepNames()
			for _, s := range []*site{p.a, p.b} {
				s.CreateTopic("device-connect-status", 1, "cleanup.policy", "compact")
				s.put("device-connect-status", s.name+"=online")
			}
			p.run()
			p.is("records", p.b.pairs("device-connect-status"), "[B=online A=online]")
		},
		"an application's topic that is named like a repartition topic": func(p *pair) {
			p.keepNames()
			p.a.CreateTopic("orders-repartition", 1)
			p.a.write("orders-repartition", 3)
			p.run()
			trim(p.T, p.b.Cluster, "orders-repartition", 2)
			p.differs(false, "A retains the offsets 0 to 1")
		},
		"a promotion says what it waits for": func(p *pair) {
			p.run()
			p.stop()
			p.a.write("t", 3)
			var reason string
			p.runner.Waiting = func(text string) { reason, _, _ = strings.Cut(text, ":") }
			_, err := p.runner.Promote(p.Context(), "B", 5*time.Second)
			p.must(err)
			p.is("the reason", reason, "A->B has yet to copy 3 records, and is not running")
		},
	}, "connectors", "provenance")
}

func TestAFlowFromTheLatestOffsetRunsOnceItHasStoredItsPositions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, false)
		p.set("A.consumer.auto.offset.reset=latest", "B.offset.flush.interval.ms=3600000", "B->A.enabled=false")
		layout, err := mirror.Parse(p.props)
		p.must(err)
		var running atomic.Bool
		p.a.StopNode(1)
		begin(t, &mirror.Runner{Layout: layout, Client: p.options, Log: p.log(), Started: func(_, _ string) { running.Store(true) }})
		time.Sleep(30 * time.Second)
		p.is("running without a source", running.Load(), "false")
		p.logs("has not stored its first positions")
		p.a.StartNode(1)
		p.tripsUntil("the start", running.Load)
		p.is("a stored position", strings.Contains(fmt.Sprint(p.b.pairs("mm2-offsets.A.internal")), `"offset":9`), "true")
	})
}

func TestVerifyPassesWhileRecordsAreUnderWay(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"new values of a compacted topic": func(p *pair) {
			p.a.CreateTopic("tt", 1, "cleanup.policy", "compact")
			p.a.put("tt", "a=1", "b=1")
			p.run()
			p.stop()
			p.a.put("tt", "a=2", "c=1")
			p.verify()
			p.b.put(p.copy+"t", "b=wrong")
			p.run("B->A.enabled=false")
			flows, err := p.runner.Verify(p.Context())
			p.must(err)
			p.is("differences", flows[0].Differences, `[tt-0: the key "b" has another value]`)
		},
		"copies behind an open transaction": func(p *pair) {
			p.run()
			open := p.b.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(30*time.Second))
			p.must(open.BeginTransaction())
			p.must(open.ProduceSync(p.Context(), &kgo.Record{Topic: p.copy}).FirstErr())
			p.a.write("t", 2)
			p.settle()
			p.verify()
		},
	}, "connectors", "provenance")
}

func TestLostACLsAreNoRevocation(t *testing.T) {
	inModes(t, map[string]func(*pair){"of a source that the mirror only reads": func(p *pair) {
		p.a.grant(reads("billing", "t"))
		p.run("B->A.enabled=false", "offset-syncs.topic.location=target")
		p.stop()
		p.a.revoke(reads("billing", "t"))
		p.recreate()
		p.is("ACLs", p.users(), "[[] [billing]]")
		p.differs(false, `only B has "allow User:billing`)
	}}, "connectors", "provenance")
}
