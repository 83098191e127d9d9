// Package effects warns of requests that a cluster accepts, but that delete records or probably do not do what the user means.
//
// Commands and the console call it before a change, and in dry runs. A warning never stops a change, so the reads of this package add
// no permission to those that the change needs. Warnings are sentences without a capital letter or a final period, as errors are.
package effects

import (
	"fmt"
	"time"
)

// timeout bounds how long the reads for a warning can delay a change.
const timeout = 5 * time.Second

// Preview is what a change will do.
type Preview struct {
	Warnings []string
	NoChange bool // the change only deletes settings that are not set
	// KeepsLess says that some existing topic then keeps fewer records, now or later, or that this is unknown.
	KeepsLess bool
}

func (p *Preview) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}
