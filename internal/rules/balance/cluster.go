package balance

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Cluster is all that a decision depends on. It is neither changed nor kept. The same order of brokers and partitions gives the same moves.
type Cluster struct {
	Mode        Mode
	Brokers     []Broker
	Partitions  []Partition
	KeepLeaders bool // auto.leader.rebalance.enable=false: leaders do not move for load
	// Misfit returns why the settings of a broker keep it from serving a partition, as a sentence; "" if they do not. nil: all fit.
	Misfit func(p *Partition, broker int32) string

	// Cancelled and ByHand are the partitions whose reassignments users have cancelled or started since the previous decision.
	Cancelled, ByHand []kafka.TopicIDPartition
}

// Mode is the setting balance.mode.
type Mode uint8

const (
	Off    Mode = iota // only brokers that drain are emptied
	Needed             // also new brokers, full disks, internal topics and hot leaders
	Even               // also racks, and brokers that have long been there
)

var modeNames = [...]string{"off", "needed", "even"}

func (m Mode) String() string { return modeNames[m] }

// ParseMode reads a value of balance.mode.
func ParseMode(s string) (Mode, bool) {
	i := slices.Index(modeNames[:], s)
	return Mode(max(i, 0)), i >= 0
}

// State is the setting balance.broker.
type State uint8

const (
	Open   State = iota // not set
	Fill                // gets its share
	Drain               // is emptied and takes nothing
	Hold                // neither gives nor takes
	Demote              // takes nothing, and leads only as a last resort
)

var stateNames = [...]string{"", "fill", "drain", "hold", "demote"}

func (s State) String() string { return stateNames[s] }

// ParseState reads a value of balance.broker.
func ParseState(s string) (State, bool) {
	i := slices.Index(stateNames[:], s)
	return State(max(i, 0)), i >= 0
}

// Presence says whether a broker runs.
type Presence uint8

const (
	Up   Presence = iota
	Away          // it is stopping, or has been fenced for less than GoneAfter: no new series begins
	Gone          // it keeps its replicas, because it may return with its disk, and the others are balanced without it
)

// GoneAfter is how long a broker that does not run counts as Away.
const GoneAfter = 15 * time.Minute

// Broker is a registered broker. An id that only partitions name counts as Gone.
type Broker struct {
	ID       int32
	Rack     string
	State    State
	Presence Presence
	Dirs     []Dir  // nil if unknown
	Rate     int64  // bytes a second that it sends to arriving replicas, and takes in for them; 0 is no limit
	Unfit    string // a sentence that says why its settings keep it from taking anything, or ""
}

// Dir is a log directory, as its broker last reported it.
type Dir struct {
	Total, Free int64 // Total is 0 if unknown
	Logs        int64 // the sum of the replicas' sizes in the same report
	Cordoned    bool  // it takes no new replica
}

// Partition is a partition as the metadata has it, with what its brokers last reported.
type Partition struct {
	At       kafka.TopicIDPartition
	Replicas []Replica // with those that a reassignment adds and removes
	Leader   int32
	Size     int64   // the largest size in any report
	Written  float64 // bytes a second, over a day
	Served   float64 // bytes a second that are written and that consumers read, over ten minutes
	Internal bool    // a new leader has to load groups or transactions, so the leader does not move for load
	Factor   int     // of an internal topic: the replication factor that its setting asks for
}

// Replica is a replica of a partition.
type Replica struct {
	Broker           int32
	Dir              int16 // index in Broker.Dirs, or NoDir
	Behind           bool  // it is not in the ISR
	Adding, Removing bool
	Size             int64 // as its broker last reported; 0 if it did not
}

// NoDir is the directory of a replica that its broker has not reported yet.
const NoDir = -1

// Kind is what a move does.
type Kind uint8

const (
	Reassign Kind = iota // the partition gets Replicas
	Lead                 // it keeps its replicas, in the order of Replicas, and the first is elected
	Cancel               // its reassignment is taken back
)

// Move is a change of one partition.
type Move struct {
	Index            int // in Cluster.Partitions
	At               kafka.TopicIDPartition
	Kind             Kind
	Replicas         []int32 // afterwards
	Adding, Removing []int32
	Bytes, Copied    int64 // of all that are added
	Why              Why
}

// Wait is a replica that should move and cannot, or, with Index -1, a broker that cannot get to its share.
type Wait struct {
	Index  int
	At     kafka.TopicIDPartition
	Broker int32
	Why    Why
}

// Work is an amount of moves.
type Work struct {
	Replicas int
	Bytes    int64
}

func (w *Work) add(m Move) {
	w.Replicas += len(m.Adding)
	w.Bytes += m.Bytes
}
