package finding

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// threeNodes is a healthy cluster with one partition.
func threeNodes() View {
	v := View{Now: noon, Balancer: &BalancerView{}}
	for id := range int32(3) {
		v.Nodes = append(v.Nodes, NodeView{ID: id + 1, Broker: true, Voter: true, Version: "v2"})
	}
	v.Partitions = []PartitionView{{Topic: "orders", Leader: 1, Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2, 3}, MinInSync: 2}}
	return v
}

func TestTheRulesAboutMetadata(t *testing.T) {
	const orders = " topic/orders/partition/0"
	lags := func(v *View) { v.Partitions[0].InSync = []int32{1, 2} }
	dies := func(v *View) {
		lags(v)
		v.Nodes[2].Down = true
		v.Nodes[2].Unheard = true
	}
	stopped := func(ago time.Duration) func(*View) { return func(v *View) { v.Nodes[2].Stopped = noon.Add(-ago) } }
	started := func(v *View) { v.Nodes[2].Started = noon.Add(-time.Second) }
	strict := func(v *View) { v.Partitions[0].MinInSync = 3 }
	moving := func(v *View) { v.Partitions[0].Moving, v.Partitions[0].Adding = []int32{3}, 1 }
	replaced := func(v *View) {
		p := &v.Partitions[0]
		p.InSync, p.Moving, p.Adding = []int32{1}, []int32{2, 3}, 1
	}
	fourth := func(v *View) { v.Nodes = append(v.Nodes, NodeView{ID: 4, Voter: true}) }
	blocked := func(v *View) { v.Balancer.Blocked = 2 }
	off := func(v *View) { v.Balancer.Off = true }
	older := func(v *View) { v.Nodes[2].Version = EarlierRelease }
	type changes = []func(*View)

	for name, c := range map[string]struct {
		changes changes
		want    string
	}{
		"healthy":                      {nil, ""},
		"a dead node absorbs the lag":  {changes{dies}, "warning node.down node/3"},
		"a dead replica is replaced":   {changes{dies, replaced}, "error partition.below_min_isr" + orders + "; warning node.down node/3"},
		"a clean stop":                 {changes{dies, stopped(time.Minute)}, "note node.down node/3"},
		"a clean stop long ago":        {changes{dies, stopped(Grace)}, "warning node.down node/3"},
		"a failure after a restart":    {changes{dies, stopped(time.Minute), started}, "warning node.down node/3"},
		"a running broker lags":        {changes{lags}, "warning partition.under_replicated" + orders},
		"it catches up after a stop":   {changes{lags, stopped(time.Minute), started}, "note partition.under_replicated" + orders},
		"a replica that is added":      {changes{lags, moving, strict}, ""},
		"too few in sync, in any case": {changes{dies, stopped(time.Minute), strict}, "error partition.below_min_isr" + orders + "; note node.down node/3"},
		"no leader, in any case": {changes{dies, stopped(time.Minute), func(v *View) { v.Partitions[0].Leader = -1 }},
			"error partition.no_leader" + orders + "; note node.down node/3"},
		"min.insync.replicas above the replicas": {changes{func(v *View) { v.Partitions[0].MinInSync = 4 }}, ""},
		"a broker whose controller is not heard": {changes{func(v *View) { v.Nodes[2].Unheard = true }}, "warning node.down node/3"},
		"a new disk": {changes{func(v *View) {
			v.Nodes[2] = NodeView{ID: 3, Voter: true, Unheard: true, LostVote: true, Directory: "d"}
		}},
			"error quorum.voter_lost node/3/directory/d"},
		"a dead voter of four":       {changes{dies, fourth}, "warning node.down node/3; warning quorum.no_margin node/3"},
		"a stopped voter of four":    {changes{dies, fourth, stopped(0)}, "note node.down node/3; note quorum.no_margin node/3"},
		"no quorum":                  {changes{blocked, func(v *View) { v.NoLeader = "no majority" }}, "error quorum.no_leader "},
		"blocked moves":              {changes{blocked, off}, "warning balance.blocked "},
		"blocked moves in a roll":    {changes{blocked, stopped(time.Minute)}, "note balance.blocked "},
		"moves that wait their time": {changes{blocked, func(v *View) { v.Balancer.Passing = true }}, "note balance.blocked "},
		"a balancer that is held":    {changes{func(v *View) { v.Balancer.Note = "it waits" }}, "warning balance.blocked "},
		"no balancing":               {changes{off}, "note balance.off "},
		"no balancing of one broker": {changes{off, func(v *View) { v.Nodes = v.Nodes[:1] }}, ""},
		"two releases":               {changes{older}, "warning cluster.mixed_releases "},
		"two releases in a roll":     {changes{older, started}, "note cluster.mixed_releases "},
		"the release of a dead node": {changes{older, dies}, "warning node.down node/3"},
	} {
		v := threeNodes()
		for _, change := range c.changes {
			change(&v)
		}
		found := v.Evaluate()
		Sort(found)
		var got []string
		for _, f := range found {
			got = append(got, fmt.Sprint(f.Severity, " ", f.Code, " ", f.Subject))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestTheFindingsOfANodeSayWhatToDo(t *testing.T) {
	v := threeNodes()
	v.Nodes[1].LostVote = true
	v.Nodes[1].Directory = "a_b"
	v.Nodes[2] = NodeView{ID: 3, Broker: true, Down: true, Address: "c:9092", LastHeard: noon}
	found := Shorten(v.Evaluate())
	for _, want := range []string{
		"--controller-id 2 --controller-directory-id a_b`",
		"broker 3 at c:9092 is down or fenced, and has 1 replica; its last contact was at 2026-01-02 12:00:00 UTC",
	} {
		if !slices.ContainsFunc(found, func(f Finding) bool { return strings.Contains(f.Text+f.Remedy, want) }) {
			t.Errorf("%q is not in %+v", want, found)
		}
	}
}
