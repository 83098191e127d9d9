package finding

import (
	"time"
)

// LinkStandbyNotReady is raised only by links in standby mode.
var LinkStandbyNotReady = define(Kind{
	Code:     "link.standby_not_ready",
	Severity: Warning,
	Delay:    time.Minute,
	Meaning:  "A failover to a standby cluster would lose more than the last minute of changes, or both clusters accept writes.",
	Remedy:   "`millrace link status {link}` lists each cause and its remedy. If the link is paused, run `millrace link resume {link}`.",
})
