package finding

// The findings that a client raises. internal/admin/health has their checks, and the console those about groups.

var (
	// Verdict: harmless.
	NodeUnreachable = define(Kind{
		Code:     "node.unreachable",
		Severity: Error,
		Meaning:  "The cluster lists a broker, but this client cannot reach it at its advertised address.",
		Remedy: "Start broker {node} if it is down. If it runs, set advertised.listeners of broker {node} to an address that its clients " +
			"can reach, or let them reach this one.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	NodeAddressShared = define(Kind{
		Code:        "node.address_shared",
		Severity:    Warning,
		Meaning:     "Two brokers advertise the same address, so clients reach only one of them.",
		Remedy:      "Give each broker its own address in advertised.listeners, unless a proxy there routes the requests.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	AccessUsersDiffer = define(Kind{
		Code:     "access.users_differ",
		Severity: Warning,
		Meaning:  "Only some nodes have a SCRAM user, because the controllers were formatted with different --add-scram options.",
		Remedy: "`millrace user add {user}` sets a new password on all nodes; add --password-stdin to keep the current one. " +
			"If the user is unwanted, then run `millrace user remove {user}`.",
		OnlyClients: true,
	})
	// Verdict: exception: A listener keeps its address, because loopback would cut its clients off while local probes pass.
	AccessNoLogin = define(Kind{
		Code:     "access.no_login",
		Severity: Warning,
		Meaning:  "A listener accepts clients from other machines without authentication. It is a note if the listener uses TLS.",
		Remedy: "Set SASL_SSL in listener.security.protocol.map, or SSL with ssl.client.auth=required. " +
			"Otherwise let only trusted machines reach the broker.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	AccessCertificateExpires = define(Kind{
		Code:     "access.certificate_expires",
		Severity: Warning,
		Meaning: "A certificate or CA of a node, link, service or connector has expired, or expires within 30 days and is in the last " +
			"quarter of its validity period. It is a warning only for the keystore of a node's listener.",
		Remedy: "Put a new certificate into the keystore or truststore that the finding names, or remove a CA that is unused. " +
			"Nodes, services and connectors load both without a restart. If the finding stays, their log says why the new file is not used.",
	})
	// Verdict: harmless.
	SettingsReplicationFactor = define(Kind{
		Code:     "settings.replication_factor",
		Severity: Error,
		Meaning: "A replication factor is above the number of brokers. With default.replication.factor, topics cannot be created with the " +
			"default. With offsets.topic.replication.factor, no consumer group works on Apache Kafka.",
		Remedy:      "Start the other brokers. If the cluster is meant to have no more, set {setting} to the number of brokers.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	SettingsOffsetsReplicas = define(Kind{
		Code:     "settings.offsets_replicas",
		Severity: Warning,
		Meaning: "__consumer_offsets has fewer replicas than offsets.topic.replication.factor, and there are enough brokers for more. It is a " +
			"note while balancing is enabled, because the balancer adds the replicas.",
		Remedy:      "`millrace cluster balance --mode needed` adds the replicas. On Apache Kafka, add them with kafka-reassign-partitions.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	SettingsMinISR = define(Kind{
		Code:     "settings.min_isr",
		Severity: Warning,
		Meaning: "min.insync.replicas is above default.replication.factor, so acks=all on new topics waits for fewer replicas than " +
			"min.insync.replicas.",
		Remedy:      "Set default.replication.factor above min.insync.replicas.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	TopicSingleReplica = define(Kind{
		Code:     "topic.single_replica",
		Severity: Warning,
		Meaning: "A topic has partitions with one replica in a cluster of several brokers, so the loss of one disk loses records. " +
			"It is not reported if the brokers set default.replication.factor=1.",
		Remedy:      "`millrace topic alter {topic} --replication-factor 2` adds a replica. With three brokers or more, choose 3.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	GroupRebalancing = define(Kind{
		Code:     "group.rebalancing",
		Severity: Note,
		Meaning:  "A rebalance is waiting for a member that is busy or has crashed. Only the console watches for this.",
		Remedy: "Restart the member that has stopped polling. `millrace group members {group}` lists the members and their hosts; " +
			"look in their application logs for a crash or an exceeded max.poll.interval.ms.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	GroupFallingBehind = define(Kind{
		Code:        "group.falling_behind",
		Severity:    Note,
		Meaning:     "A group consumes records more slowly than they are produced, so its lag grows. Only the console watches for this.",
		Remedy:      "Add members, or make them faster; `millrace group describe {group}` shows the lag of each partition.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	GroupNotRead = define(Kind{
		Code:        "group.not_read",
		Severity:    Note,
		Meaning:     "A group has lag in partitions that are assigned to none of its members. Only the console watches for this.",
		Remedy:      "Start the group's consumers. If the group is no longer used, run `millrace group delete {group}`.",
		OnlyClients: true,
	})
)
