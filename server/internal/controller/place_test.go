package controller

import (
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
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
