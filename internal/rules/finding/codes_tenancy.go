package finding

// The findings about a cluster that several teams share.
var (
	// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without authentication.
	ConnectInheritsCredentials = define(Kind{
		Code:     "connect.inherits_credentials",
		Severity: Warning,
		Meaning: "A worker has security settings for the clients of connectors, but no credentials among them. A connector without its own " +
			"credentials therefore acts as the worker, whereas it would fail on Apache Kafka.",
		Remedy: "Give each connector its credentials, and set connector.client.credentials.inherit=false in the worker's file. " +
			"Set it to true if connectors are meant to act as the worker.",
	})
	// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without authentication.
	ConnectUnsignedRequests = define(Kind{
		Code:     "connect.unsigned_requests",
		Severity: Warning,
		Meaning:  "A worker's REST API requires authentication, but anyone who reaches it can write task configurations, because workers do not sign them.",
		Remedy:   "Set connect.protocol=sessioned on all workers of the group.",
	})
	// Verdict: exception: A listener keeps its address, because loopback would cut its clients off while local probes pass.
	AccessWildcardACL = define(Kind{
		Code:     "access.wildcard_acl",
		Severity: Warning,
		Meaning: "An ACL for User:* lets every user administer a schema registry or a Connect cluster, operate all connectors, or read their " +
			"secrets. It is a note if the ACL names one user and all topics or groups.",
		Remedy: "Replace the ACL with ACLs for single users and prefixes, unless it belongs to a backup or a standby, which must read all topics.",
	})
	// Verdict: harmless.
	AccessInactiveACL = define(Kind{
		Code:     "access.inactive_acl",
		Severity: Warning,
		Meaning: "An ACL matches no client. Either its host is not a valid network, or it allows a network and comes from a cluster that " +
			"ignored networks: Millrace 0.10.0 or Apache Kafka 4.3, or an earlier release. It stays inactive so that an upgrade gives nobody access.",
		Remedy: "If the ACL is still intended, create it again with `millrace acl allow` and a valid --host. Otherwise delete it with " +
			"`millrace acl remove`.",
	})
	// Verdict: harmless.
	TopicPolicyViolated = define(Kind{
		Code:        "topic.policy_violated",
		Severity:    Warning,
		Meaning:     "A topic violates a topic policy. The topic is older than the rule, or was changed by a link, a reassignment or a broker default.",
		Remedy:      "Change the topic or the policy. The topic keeps working meanwhile.",
		OnlyClients: true,
	})
	// Verdict: harmless.
	TopicNoRegistry = define(Kind{
		Code:     "topic.no_registry",
		Severity: Error,
		Meaning: "A topic has a contract or schema validation, but a broker has no schema registry. It rejects the topic's records, or with " +
			"contract.mode=report stores them unchecked.",
		Remedy:      "Set confluent.schema.registry.url on every broker, or turn off schema validation for the topic.",
		OnlyClients: true,
	})
)
