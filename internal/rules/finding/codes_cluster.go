package finding

import "time"

// The findings about the cluster's metadata. View.Evaluate has their rules.

// electionDelay outlasts the election of a controller and of the leaders that its node had.
const electionDelay = 10 * time.Second

const removeVoter = "`millrace kafka-metadata-quorum --bootstrap-server ADDRESS remove-controller --controller-id {node} " +
	"--controller-directory-id {directory}`"

var (
	// Verdict: harmless.
	NodeDown = define(Kind{
		Code:     "node.down",
		Severity: Warning,
		Delay:    electionDelay,
		Meaning: "A broker is fenced, or the leader of the metadata quorum has lost contact with a controller. For 5 minutes after a clean " +
			"shutdown this is a note.",
		Remedy: "Start node {node}. If it runs, its log says why it cannot join. If a broker without replicas has been decommissioned, " +
			"unregister it: `millrace kafka-cluster unregister --bootstrap-server ADDRESS --id {node}`.",
		Alert: Alert{
			Name: "MillraceBrokerFenced", Pending: 10 * time.Minute,
			Metric: "max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) > 0",
		},
	})
	// Verdict: harmless.
	QuorumNoLeader = define(Kind{
		Code:     "quorum.no_leader",
		Severity: Error,
		Delay:    electionDelay,
		Meaning: "A node knows of no leader of the metadata quorum. Without an active controller, partition leaders cannot be elected and " +
			"topics cannot be changed.",
		Remedy: "Start the controllers that are down, and check that all nodes reach them.",
		Alert: Alert{
			Name: "MillraceNoController", Pending: 2 * time.Minute,
			Metric: "sum by (job, namespace) (kafka_controller_kafkacontroller_activecontrollercount) == 0",
		},
	})
	// Verdict: harmless.
	QuorumVoterLost = define(Kind{
		Code:     "quorum.voter_lost",
		Severity: Error,
		Delay:    Interval,
		Meaning: "A controller runs on a new disk, but the voter set still has the directory id of its previous disk. The quorum counts that " +
			"voter as lost.",
		Remedy: "Restart node {node} with controller.quorum.auto.join.enable=true, and replace no other controller until then. Or run " + removeVoter +
			", and then on that node `millrace kafka-metadata-quorum --bootstrap-server ADDRESS --command-config FILE add-controller`.",
	})
	// Verdict: harmless.
	QuorumNoMargin = define(Kind{
		Code:     "quorum.no_margin",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning: "A voter is down, and the quorum would not survive the loss of another one. Removing the unavailable voter from the voter set " +
			"would let the quorum survive one more failure.",
		Remedy: "Start node {node}. If it has been decommissioned, remove it from the voter set: " + removeVoter + ".",
	})
	// Verdict: harmless.
	PartitionNoLeader = define(Kind{
		Code:     "partition.no_leader",
		Severity: Error,
		Delay:    electionDelay,
		Meaning:  "A partition has no leader, so clients can neither write to it nor read from it.",
		Remedy:   "Start a broker that has a replica; `millrace topic describe {topic}` lists them. If they run, their logs say what is wrong.",
		Alert: Alert{
			Name: "MillracePartitionsOffline", Pending: time.Minute,
			Metric: "max by (job, namespace) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0",
		},
	})
	// Verdict: harmless.
	PartitionBelowMinISR = define(Kind{
		Code:     "partition.below_min_isr",
		Severity: Error,
		Delay:    electionDelay,
		Meaning:  "A partition has fewer in-sync replicas than min.insync.replicas, so writes with acks=all are rejected.",
		Remedy: "Start the brokers that are down. If all run, repair the network to the leader. Stopping the leader's node lets an " +
			"eligible follower take over, but can lose acks=1 records, and takes its partitions with min.insync.replicas=1 offline. " +
			"A lower min.insync.replicas would accept writes that one more failure can lose.",
		Alert: Alert{
			Name: "MillraceUnderMinISR", Pending: 2 * time.Minute,
			Metric: "kafka_server_replicamanager_underminisrpartitioncount > 0",
		},
	})
	// Verdict: harmless.
	PartitionUnderReplicated = define(Kind{
		Code:     "partition.under_replicated",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning:  "A replica on a running broker is not in the ISR. For 5 minutes after a clean shutdown of that broker this is a note.",
		Remedy:   "Check that the broker reaches the leader, and that its disk works and keeps up. Its log says why it is not replicating.",
		Alert: Alert{
			Name: "MillraceUnderReplicated", Pending: 15 * time.Minute,
			Metric: "sum by (job, namespace) (kafka_server_replicamanager_underreplicatedpartitions) > 0",
		},
	})
	// Verdict: setting unclean.leader.election.enable: By default, a partition without an in-sync or eligible replica waits.
	PartitionUncleanElection = define(Kind{
		Code:     "partition.unclean_election",
		Severity: Error,
		Meaning:  "An out-of-sync replica became the leader within the last hour. Acknowledged records may be lost.",
		Remedy: "Check what the applications of {topic} have lost, and then mute the finding: " +
			"`millrace cluster mute partition.unclean_election topic/{topic} --for 1h`.",
		Alert: Alert{Name: "MillraceUncleanElection"},
	})
	// Verdict: harmless.
	BalanceBlocked = define(Kind{
		Code:     "balance.blocked",
		Severity: Warning,
		Delay:    time.Minute,
		Meaning: "The balancer needs to reassign replicas but cannot. This is a note during a rolling restart, and while all moves wait " +
			"for a temporary cause, such as a lagging replica, an unavailable broker or another reassignment.",
		Remedy: "Fix the reported cause. `millrace cluster balance` lists all pending reassignments.",
	})
	// Verdict: harmless.
	BalanceOff = define(Kind{
		Code:     "balance.off",
		Severity: Note,
		Meaning:  "Balancing is off in a cluster of several brokers. New brokers stay empty, and full disks are not relieved.",
		Remedy: "`millrace cluster balance --plan` shows how well balanced the cluster is, and `millrace cluster balance --mode needed` turns " +
			"balancing on.",
	})
	// Verdict: harmless.
	ClusterMixedReleases = define(Kind{
		Code:     "cluster.mixed_releases",
		Severity: Warning,
		Delay:    time.Minute,
		Meaning: "The nodes run different releases, and new features are unavailable until the oldest is upgraded. For 5 minutes after any node " +
			"shuts down or starts, the severity is only a note.",
		Remedy: "Finish the upgrade: restart the remaining nodes with the new release, one at a time.",
	})
	// Verdict: harmless.
	ServiceSilent = define(Kind{
		Code:     "service.silent",
		Severity: Error,
		Meaning:  "A service that has reported to the cluster has sent nothing for 45 s. For 5 minutes after a clean shutdown this is a note.",
		Remedy: "Start the service. If it runs, its log says why it cannot report. If it has been decommissioned, " +
			"run `millrace cluster forget {service}`.",
	})
)
