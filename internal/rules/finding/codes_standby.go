package finding

import (
	"time"
)

// LinkStandbyNotReady is raised only by links in standby mode.
// Verdict: harmless.
var LinkStandbyNotReady = define(Kind{
	Code:     "link.standby_not_ready",
	Severity: Warning,
	Delay:    time.Minute,
	Meaning:  "A failover to a standby cluster would lose more than the last minute of changes, or both clusters accept writes.",
	Remedy:   "`millrace link status {link}` lists each cause and its remedy. If the link is paused, run `millrace link resume {link}`.",
})

// LinkUnverified announces what the checks of a later promotion cannot decide.
// Verdict: harmless.
var LinkUnverified = define(Kind{
	Code:     "link.unverified",
	Severity: Note,
	Delay:    2 * time.Minute,
	Meaning:  "A link cannot verify something that a promotion depends on, for example because it lacks a permission at its source.",
	Remedy:   "`millrace link status {link}` lists each doubt. Resolve it before you promote.",
})

// ConnectorPositionAhead is raised by the coordinator of a link, because a worker cannot tell that records are missing.
// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
var ConnectorPositionAhead = define(Kind{
	Code:     "connector.position_ahead",
	Severity: Warning,
	Meaning:  "A forced promotion has kept the offsets of source connectors without all their records. The connectors skip those records.",
	Remedy:   "Take a new snapshot, or reset the connectors' offsets. Then run `millrace link alter {link} --unset link.connectors.ahead`.",
})
