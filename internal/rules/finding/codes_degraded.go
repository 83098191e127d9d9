package finding

import "time"

// A broker is flapping if it has returned from FlapCount fencings within FlapWindow, without a restart.
const (
	FlapCount  = 3
	FlapWindow = 5 * time.Minute
)

const demoteThenStop = "`millrace cluster demote {node}` moves its leaderships to other brokers. It still delays writes as a follower, " +
	"so stop node {node} until it is repaired, if all other replicas are in sync."

// The findings about a broker that runs, but works badly.
var (
	// Verdict: harmless.
	NodeResigned = define(Kind{
		Code:     "node.resigned",
		Severity: Warning,
		Meaning: "A broker has resigned as a leader because its followers could not reach it. Until they do, it is elected only as a " +
			"last resort.",
		Remedy: "Check the advertised address of node {node}, and the network and firewalls between the brokers.",
	})
	// Verdict: harmless.
	NodeSlow = define(Kind{
		Code:     "node.slow",
		Severity: Warning,
		Delay:    20 * time.Second,
		Meaning: "A follower confirms records much later than the other replicas, and its distance does not explain that. Writes with " +
			"acks=all wait for it.",
		Remedy: "Check its disk, CPU and network. " + demoteThenStop,
	})
	// Verdict: harmless.
	NodeFlapping = define(Kind{
		Code:     "node.flapping",
		Severity: Warning,
		Meaning:  "A running broker was fenced at least 3 times in 5 minutes. Each time, writes to its partitions pause.",
		Remedy:   "Check its network, and whether its machine pauses. " + demoteThenStop,
	})
	// Verdict: harmless.
	NodeDemoted = define(Kind{
		Code:     "node.demoted",
		Severity: Note,
		Meaning:  "An operator has demoted a broker, so it leads only the partitions that no other in-sync replica can lead.",
		Remedy:   "When it is repaired, run `millrace cluster demote {node} --cancel`.",
	})
)
