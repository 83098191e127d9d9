package finding

// The connections and the clock of a node.
var (
	// Verdict: harmless.
	NodeConnectionLimit = define(Kind{
		Code:     "node.connection_limit",
		Severity: Error,
		Delay:    ReportEvery + Interval, // so that a single notice is no finding
		Meaning:  "A listener has as many connections as max.connections or the file descriptor limit allows, so new clients wait.",
		Remedy: "Stop the application that leaks connections, and set max.connections.per.ip. If the connections are needed, raise " +
			"max.connections or the file descriptor limit (ulimit -n, LimitNOFILE) of node {node}.",
	})
	// Verdict: harmless.
	NodePeerUnreachable = define(Kind{
		Code:     "node.peer_unreachable",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning:  "A node cannot connect to another node that is running, or cannot authenticate with it.",
		Remedy:   "Check the advertised address of node {peer}, the network between the two nodes, and their certificates and credentials.",
	})
	// Verdict: harmless.
	NodeClockSkew = define(Kind{
		Code:     "node.clock_skew",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning: "The clock of a node differs from those of most others by over 10 s. The node applies retention too early or too late, " +
			"and may reject records with INVALID_TIMESTAMP.",
		Remedy: "Synchronize the clock of node {node} with NTP.",
	})
)

// The warnings in the log of a node that need an operator.
var (
	// Verdict: harmless.
	NodeOperationFailing = define(Kind{
		Code:     "node.operation_failing",
		Severity: Warning,
		Meaning:  "An operation that is retried has failed at least three times, over at least a minute.",
		Remedy:   "Fix the reported cause. The finding clears some minutes after the last failure.",
	})
	// Verdict: harmless.
	NodeWarningLogged = define(Kind{
		Code:     "node.warning_logged",
		Severity: Warning,
		Meaning: "Within the last hour, a node has logged an event that an operator should review, such as a possible loss of records. " +
			"It is a note if a documented procedure also causes the event.",
		Remedy: "Read that line in the log of node {node}. The finding clears an hour after the last such line.",
	})
	// Verdict: harmless.
	NodeSettingIgnored = define(Kind{
		Code:     "node.setting_ignored",
		Severity: Note,
		Meaning:  "A setting did not take effect when the node started.",
		Remedy:   "Correct or remove the setting, and restart node {node}.",
	})
	// Verdict: exception: A listener keeps its address, because loopback would cut its clients off while local probes pass.
	AccessUnprotected = define(Kind{
		Code:     "access.unprotected",
		Severity: Warning,
		Meaning:  "A node does not enforce its ACLs, accepts unsigned tokens, or lets other local users read its metadata log.",
		Remedy:   "Correct the setting or the file permissions that the finding names, and restart node {node}.",
	})
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	DiskStrayLog = define(Kind{
		Code:     "disk.stray_log",
		Severity: Note,
		Meaning:  "A node has marked a log as stray, and will never delete it automatically. The log uses disk space.",
		Remedy: "The log can be the only copy of some records. When they are no longer needed, run `millrace log strays --delete {dir}` " +
			"on the machine of node {node}. If the name does not end with -stray, fix the error that the finding shows, and restart the node.",
	})
)
