package checklist

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
)

// racks has the rack of each broker that has one.
type racks map[int32]string

// outside counts the nodes that are not known to be in a rack.
func (r racks) outside(rack string, nodes []int32) (n int) {
	for _, id := range nodes {
		if r[id] != rack {
			n++
		}
	}
	return n
}

func checkRacks(e *evidence, v *evaluation) {
	of := make(racks)
	var without []int32
	for _, b := range e.Metadata.Brokers {
		if b.Rack == nil || *b.Rack == "" {
			without = append(without, b.NodeID)
		} else {
			of[b.NodeID] = *b.Rack
		}
	}
	switch names := slices.Compact(slices.Sorted(maps.Values(of))); {
	case len(names) == 0:
		v.needsReview("no broker has a rack")
	case len(without) > 0:
		v.fail("%s: broker.rack is not set, although other brokers have it", nodesNamed(without))
	case len(names) == 1:
		v.needsReview("all brokers are in the rack %s", names[0])
	default:
		if len(names) < minReplicas {
			v.needsReview("the running brokers are in only two racks, so two of three replicas share one")
		}
		for _, name := range names {
			of.checkLoss(e, v, name)
		}
	}
}

// checkLoss checks that the metadata quorum and every partition still accept writes after the loss of a rack.
func (r racks) checkLoss(e *evidence, v *evaluation, rack string) {
	if e.listsNodes(v) {
		var voters []int32
		for _, n := range e.Status.Nodes {
			if n.Voter {
				voters = append(voters, n.ID)
			}
		}
		if len(voters) >= minReplicas && 2*r.outside(rack, voters) <= len(voters) {
			v.fail("the metadata quorum has no majority without the rack %s", rack)
		}
	}
	e.eachTopic(v, minInSyncKey, func(topic, value string) {
		needed, _ := config.ParseInt64(value)
		for _, p := range e.Metadata.Topics[topic].Partitions {
			// A partition that cannot lose even one replica fails the item topic-replicas.
			if left := r.outside(rack, p.Replicas); int64(left) < needed && left < len(p.Replicas)-1 {
				v.fail("the topic %s falls below %s without the rack %s", topic, minInSyncKey, rack)
				return
			}
		}
	})
}
