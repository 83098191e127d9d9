package pipeline

import "encoding/binary"

var dropFilter = filter{"drop", "Leaves the event out.", []option{
	{"percentage", aNumber, "100", "The share of events to drop. The same record always gets the same decision."},
}, newDrop}

func newDrop(a *arguments) run {
	if a.step.common != nil {
		a.caution(a.plugin.Start, "As in Logstash, drop adds and removes no fields or tags. Put a mutate after it.")
	}
	share, seed := a.number("percentage")/100, a.seed()
	return func(e *event) bool {
		if e.dropped = share >= 1; !e.dropped {
			random := e.random(seed)
			e.dropped = float64(binary.BigEndian.Uint32(random[:]))/(1<<32) < share
		}
		return false
	}
}
