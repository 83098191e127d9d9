package roll

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var noon = time.Unix(1e9, 0)

// five returns three voters, of which 2 leads, and two brokers without a vote, with these versions.
func five(versions ...string) *Cluster {
	c := &Cluster{Leader: 2}
	for i := range 5 {
		n := Node{ID: int32(i + 1), Broker: true, Voter: i < 3, Up: true, CaughtUp: true, Epoch: -1, Version: versions[i%len(versions)]}
		if n.Version != "" {
			n.Epoch, n.Started = 10, noon.Add(time.Duration(i)*time.Minute)
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

func TestOrder(t *testing.T) {
	down := five("v1.3.0")
	down.Nodes[3].Up = false
	for name, tc := range map[string]struct {
		cluster *Cluster
		since   time.Time
		want    string
	}{
		"brokers, followers, the leader":     {five("v1.3.0"), time.Time{}, "54312"},
		"a release that tells no version":    {five(""), time.Time{}, "54312"},
		"the newest version is skipped":      {five("v1.10.0", "v1.9.0"), time.Time{}, "42"},
		"any version is newer than none":     {five("devel", ""), time.Time{}, "42"},
		"of two builds the one that is new":  {five("devel-b", "devel-a"), time.Time{}, "531"},
		"what started later is skipped":      {five("v1.3.0"), noon.Add(150 * time.Second), "312"},
		"with a time versions do not matter": {five("v1.4.0", "v1.3.0"), noon.Add(time.Hour), "54312"},
		"a node that is down is left out":    {down, time.Time{}, "5312"},
	} {
		got := ""
		for _, n := range New(tc.cluster, tc.since).Order(tc.cluster) {
			got += fmt.Sprint(n.ID)
		}
		if got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

func TestObstaclesAndOutages(t *testing.T) {
	with := func(minInSync, replicas int, inSync ...int32) func(*Cluster) {
		return func(c *Cluster) {
			c.Partitions = append(c.Partitions, Partition{Name: "t-0", Replicas: []int32{1, 4, 5}[:replicas], InSync: inSync, MinInSync: minInSync})
		}
	}
	for _, tc := range []struct {
		change           func(*Cluster)
		obstacle, outage string
	}{
		{with(2, 3, 1, 4, 5), "", ""},
		{with(2, 3, 1, 4), "t-0 would have too few replicas in sync for acks=all", ""},
		{with(1, 3, 1), "t-0 would have too few replicas in sync for acks=all", ""},
		{with(2, 3, 4, 5), "", ""}, // the node is not in sync anyway
		{with(2, 3, 1), "", ""},    // it refuses writes already
		{with(2, 1, 1), "", "t-0 has its only replica on broker 1"},
		{with(2, 2, 1, 4), "", "t-0 has 2 replicas, and min.insync.replicas is 2"},
		{func(c *Cluster) { c.Nodes[2].CaughtUp = false }, "the metadata quorum would keep 1 of its 3 voters", ""},
		{func(c *Cluster) { c.Nodes[0].CaughtUp = false }, "", ""},
		{func(c *Cluster) { c.Leader = -1 }, "the metadata quorum has no leader", ""},
		{func(c *Cluster) { c.Nodes[2].Voter = false }, "", "the metadata quorum has fewer than three voters"},
	} {
		c := five("v1.3.0")
		tc.change(c)
		if obstacle, outage := c.Obstacle(1), strings.Join(c.Outages(1), ";"); obstacle != tc.obstacle || outage != tc.outage {
			t.Errorf("%+v: got %q and %q, want %q and %q", c.Partitions, obstacle, outage, tc.obstacle, tc.outage)
		}
	}
}

func TestARestartNeedsANewProcessAndAllInSync(t *testing.T) {
	c := five("v1.3.0")
	c.Partitions = []Partition{{Name: "t-0", Replicas: []int32{1, 2}, InSync: []int32{2}}, {Name: "t-1", Replicas: []int32{1, 4}, Leaderless: true}}
	n := &c.Nodes[0]
	s := New(c, time.Time{}).Begin(*n)
	for _, step := range []struct {
		change func()
		want   string
	}{
		{func() {}, "it has not restarted"},
		{func() { n.Up = false }, "it is down"},
		{func() { n.Up = true }, "it has not restarted"}, // it was only fenced
		{func() { n.Started = noon.Add(time.Hour) }, "it has not restarted"},
		{func() { n.Epoch, n.CaughtUp = 11, false }, "it lacks metadata"},
		{func() { n.CaughtUp = true }, "t-0 must get in sync"},
		{func() { c.Partitions[0].InSync = []int32{2, 1} }, ""},
	} {
		if step.change(); s.Lacks(c) != step.want {
			t.Errorf("%+v: got %q, want %q", *n, s.Lacks(c), step.want)
		}
	}
}

func TestANodeThatTellsNothingMustBeSeenDown(t *testing.T) {
	c := five("")
	s := New(c, noon).Begin(c.Nodes[0])
	for i, want := range []string{"it was not seen down, and tells no version: its binary may be the old one", "it is down", ""} {
		if c.Nodes[0].Up = i != 1; s.Back(c) != want {
			t.Errorf("look %d: got %q, want %q", i, s.Back(c), want)
		}
	}
}

func TestVersions(t *testing.T) {
	for _, tc := range []struct {
		was, first, second string
		since              time.Time
		want               string
	}{
		{"v1.3.0", "v1.4.0", "v1.4.0", time.Time{}, "<nil>"},
		{"", "v1.4.0", "v1.4.0", time.Time{}, "<nil>"},
		{"v1.3.0", "v1.3.0", "", time.Time{}, "broker 5 came back with v1.3.0, so its binary was not replaced"},
		{"", "", "", time.Time{}, "broker 5 came back with a release that does not tell its version"},
		{"v1.3.0", "v1.4.0", "v1.5.0", time.Time{}, "broker 4 came back with v1.5.0, but the nodes before it have v1.4.0"},
		{"v1.3.0", "v1.3.0", "v1.3.0", noon.Add(time.Hour), "<nil>"},
		{"v1.3.0", "v1.3.0", "v1.4.0", noon.Add(time.Hour), "broker 4 came back with v1.4.0, but"},
	} {
		c := five(tc.was)
		r := New(c, tc.since)
		var err error
		for _, version := range []string{tc.first, tc.second} {
			if n := r.Order(c)[0]; err == nil {
				s := r.Begin(n)
				c.Nodes[n.ID-1].Version = version
				err = s.Check(c)
			}
		}
		if !strings.HasPrefix(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestOnlyPlainHostsGetIntoACommand(t *testing.T) {
	command := Command{"ssh", "admin@{host}", "restart", "node-{id}"}
	for host, ok := range map[string]bool{"kafka-1.example.com": true, "10.0.0.1": true, "::1": true, "a_b": true,
		"": false, "-oOption=x": false, "a b": false, "a;b": false, "$(x)": false, "fe80::1%x;y": false, "a\n": false, "{id}": false} {
		words, err := command.For(Node{ID: 7, Host: host})
		if (err == nil) != ok || ok && strings.Join(words, " ") != "ssh admin@"+host+" restart node-7" {
			t.Errorf("%q: got %q, %v", host, words, err)
		}
	}
	if _, err := (Command{"restart", "{id}"}).For(Node{Host: "a b"}); err != nil {
		t.Errorf("a host that is not used: %v", err)
	}
}
