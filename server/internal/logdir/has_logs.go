package logdir

import "slices"

// HasLogs reports whether Set.Load has found a log in any directory. Call it before the first Claim.
func (s Set) HasLogs() bool {
	return slices.ContainsFunc(s, func(d *Dir) bool { return len(d.found) > 0 })
}
