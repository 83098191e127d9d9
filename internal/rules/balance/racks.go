package balance

import (
	"fmt"
	"slices"
)

// The rack of a broker without broker.rack is unknown. If it counted as a rack of its own, it would take replicas out of the real ones.

// HasRacks reports whether the brokers name several racks. With only one, those without a rack are the best guess at a second.
func HasRacks(brokers []Broker) bool {
	first := ""
	for _, b := range brokers {
		switch {
		case first == "":
			first = b.Rack
		case b.Rack != "" && b.Rack != first:
			return true
		}
	}
	return false
}

func (m *model) numberRacks() {
	numbers, open, racked := make(map[string]int32), make(map[int32]bool), HasRacks(m.Brokers)
	for i := range m.brokers {
		b := &m.brokers[i]
		if _, known := numbers[b.Rack]; !known {
			numbers[b.Rack] = int32(len(numbers))
		}
		b.rack, b.rackless = numbers[b.Rack], racked && b.Rack == ""
		if b.State != Drain && i < len(m.Brokers) && !b.rackless {
			open[b.rack] = true
		}
		if b.rackless && b.Unfit == "" && b.Presence == Up && b.State <= Fill {
			b.Unfit = fmt.Sprintf("held, because broker %d has no broker.rack in a cluster with racks; set it and restart the broker", b.ID)
		}
	}
	m.racks, m.open = len(numbers), len(open)
}

// keepsRacks reports whether a step leaves the partition in as many racks as before, or in all that remain after the drains.
func (m *model) keepsRacks(slots []replicaSlot, s step) bool {
	if m.racksGained(slots, s) >= 0 {
		return true
	}
	racks := m.racksOf(slots)
	rackless := func(on replicaSlot) bool { return m.brokers[on.broker].rackless }
	if !rackless(slots[s.position]) && slices.ContainsFunc(slots, rackless) { // that replica cannot stand in for a rack
		racks--
	}
	return racks > m.open
}
