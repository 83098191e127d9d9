package controller

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Where every broker has a replica of every partition, each leads as many as the others.
func TestLeadersAreEvenWhereAllHaveReplicas(t *testing.T) {
	for brokers := int32(2); brokers <= 5; brokers++ {
		k := newCluster(t, uint64(brokers), nil)
		for id := range brokers {
			k.join(id+1, 1, "")
		}
		for replicas := int16(1); replicas <= int16(brokers); replicas++ {
			name, leaders, held := string('a'+rune(replicas)), map[int32]int{}, map[int32]int{}
			if _, err := k.ask(createRequest(name, 10*brokers, replicas)); err != nil {
				t.Fatal(err)
			}
			for _, p := range k.log.committed.Topic(name).Partitions {
				leaders[p.Leader]++
				for _, r := range p.Replicas {
					held[r]++
				}
			}
			for id := range brokers {
				if leaders[id+1] != 10 || held[id+1] != 10*int(replicas) {
					t.Errorf("%d brokers, %d replicas: broker %d leads %d and holds %d", brokers, replicas, id+1, leaders[id+1], held[id+1])
				}
			}
		}
	}
}

func TestABrokerWithoutARackComesAfterAllRacks(t *testing.T) {
	k := newCluster(t, 1, nil)
	for id, rack := range []string{"", "a", "b", "c"} {
		k.join(int32(id), 1, rack)
	}
	for factor := int16(1); factor <= 4; factor++ {
		name := string('a' + rune(factor))
		k.answer(createRequest(name, 6, factor))
		k.answer(&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopics{{Name: name, Count: 12}}})
		partitions := k.log.committed.Topic(name).Partitions
		for _, p := range partitions {
			if len(partitions) != 12 || len(p.Replicas) != int(factor) || slices.Contains(p.Replicas[:min(factor, 3)], 0) {
				t.Fatalf("one of %d partitions is on %v", len(partitions), p.Replicas)
			}
		}
	}
}

// rackLayouts returns the sizes of racks: 1 to 5 equal ones with 1 to 12 brokers each, and all ways to put up to 12 brokers into 5.
func rackLayouts() (all [][]int) {
	var extend func(sizes []int, largest, left int)
	extend = func(sizes []int, largest, left int) {
		for size := 1; size <= min(largest, left) && len(sizes) < 5; size++ {
			next := append(slices.Clone(sizes), size)
			all = append(all, next)
			extend(next, size, left-size)
		}
	}
	extend(nil, 12, 12)
	for racks := 2; racks <= 5; racks++ {
		for size := 12/racks + 1; size <= 12; size++ {
			all = append(all, slices.Repeat([]int{size}, racks))
		}
	}
	return all
}

func TestPlacementIsEvenInEveryLayoutOfRacks(t *testing.T) {
	for seed, sizes := range rackLayouts() {
		k := newCluster(t, uint64(seed), nil)
		var rackOf []int // by broker
		for rack, size := range sizes {
			for range size {
				k.join(int32(len(rackOf)), 1, fmt.Sprint("rack", rack))
				rackOf = append(rackOf, rack)
			}
		}
		for factor := 1; factor <= min(4, len(rackOf)); factor++ {
			for _, count := range []int{len(sizes), len(rackOf), 10*len(rackOf) + 1} {
				partitions, err := k.c.view(k.now).newPlacer(nil).assign(count, factor)
				if err == nil {
					err = checkPlacement(partitions, sizes, rackOf)
				}
				if err != nil {
					t.Errorf("racks of %v, %d partitions with %d replicas: %v", sizes, count, factor, err)
				}
			}
		}
	}
}

func checkPlacement(partitions [][]int32, sizes, rackOf []int) error {
	brokers, factor := len(rackOf), len(partitions[0])
	leads, holds, racksLead := make([]int, brokers), make([]int, brokers), make([]int, len(sizes))
	sets, successions := map[string]bool{}, map[[2]int32]bool{}
	for _, replicas := range partitions {
		leads[replicas[0]]++
		racksLead[rackOf[replicas[0]]]++
		racks, set := map[int]bool{}, slices.Compact(slices.Sorted(slices.Values(replicas)))
		for _, id := range replicas {
			holds[id]++
			racks[rackOf[id]] = true
		}
		if len(set) != factor || len(racks) != min(factor, len(sizes)) {
			return fmt.Errorf("a partition is on %v", replicas)
		}
		sets[fmt.Sprint(set)] = true
		successions[[2]int32{replicas[0], replicas[min(1, factor-1)]}] = true
	}
	spread := func(counts []int) int { return slices.Max(counts) - slices.Min(counts) }
	for rack, size := range sizes {
		if first := slices.Index(rackOf, rack); spread(holds[first:first+size]) > 1 {
			return fmt.Errorf("the brokers hold %v, which is uneven in rack %d", holds, rack)
		}
	}
	equalRacks := spread(sizes) == 0
	hasChoice := equalRacks && brokers >= 6 && factor > 1 && len(partitions) > brokers
	switch {
	case spread(leads) > 1 || equalRacks && spread(racksLead) > 1:
		return fmt.Errorf("the brokers lead %v", leads)
	case equalRacks && spread(holds) > 2:
		return fmt.Errorf("the brokers hold %v", holds)
	case hasChoice && (len(sets) <= brokers || len(successions) <= 2*brokers):
		return fmt.Errorf("there are %d sets of replicas, and %d pairs of a leader and its successor", len(sets), len(successions))
	}
	return nil
}

func TestPartitionsThatAreAddedOneByOneGetDifferentLeaders(t *testing.T) {
	k := newCluster(t, 1, nil)
	for id := range int32(9) {
		k.join(id, 1, fmt.Sprint("rack", id%3))
	}
	k.answer(createRequest("t", 1, 3))
	for count := int32(2); count <= 9; count++ {
		k.answer(&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopics{{Name: "t", Count: count}}})
	}
	leaders := map[int32]bool{}
	for _, p := range k.log.committed.Topic("t").Partitions {
		leaders[p.Leader] = true
	}
	if len(leaders) != 9 {
		t.Errorf("only the brokers %v lead", slices.Sorted(maps.Keys(leaders)))
	}
}
