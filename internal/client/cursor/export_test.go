package cursor

// Fault is a bug that the simulator plants.
type Fault = fault

// Faults are the bugs, by the sentence of the changelog that mended each.
var Faults = map[string]Fault{
	"a sink commits no offsets of the old topic to brokers before Kafka 4.2": commitsByName,
	"a dropped task could commit for a partition of another task":            commitsAsNewMember,
	"consumers with latest commit where they begin":                          keepsStartInMemory,
	"sinks commit the leader epoch":                                          commitsWithoutEpoch,
	"a sink whose unread records were deleted goes on with the oldest one":   resetsAfterDeletion,
	"a sink with latest reads a topic that is created again from its start":  resetsInNewTopic,
	"a REST consumer lost records that arrived together with an error":       dropsWaitingRecords,
}

// Transitions is the table of transitions.
var Transitions = transitions

// Simulated returns a table with a fault, or with none, that shows its transitions to observe.
func Simulated(policy Policy, f Fault, observe func(from, to State)) *Table {
	t := New(policy)
	t.fault, t.observe = f, observe
	return t
}
