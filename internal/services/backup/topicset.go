package backup

import (
	"math/big"
	"slices"
)

// topicTable numbers the topics of many sets.
type topicTable struct {
	names []string
	bit   map[string]int // the index in names
}

// topicSet takes a bit for each topic, because each of 100,000 lost packs may affect thousands.
type topicSet struct {
	table *topicTable
	bits  big.Int
}

func (s *topicSet) add(topic string) {
	t := s.table
	bit, known := t.bit[topic]
	if !known {
		bit = len(t.names)
		t.bit[topic] = bit
		t.names = append(t.names, topic)
	}
	s.bits.SetBit(&s.bits, bit, 1)
}

func (s *topicSet) empty() bool { return s.bits.Sign() == 0 }

func (s *topicSet) sorted() (names []string) {
	for bit := range s.bits.BitLen() {
		if s.bits.Bit(bit) == 1 {
			names = append(names, s.table.names[bit])
		}
	}
	slices.Sort(names)
	return names
}
