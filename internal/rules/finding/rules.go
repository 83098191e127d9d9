package finding

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Grace is how long after a clean shutdown a node or a service is expected to be unavailable, or to lag.
const Grace = 5 * time.Minute

// EarlierRelease stands for the version of a node that does not tell its own.
const EarlierRelease = "an older release"

// View is the metadata of a cluster as the rules need it. The active controller fills it, and so does a client. A fact that is
// not known keeps its zero value.
type View struct {
	Now        time.Time
	NoLeader   string // why the metadata quorum has no leader; empty if it has one
	Nodes      []NodeView
	Partitions []PartitionView // healthy ones may be left out
	Balancer   *BalancerView   // nil if the cluster has none
}

// NodeView is a broker, a voter, or both.
type NodeView struct {
	ID            int32
	Broker, Voter bool
	Down          bool // a broker is fenced or not registered; a controller does not respond
	Unheard       bool // the quorum leader has lost contact with this voter
	Address       string
	LastHeard     time.Time
	// Stopped is its last clean stop, and Started its last start.
	Stopped, Started time.Time
	Directory        string // the directory id in the voter set; empty for a static voter
	LostVote         bool   // the node runs with a different directory id
	Version          string
	ClockOffset      *time.Duration // from the clock of the observer
	ConnectionLimit  string         // see Notice
	Fencings         int            // how often it was fenced and returned within FlapWindow, since its last restart
	Demoted          bool
}

// Resting reports whether the node has shut down cleanly within Grace. It may be running again by now.
func (n NodeView) Resting(now time.Time) bool { return now.Sub(n.Stopped) < Grace }

// excused reports whether the node is down because of a clean shutdown. A node that has started since then and is down has failed.
func (n NodeView) excused(now time.Time) bool { return n.Resting(now) && !n.Started.After(n.Stopped) }

// PartitionView is the state of a partition.
type PartitionView struct {
	Topic             string
	Partition, Leader int32 // the leader is negative if there is none
	Replicas, InSync  []int32
	Moving            []int32 // the replicas that a reassignment adds or removes
	Adding            int     // how many of those it adds
	MinInSync         int
	// Uncompared are the running eligible replicas of a partition that has no leader until their logs are compared with others.
	Uncompared []int32
	// Distrusted is true if an eligible replica has crashed with unclean.shutdown.trust.enable=false, so that not every witness suffices.
	Distrusted bool
}

// BalancerView says what blocks the balancer.
type BalancerView struct {
	Off     bool
	Blocked int    // the number of blocked moves
	First   string // one of them, and why it waits
	Passing bool   // all of them wait for a temporary condition
	Note    string // what holds back the whole balancer
}

// Evaluate returns what is wrong in the view now. The caller applies the delays, and Shorten adds the remedies.
func (v View) Evaluate() []Finding {
	j := evaluation{View: v, nodes: make(map[int32]NodeView, len(v.Nodes)), absorbed: make(map[int32]int)}
	for _, n := range v.Nodes {
		j.nodes[n.ID] = n
		j.rolling = j.rolling || n.Resting(v.Now) || v.Now.Sub(n.Started) < Grace
	}
	for _, p := range v.Partitions {
		j.partition(p)
	}
	for _, n := range v.Nodes {
		j.node(n)
	}
	if v.NoLeader != "" {
		j.add(QuorumNoLeader, "", v.NoLeader, false)
		return j.found
	}
	j.margin()
	j.balancer()
	j.releases()
	j.clocks()
	return j.found
}

// Show reports findings of Evaluate in a round.
func (r *Round) Show(findings []Finding) {
	for _, f := range findings {
		if f.Severity == Note {
			r.Note(f.Code, f.Subject, f.Text)
		} else {
			r.See(f.Code, f.Subject, f.Text)
		}
	}
}

type evaluation struct {
	View
	nodes    map[int32]NodeView
	rolling  bool          // some node has stopped or started within Grace
	absorbed map[int32]int // the replicas of each node that is down
	found    []Finding
}

func (j *evaluation) add(code Code, subject, text string, expected bool) {
	f := draft(code, subject, text)
	if expected {
		f.Severity = Note
	}
	j.found = append(j.found, f)
}

// partition reports the worst that a partition lacks. The finding of a node that is down stands for the lag of its replicas.
func (j *evaluation) partition(p PartitionView) {
	var behind []int32
	factor := len(p.Replicas) - p.Adding // as the leader counts when it refuses writes
	expected := true
	for _, id := range p.Replicas {
		n, inSync := j.nodes[id], slices.Contains(p.InSync, id)
		if n.Down {
			j.absorbed[id]++
		}
		if !inSync && slices.Contains(p.Moving, id) {
			continue
		}
		if !inSync && !n.Down {
			behind = append(behind, id)
			expected = expected && n.Resting(j.Now)
		}
	}
	report := func(code Code, expected bool, format string, args ...any) {
		number := strconv.Itoa(int(p.Partition))
		j.add(code, Subject("topic", p.Topic, "partition", number), p.Topic+"-"+number+" "+fmt.Sprintf(format, args...), expected)
	}
	switch {
	case p.Leader < 0 && len(p.Uncompared) > 0:
		report(PartitionNoLeader, false, "is without a leader: %s", j.comparisonChoices(p))
	case p.Leader < 0:
		report(PartitionNoLeader, false, "is without a leader; its replicas are on %s", brokers(p.Replicas))
	case len(p.InSync) < min(p.MinInSync, factor):
		report(PartitionBelowMinISR, false, "has %d of %d replicas in sync and min.insync.replicas=%d, so writes with acks=all are refused",
			len(p.InSync), factor, p.MinInSync)
	case len(behind) > 0:
		report(PartitionUnderReplicated, expected, "is not in sync on %s", brokers(behind))
	}
}

// comparisonChoices says why a partition waits for a comparison of logs, and what an operator can do. While a replica is down, the other
// running logs are usually shorter, so it must not suggest them.
func (j *evaluation) comparisonChoices(p PartitionView) string {
	eligible := brokers(p.Uncompared)
	cause := "the log on " + eligible + " may be restored, after a crash with unclean.shutdown.trust.enable=false"
	elect := fmt.Sprintf("`millrace kafka-leader-election --bootstrap-server ADDRESS --election-type unclean --topic %s --partition %d`",
		p.Topic, p.Partition)
	if !p.Distrusted {
		others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == p.Uncompared[0] })
		return fmt.Sprintf("%s has crashed, and leads when a second replica has reported its log. Start one of %s. If that is impossible, "+
			"%s elects it, which loses no record unless its disk was restored from a snapshot", brokers(p.Uncompared[:1]), brokers(others), elect)
	}
	if down := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !j.nodes[id].Down }); len(down) > 0 {
		return fmt.Sprintf("%s. Start %s, so that the logs can be compared. If that is impossible, %s accepts that log", cause, brokers(down), elect)
	}
	return fmt.Sprintf("%s, and another log is corrupt, or longer with a later leader epoch. %s accepts the log on %s. Only if its disk was "+
		"restored and no replica is corrupt, stop %s first, so that the longest other log is elected", cause, elect, eligible, eligible)
}

func brokers(ids []int32) string {
	if len(ids) == 1 {
		return "broker " + numbers(ids)
	}
	return "brokers " + numbers(ids)
}

func numbers(ids []int32) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, ", ")
}

func counting(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// NodeSubject is the subject of a node.
func NodeSubject(id int32) string { return Subject("node", strconv.Itoa(int(id))) }

// voteSubject has the directory, which the removal of a vote needs.
func voteSubject(n NodeView) string {
	if n.Directory == "" {
		return NodeSubject(n.ID)
	}
	return NodeSubject(n.ID) + "/" + Subject("directory", n.Directory)
}

func (j *evaluation) node(n NodeView) {
	if n.LostVote {
		j.add(QuorumVoterLost, voteSubject(n), fmt.Sprintf("node %d has a new disk and is no longer a voter, so the metadata quorum counts it as "+
			"lost", n.ID), false)
	}
	if n.ConnectionLimit != "" && !n.Down {
		j.add(NodeConnectionLimit, NodeSubject(n.ID), n.ConnectionLimit, false)
	}
	if n.Fencings >= FlapCount {
		j.add(NodeFlapping, NodeSubject(n.ID), fmt.Sprintf("broker %d was fenced %d times in %.0f minutes without a restart; each time, "+
			"writes to its partitions paused", n.ID, n.Fencings, FlapWindow.Minutes()), false)
	}
	if n.Demoted {
		j.add(NodeDemoted, NodeSubject(n.ID), fmt.Sprintf("broker %d is demoted, and leads only as a last resort", n.ID), false)
	}
	var text string
	switch {
	case n.Down && n.Broker && n.Address != "":
		text = fmt.Sprintf("broker %d at %s is down or fenced", n.ID, n.Address)
	case n.Down && n.Broker:
		text = fmt.Sprintf("broker %d is down", n.ID)
	case n.Down:
		text = fmt.Sprintf("controller %d is down", n.ID)
	case n.Unheard && !n.LostVote:
		text = fmt.Sprintf("the leader of the metadata quorum has lost contact with controller %d", n.ID)
	default:
		return
	}
	if replicas := j.absorbed[n.ID]; replicas > 0 {
		text += ", and has " + counting(replicas, "replica")
	}
	switch {
	case !n.Stopped.IsZero() && !n.Started.After(n.Stopped):
		text += "; it stopped cleanly at " + clock(n.Stopped)
	case !n.LastHeard.IsZero():
		text += "; its last contact was at " + clock(n.LastHeard)
	}
	j.add(NodeDown, NodeSubject(n.ID), text, n.excused(j.Now))
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// margin reports dead voters that leave the quorum without a margin, where it would have one without them.
func (j *evaluation) margin() {
	voters, alive := 0, 0
	for _, n := range j.Nodes {
		if n.Voter || n.LostVote {
			voters++
		}
		if n.Voter && !n.LostVote && !n.Unheard {
			alive++
		}
	}
	if alive < 3 || alive-1 > voters/2 {
		return
	}
	for _, n := range j.Nodes {
		if n.Voter && n.Unheard && !n.LostVote {
			text := fmt.Sprintf("node %d is down but is still a voter: with %d of %d voters up, the next lost node stops the cluster", n.ID, alive, voters)
			j.add(QuorumNoMargin, voteSubject(n), text, n.excused(j.Now))
		}
	}
}

func (j *evaluation) balancer() {
	b := j.Balancer
	if b == nil {
		return
	}
	brokers, resting := 0, false
	for _, n := range j.Nodes {
		resting = resting || n.Resting(j.Now)
		if n.Broker {
			brokers++
		}
	}
	switch {
	case b.Blocked > 0:
		j.add(BalanceBlocked, "", counting(b.Blocked, "move")+" blocked; "+cmp.Or(b.First, "the balancer does not say why"), b.Passing || resting)
	case b.Off && brokers > 1:
		j.add(BalanceOff, "", "balancing is off: new brokers stay empty, and full disks are not relieved", false)
	case b.Note != "":
		j.add(BalanceBlocked, "", b.Note, resting)
	}
}

func (j *evaluation) releases() {
	byVersion := make(map[string][]int32)
	for _, n := range j.Nodes {
		if !n.Down && n.Version != "" {
			byVersion[n.Version] = append(byVersion[n.Version], n.ID)
		}
	}
	if len(byVersion) < 2 {
		return
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		parts = append(parts, version+" on "+numbers(byVersion[version]))
	}
	j.add(ClusterMixedReleases, "", "the nodes run different releases, and new features wait for the oldest: "+strings.Join(parts, "; "), j.rolling)
}
