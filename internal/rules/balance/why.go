package balance

import "fmt"

// Reason is why something moves, or why it waits.
type Reason uint8

// The reasons for moves.
const (
	_ Reason = iota
	Draining
	DiskFull
	TooFewReplicas
	Filling
	SharedRack
	Uneven
	HotLeader
	TopicLeaders
	ByHand
	TargetFull // also a reason to wait, where the move is not the decider's own
	TargetLost // likewise
)

// The reasons to wait.
const (
	Behind Reason = iota + TargetLost + 1
	NoLeader
	Moving
	Cancelled
	Reassigned
	TooFast
	NoBroker
	NoRack
	NoSpace
	Cordoned
	Held
	OtherData
	BrokerAway
	Budget
	Coarse
	Misfit // also a reason to take a move back
)

var reasonLabels = [...]string{
	Draining: "drain", DiskFull: "disk_full", TooFewReplicas: "too_few_replicas", Filling: "fill", SharedRack: "shared_rack", Uneven: "uneven",
	HotLeader: "hot_leader", TopicLeaders: "topic_leaders", ByHand: "by_hand", TargetFull: "target_full", TargetLost: "target_lost",
	Behind: "behind", NoLeader: "no_leader", Moving: "moving", Cancelled: "cancelled", Reassigned: "reassigned", TooFast: "too_fast",
	NoBroker: "no_broker", NoRack: "no_rack", NoSpace: "no_room", Cordoned: "cordoned", Held: "held", OtherData: "other_data",
	BrokerAway: "broker_away", Budget: "budget", Coarse: "coarse", Misfit: "misfit",
}

// String returns a label for metrics and logs.
func (r Reason) String() string { return reasonLabels[r] }

// Why is a reason with the brokers and figures that its sentence names.
type Why struct {
	Reason        Reason
	Broker, Other int32
	Has, OtherHas int    // percent; for TooFewReplicas and TopicLeaders a count
	Text          string // the sentence of Misfit
	Inferred      bool   // of ByHand: this controller has not seen the request, so the balancer of an earlier one may have begun the move
}

// String returns the reason as a sentence.
func (w Why) String() string {
	switch w.Reason {
	case Draining:
		return fmt.Sprintf("broker %d drains", w.Broker)
	case DiskFull:
		return fmt.Sprintf("a disk of broker %d is %d %% full", w.Broker, w.Has)
	case TooFewReplicas:
		return fmt.Sprintf("the settings ask for %d replicas of this internal topic", w.Has)
	case Filling:
		if w.Has == 0 && w.OtherHas == 0 { // begun by another controller
			return fmt.Sprintf("broker %d is new", w.Broker)
		}
		return fmt.Sprintf("broker %d is new and has %d %% of its fair share, broker %d has %d %%", w.Broker, w.Has, w.Other, w.OtherHas)
	case SharedRack:
		return fmt.Sprintf("the replica on broker %d shares its rack with another, and the rack of broker %d has none", w.Broker, w.Other)
	case Uneven:
		return fmt.Sprintf("broker %d has %d %% of its fair share, broker %d has %d %%", w.Broker, w.Has, w.Other, w.OtherHas)
	case HotLeader:
		return fmt.Sprintf("broker %d serves %d %% of the mean, broker %d serves %d %%", w.Broker, w.Has, w.Other, w.OtherHas)
	case TopicLeaders:
		return fmt.Sprintf("broker %d leads %d partitions of the topic, broker %d leads %d", w.Broker, w.Has, w.Other, w.OtherHas)
	case ByHand:
		if w.Inferred {
			return "reassigned by hand, or by an earlier controller"
		}
		return "reassigned by hand"
	case TargetFull:
		return fmt.Sprintf("the disk of its target, broker %d, is %d %% full", w.Broker, w.Has)
	case TargetLost:
		return fmt.Sprintf("its target, broker %d, is down or drains", w.Broker)
	}
	return w.waiting()
}

func (w Why) waiting() string {
	switch w.Reason {
	case Behind:
		return fmt.Sprintf("the replica on broker %d is not in sync", w.Broker)
	case NoLeader:
		return "the partition has no leader to copy from"
	case Moving:
		return "another reassignment of the partition is under way"
	case Cancelled:
		return "a user cancelled the move less than a day ago"
	case Reassigned:
		return "a user reassigned the partition less than a day ago"
	case TooFast:
		return fmt.Sprintf("a new replica would not catch up: the rate of broker %d is less than twice what the partition takes in", w.Broker)
	case NoBroker:
		return "every broker that could take the replica has one already"
	case NoRack:
		return "no broker can take the replica and keep the partition in as many racks"
	case NoSpace:
		return fmt.Sprintf("no disk that could take the replica would stay below %d %%", w.Has)
	case Cordoned:
		return fmt.Sprintf("all log directories of broker %d are cordoned", w.Broker)
	case Held:
		return fmt.Sprintf("a disk of broker %d is %d %% full, but the broker has balance.broker=hold", w.Broker, w.Has)
	case OtherData:
		return fmt.Sprintf("a disk of broker %d is %d %% full, but not with replicas that are worth moving", w.Broker, w.Has)
	case BrokerAway:
		return fmt.Sprintf("broker %d is stopping, or went away less than %.0f min ago", w.Broker, GoneAfter.Minutes())
	case Misfit:
		return w.Text
	case Budget:
		return fmt.Sprintf("mode even moves at most %.0f %% of all bytes a day", 100*dailyPart)
	case Coarse:
		return fmt.Sprintf("broker %d has %d %% of its fair share, and no move improves that: the partitions are too few or too large", w.Broker, w.Has)
	}
	return ""
}

func percent(part float64) int { return int(part*100 + 0.5) }
