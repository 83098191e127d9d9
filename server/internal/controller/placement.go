package controller

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// placer spreads the partitions of one topic over brokers and racks (KIP-36, KIP-631):
//
//   - the broker that leads the fewest partitions of the topic leads the next one;
//   - a partition never has two replicas on one broker, nor two in one rack while another rack is free;
//   - of the brokers that the racks allow, those of the best rank follow, and of these the one with the fewest replicas of the topic;
//   - the partitions of a leader have different second replicas, so that many brokers share its load when it fails.
//
// Chance decides between equals. Brokers whose directories are all cordoned take nothing (KIP-1066), nor do those that drain.
type placer struct {
	rng *rand.Rand
	// hosts are in an order in which the racks alternate, so that the leaders of a small topic are in different racks.
	hosts  []*placementBroker
	inRack []int // how many brokers of each rack are taken
}

// placementBroker is a broker, with what it has of the topic.
type placementBroker struct {
	id                int32
	rack              int
	rank              placementRank
	leaders, replicas int
	taken             bool // see placer.setTaken
}

// placementRank orders the brokers that could take a replica. Only the first rank leads.
type placementRank uint8

const (
	rankLive   placementRank = iota
	rankFenced               // or held for its settings
	// Where there are several racks, a broker without one may stand in any of them, so it comes after all of them:
	// rankRackless is added to its rank.
	rankRackless
)

// newPlacer returns the placer for a topic that has these partitions already.
func (v *view) newPlacer(existing []*metadata.Partition) *placer {
	byRack, byID := make(map[string][]*placementBroker), make(map[int32]*placementBroker)
	others := false // a broker that is not held can lead
	for b := range v.image.Brokers() {
		others = others || !b.Fenced && !cordoned(b) && !Drains(v.image, b.ID) && !v.heldAsIncompatible(b.ID)
	}
	racksLead := false
	for b := range v.image.Brokers() {
		if cordoned(b) || Drains(v.image, b.ID) {
			continue
		}
		h, rack := &placementBroker{id: b.ID}, ""
		if b.Rack != nil {
			rack = *b.Rack
		}
		if b.Fenced || others && v.heldAsIncompatible(b.ID) {
			h.rank = rankFenced
		}
		racksLead = racksLead || rack != "" && h.rank == rankLive
		byRack[rack] = append(byRack[rack], h)
		byID[b.ID] = h
	}
	if len(byRack) > 2 && racksLead {
		for _, h := range byRack[""] {
			h.rank += rankRackless
		}
	}
	for _, part := range existing {
		for i, id := range part.Replicas {
			if h := byID[id]; h != nil {
				h.replicas++
				if i == 0 {
					h.leaders++
				}
			}
		}
	}
	return &placer{rng: v.rand, hosts: interleaveRacks(byRack, v.rand), inRack: make([]int, len(byRack))}
}

// interleaveRacks numbers the racks, and returns their brokers in a random order in which those of each rack are evenly spaced.
func interleaveRacks(byRack map[string][]*placementBroker, rng *rand.Rand) (all []*placementBroker) {
	position, number := make(map[*placementBroker]float64), 0
	for _, hosts := range sorted(byRack) {
		offset := rng.Float64()
		for i, slot := range rng.Perm(len(hosts)) {
			hosts[i].rack = number
			position[hosts[i]] = (float64(slot) + offset) / float64(len(hosts))
		}
		all = append(all, hosts...)
		number++
	}
	slices.SortStableFunc(all, func(a, b *placementBroker) int { return cmp.Compare(position[a], position[b]) })
	return all
}

// cordoned reports whether no directory of the broker takes new replicas.
func cordoned(b *metadata.Broker) bool {
	if len(b.LogDirs) == 0 || len(b.CordonedDirs) == 0 {
		return false
	}
	for _, dir := range b.LogDirs {
		if !slices.Contains(b.CordonedDirs, dir) {
			return false
		}
	}
	return true
}

// place returns the replicas of count further partitions, each with its leader first.
func (p *placer) place(count, factor int) ([][]int32, error) {
	const unable = "Unable to replicate the partition %d time(s): "
	leaders := slices.DeleteFunc(slices.Clone(p.hosts), func(h *placementBroker) bool { return h.rank != rankLive })
	switch refuse := kafka.InvalidReplicationFactor.Errorf; {
	case factor <= 0:
		return nil, refuse(unable+"the replication factor must be positive", factor)
	case len(leaders) == 0:
		return nil, refuse(unable+"all brokers are fenced or cordoned", factor)
	case factor > len(p.hosts):
		return nil, refuse(unable+"registered brokers with a directory that takes new replicas: %d", factor, len(p.hosts))
	}
	first := p.rng.IntN(len(leaders))
	leaders = slices.Concat(leaders[first:], leaders[:first])
	partitions := make([][]*placementBroker, count)
	for i := range partitions {
		leader := slices.MinFunc(leaders, func(a, b *placementBroker) int { return cmp.Compare(a.leaders, b.leaders) })
		leader.leaders++
		leader.replicas++
		partitions[i] = make([]*placementBroker, factor)
		partitions[i][0] = leader
	}
	// The last partitions have no choice if their leaders are the brokers that lack replicas. A further pass corrects that in earlier
	// ones. Each change lowers the sum of the squares of holds, so the passes end.
	for changed := true; changed; {
		changed = false
		for _, replicas := range partitions {
			changed = p.chooseFollowers(replicas) || changed
		}
	}
	return inFailoverOrder(partitions), nil
}

// chooseFollowers puts the best broker in each position behind the leader, and reports whether one has changed. A position may be nil.
func (p *placer) chooseFollowers(replicas []*placementBroker) (changed bool) {
	for _, h := range replicas {
		p.setTaken(h, true)
	}
	for i := 1; i < len(replicas); i++ {
		best := replicas[i]
		if best != nil {
			p.setTaken(best, false)
			best.replicas--
		}
		first := p.rng.IntN(len(p.hosts))
		for n := range p.hosts {
			if h := p.hosts[(first+n)%len(p.hosts)]; !h.taken && (best == nil || p.better(h, best)) {
				best = h
			}
		}
		p.setTaken(best, true)
		best.replicas++
		changed = changed || best != replicas[i]
		replicas[i] = best
	}
	for _, h := range replicas {
		p.setTaken(h, false)
	}
	return changed
}

// setTaken notes whether a broker has a replica of the partition whose followers are being chosen.
func (p *placer) setTaken(h *placementBroker, taken bool) {
	if h == nil {
		return
	}
	h.taken = taken
	if taken {
		p.inRack[h.rack]++
	} else {
		p.inRack[h.rack]--
	}
}

func (p *placer) better(a, b *placementBroker) bool {
	return cmp.Or(p.inRack[a.rack]-p.inRack[b.rack], cmp.Compare(a.rank, b.rank), a.replicas-b.replicas) < 0
}

// inFailoverOrder returns the ids of the replicas. The second of a partition is the follower that succeeds its leader least often.
func inFailoverOrder(partitions [][]*placementBroker) [][]int32 {
	type succession struct{ leader, next int32 }
	counts, ids := make(map[succession]int), make([][]int32, len(partitions))
	for i, replicas := range partitions {
		leader, followers := replicas[0].id, replicas[1:]
		slices.SortStableFunc(followers, func(a, b *placementBroker) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), counts[succession{leader, a.id}]-counts[succession{leader, b.id}])
		})
		if len(followers) > 0 {
			counts[succession{leader, followers[0].id}]++
		}
		ids[i] = make([]int32, len(replicas))
		for position, h := range replicas {
			ids[i][position] = h.id
		}
	}
	return ids
}

// directory is where a new replica goes as far as the controller can say: into the only directory that is free,
// or where the broker decides (KIP-858).
func (v *view) directory(broker int32) kafka.DirectoryID {
	b := v.image.Broker(broker)
	if b == nil || v.image.MetadataVersion() < versionDirectories {
		return kafka.MigratingDirectory
	}
	if len(b.LogDirs) == 1 {
		return b.LogDirs[0]
	}
	return kafka.UnassignedDirectory
}
