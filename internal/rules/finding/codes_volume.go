package finding

import "time"

// DiskSaturated is the finding of a volume at its limit. DiskSlow is about rare long fsyncs, which an idle disk can have too.
// Verdict: harmless.
var DiskSaturated = define(Kind{
	Code:     "disk.saturated",
	Severity: Warning,
	Delay:    5 * time.Minute,
	Meaning:  "The volume of a log directory is the bottleneck: the broker spends over half of its time waiting for fsyncs that take more than 25 ms.",
	Remedy: "Raise the provisioned throughput or IOPS of the volume of {dir}, whichever is at its limit, and check the instance's own limits. " +
		"Otherwise use a faster disk, or add a broker.",
})
