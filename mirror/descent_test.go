package mirror_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/mirror"
)

// These tests have a group of one name in both regions, which is one application or two.

const (
	groupStateTopic = "mm2-sync-groups.internal"
	onlyCheckpoints = "sync.group.offsets.enabled=false"
)

// runMember starts a member of the group g. The result commits the next n records.
func (s *site) runMember(topic string) (member *kgo.Client, advance func(n int)) {
	member = s.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	return member, func(n int) {
		for range n {
			s.w.must(member.CommitRecords(s.w.Context(), member.PollRecords(s.w.Context(), 1).Records()...))
		}
	}
}

// forgetDescent rewrites a region's entries as release 0.10.0 does.
func (s *site) forgetDescent() {
	var rewritten []*kgo.Record
	for _, r := range s.records(groupStateTopic) {
		var value struct {
			Revision int64                      `json:"revision"`
			Entry    map[string]json.RawMessage `json:"entry"`
		}
		s.w.must(json.Unmarshal(r.Value, &value))
		for _, field := range []string{"lineage", "begun", "overlap"} {
			delete(value.Entry, field)
		}
		value.Revision += 1000
		text, err := json.Marshal(value)
		s.w.must(err)
		rewritten = append(rewritten, &kgo.Record{Topic: groupStateTopic, Key: r.Key, Value: text})
	}
	produce(s.w.T, s.Cluster, rewritten...)
}

func (p *pair) promoteMoving(groups ...string) *mirror.Takeover {
	p.Helper()
	took, err := p.runner.PromoteWith(p.Context(), "B", mirror.PromoteOptions{Wait: time.Minute, MoveGroups: groups})
	p.must(err)
	p.is("the refusal", took.Verdict(mirror.Accept{LostSource: true}).Refusal, "")
	return took
}

// beginInBoth gives each region its own group g.
func (p *pair) beginInBoth(settings ...string) {
	p.run(settings...)
	p.stop()
	p.b.commit("g", p.copy, 2)
	p.a.commit("g", "t", 8)
	p.run()
}

func TestOnlyGroupsThatAreOneApplicationMove(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"a region's own group stays until the operator names it": func(p *pair) {
			p.beginInBoth()
			p.is("the separate groups", p.promoteMoving().Separate, "[g]")
			p.is("the offsets", p.offsets(), "[8 2]")
			p.is("the moved groups", p.promoteMoving("g").Moved, "[g]")
			p.a.commit("g", "t", 9)
			p.settle()
			p.is("the offsets of the joined group", p.offsets(), "[9 9]")
		},
		"a forced promotion leaves it too": func(p *pair) {
			p.beginInBoth(onlyCheckpoints)
			p.stop()
			p.a.StopNode(1)
			p.is("the separate groups", p.promoteMoving().Separate, "[g]")
			p.is("the offset", p.b.offset("g", p.copy), "2")
			p.promoteMoving("g")
			p.is("the offset of the joined group", p.b.offset("g", p.copy), "8")
		},
		"it gets no offset in a partition that it has yet to read": func(p *pair) {
			p.a.CreateTopic("tt", 2)
			writer := p.a.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			p.must(writer.ProduceSync(p.Context(), &kgo.Record{Topic: "tt"}, &kgo.Record{Topic: "tt", Partition: 1}).FirstErr())
			p.run("B->A.enabled=false")
			p.b.commit("g", p.copy+"t", 0)
			var offsets kadm.Offsets
			offsets.AddOffset("tt", 0, 1, -1)
			offsets.AddOffset("tt", 1, 1, -1)
			p.must(p.a.admin.CommitAllOffsets(p.Context(), "g", offsets))
			p.promoteMoving()
			fetched, err := p.b.admin.FetchOffsets(p.Context(), "g")
			p.must(err)
			p.is("the partitions with an offset", len(fetched[p.copy+"t"]), "1")
		},
		"a group fails over and back without being named": func(p *pair) {
			p.run("groups=.*")
			for i, s := range []*site{p.a, p.b, p.a} {
				if i > 0 {
					p.is("the separate groups", p.promote(s).Separate, "[]")
				}
				topic := map[*site]string{p.a: "t", p.b: p.copy}[s]
				member, advance := s.runMember(topic)
				for range 3 {
					advance(1)
					time.Sleep(interval)
				}
				member.Close()
				p.is("the offset in "+s.name, s.offset("g", topic), fmt.Sprint(3*i+3))
			}
		},
		"members that advance in both regions split it": func(p *pair) {
			inA, advanceA := p.a.runMember("t")
			advanceA(1)
			p.run()
			inB, advanceB := p.b.runMember(p.copy)
			for range 3 {
				advanceA(1)
				advanceB(1)
				time.Sleep(2 * interval)
			}
			inB.Close()
			advanceA(5)
			inA.Close()
			p.settle()
			p.is("the separate groups", p.promoteMoving().Separate, "[g]")
			p.is("the offsets", p.offsets(), "[9 4]")
		},
		"after an upgrade a flow that commits offsets continues": func(p *pair) {
			p.beginInBoth()
			p.stop()
			p.a.forgetDescent()
			p.b.forgetDescent()
			p.run()
			p.is("the offsets", p.offsets(), "[8 8]")
		},
		"after an upgrade any other flow asks": func(p *pair) {
			p.beginInBoth(onlyCheckpoints)
			p.stop()
			p.a.forgetDescent()
			p.b.forgetDescent()
			p.run()
			p.refuses("B", "promote with --move-groups if it is one application")
			p.stop()
			p.a.StopNode(1)
			p.failsOver("B")
			p.is("the offset after a forced promotion", p.b.offset("g", p.copy), "2")
			p.promoteMoving("g")
			p.is("the offset of the joined group", p.b.offset("g", p.copy), "8")
		},
		"any other flow asks about offsets without entries": func(p *pair) {
			p.beginInBoth(onlyCheckpoints)
			p.stop()
			p.a.delete(groupStateTopic)
			p.b.delete(groupStateTopic)
			p.run()
			p.refuses("B", "promote with --move-groups if it is one application")
			p.promoteMoving("g")
			p.is("the offsets", p.offsets(), "[8 8]")
		},
		"offsets without entries, as MirrorMaker 2 leaves them, keep following": func(p *pair) {
			p.a.commit("g", "t", 3)
			p.run()
			p.stop()
			p.a.delete(groupStateTopic)
			p.b.delete(groupStateTopic)
			p.a.commit("g", "t", 8)
			p.run()
			p.is("the offsets", p.offsets(), "[8 8]")
		},
	}, "connectors", "provenance")
}
