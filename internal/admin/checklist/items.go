package checklist

import "github.com/millrace-io/millrace/internal/rules/finding"

//go:generate go test . -run ^TestPage$ -update

// sections is the checklist. `go generate` writes docs/operate/production-checklist.md from it.
var sections = []struct {
	title string
	items []item
}{
	{"Machines", []item{{
		id: "nodes", check: checkNodeCount,
		text: "The cluster has at least three brokers and three controllers, which may be " +
			"[combined](deployment.md#combined-or-dedicated-controllers).",
		fix: "Add nodes.",
	}, {
		id: "hosts",
		text: "The machines are [sized](deployment.md#how-many-nodes) for the load, and have [suitable " +
			"disks](deployment.md#choosing-disks).",
		fix: "Run `millrace plan`, and `millrace doctor --host` on each machine.",
	}, {
		id: "process-manager",
		text: "Nodes run under [systemd](../start/install.md#as-a-systemd-service) or [Kubernetes](kubernetes.md), and the services " +
			"run as [separate processes](../start/limits.md#services).",
		fix: "Use `millrace server`, not `millrace up`.",
	}, {
		id:   "timeouts",
		text: "On machines that pause or are short of CPU, the [failure detection timeouts](cluster.md#node-failures) are raised.",
		fix:  "Raise `controller.quorum.fetch.timeout.ms` and `broker.session.timeout.ms`.",
	}}},
	{"Durability and high availability", []item{{
		id: "replication-defaults", check: onNodes(finding.CheckReplication),
		text: "New topics, including the internal ones, get three replicas and need two in sync. The dynamic `min.insync.replicas` " +
			"[overrides `server.properties`](operations.md#dynamic-configs-override-the-file).",
		fix: "On all nodes, set each `replication.factor` to 3, and `min.insync.replicas` and each `min.isr` to 2. Run `millrace config " +
			"set cluster min.insync.replicas=2`.",
	}, {
		id: "topic-replicas", check: checkTopicReplicas,
		text: "Existing topics [have three replicas](cluster.md#reassign-partitions), and need two in sync.",
		fix:  "Raise their replication factor, and keep `min.insync.replicas` below it.",
	}, {
		id:   "producers",
		text: "Producers wait for all in-sync replicas, and clients list several bootstrap servers.",
		fix:  "Set `acks=all` and `enable.idempotence=true`.",
	}, {
		id: "durability", check: checkDurability,
		text: "No topic or default [risks acknowledged records](operations.md#durability-and-fsync).",
		fix:  "Keep the defaults `durability=disk` and `unclean.leader.election.enable=false`.",
	}, {
		id: "racks", check: checkRacks,
		text: "A cluster that [spans availability zones](deployment.md#choosing-settings) tolerates the loss of one.",
		fix:  "Set `broker.rack`, and spread voters and replicas over three racks.",
	}, {
		id:   "retention",
		text: "Retention fits the disks, and outlasts the longest consumer outage that you expect.",
		fix:  "Set `retention.ms` and `retention.bytes`.",
	}, {
		id:   "deletion-protection",
		text: "Important topics cannot be deleted by accident.",
		fix:  "Set `deletion.protection.enable=true` on them.",
	}, {
		id: "snapshots", check: onNodes(finding.CheckSnapshots), conditional: true,
		text: "If volumes can be [restored from snapshots](operations.md#restoring-a-broker-from-a-disk-snapshot), brokers do not " +
			"trust their logs after an unclean shutdown.",
		fix: "Set `unclean.shutdown.trust.enable=false`.",
	}}},
	{"Security", []item{{
		id: "tls", check: onNodes(finding.CheckTLS),
		text: "All listeners use [TLS](access.md#tls), including the [inter-broker and controller " +
			"listeners](access.md#inter-node-authentication).",
		fix: "Use `SASL_SSL` or `SSL`, and `https` in `http.listeners`. Change a running cluster in the steps of " +
			"`docs/operate/security-changes.md`.",
	}, {
		id: "authentication", check: onNodes(finding.CheckAuthentication),
		text: "All listeners authenticate with mTLS or [SASL](access.md#sasl-plain-and-scram).",
		fix:  "Use `SASL_SSL`, or `SSL` with `ssl.client.auth=required`. For OAUTHBEARER, set `sasl.oauthbearer.jwks.endpoint.url`.",
	}, {
		id: "authorizer", check: onNodes(finding.CheckAuthorizer),
		text: "Every node enforces [ACLs](access.md#access-control-lists).",
		fix: "Grant the ACLs that clients need. Then set `authorizer.class.name`, unset `allow.everyone.if.no.acl.found` and " +
			"`authorizer.learning`, and remove `User:ANONYMOUS` from `super.users`.",
	}, {
		id: "wildcard-acls", check: checkWildcards,
		text: "No ACL lets everyone use a prefix or all resources of a type, or administer anything.",
		fix:  "Grant ACLs to single users, and then run `millrace acl remove`.",
	}, {
		id: "tenants",
		text: "Each application has its own user. Shared clusters have [quotas](quotas.md), [topic policies, and ACLs in the HTTP " +
			"services](multi-tenancy.md).",
		fix: "Review `millrace client list` and `millrace quota list`.",
	}, {
		id: "certificates", check: checkCertificates,
		text: "No certificate or CA [expires soon](health.md#certificates).",
		fix:  "Renew it, or remove a CA that is unused.",
	}, {
		id: "service-tls", check: onServices(httpServices, finding.CheckTLS),
		text: "The [HTTP services](access.md#services) and the console use TLS.",
		fix:  "Use `https` in their `listeners`.",
	}, {
		id: "service-authentication", check: checkServiceAuthentication,
		text: "The HTTP services and the [console](console-access.md) require authentication.",
		fix:  "Set `authentication.method`. In a Connect worker, set `rest.extension.classes` and keep `connect.protocol=sessioned`.",
	}, {
		id: "connect-files", check: onServices(workers, finding.CheckFileAccess),
		text: "Connect's [file access is restricted](../connect/connect.md#rest-api-security).",
		fix: "Set `file.connectors.directories` to directories without secrets, and `config.providers.NAME.param.allowed.paths` to " +
			"the absolute paths of the connectors' secrets.",
	}, {
		id: "connect-passwords", check: onServices(workers, finding.CheckPasswords),
		text: "The passwords of connectors come from [config providers](../connect/connect.md#config-providers).",
		fix:  "Replace each with a reference such as `${file:PATH:KEY}`.",
	}, {
		id: "connect-credentials", check: onServices(workers, finding.CheckCredentials), conditional: true,
		text: "Connectors [do not inherit the worker's credentials](multi-tenancy.md#connect), unless one team owns the Connect " +
			"cluster.",
		fix: "Give each connector credentials. Then set `connector.client.credentials.inherit=false`, and remove the worker's " +
			"`producer.*` and `consumer.*` credentials.",
	}, {
		id:   "encryption-at-rest",
		text: "Data is encrypted at rest, if you need that.",
		fix:  "Encrypt the volumes and buckets.",
	}}},
	{"Monitoring", []item{{
		id:   "alerts",
		text: "Prometheus scrapes every broker and controller, and has the [supplied alerts](operations.md#what-to-watch).",
		fix:  "Set `http.listeners`, and load `alerts.yml`.",
	}, {
		id:   "lag-alerts",
		text: "Important applications have an alert on [consumer lag](../use/groups.md#lag).",
		fix:  "Alert on `kafka_consumergroup_lag_seconds_max`.",
	}, {
		id: "health", check: checkHealth,
		text: "The [health checks](health.md) pass from the clients' network.",
		fix:  "Follow the remedies that `millrace doctor` prints.",
	}, {
		id: "wal-limit",
		text: "Each PostgreSQL server with CDC [limits the WAL](../connect/capture.md#the-replication-slot) that a replication slot " +
			"may retain.",
		fix: "Set `max_slot_wal_keep_size`.",
	}}},
	{"Recovery and upgrades", []item{{
		id: "backup", check: checkBackup,
		text: "A [backup](backup-service.md) of all topics, except those of `--exclude`, runs continuously.",
		fix:  "Run `millrace backup run` as a user in `backup.principals`. `--topics '.*'` replaces its previous selection.",
	}, {
		id:   "restore",
		text: "You have [restored the backup](backup.md#restore-a-lost-cluster) once.",
		fix:  "Restore it into an empty cluster.",
	}, {
		id:   "lifecycle-rules",
		text: "No lifecycle rule expires or archives current objects of the backup or of tiered storage.",
		fix:  "Review the rules of the buckets.",
	}, {
		id: "disaster-recovery",
		text: "You have a [disaster recovery](disaster-recovery.md) plan, and any [standby](../move/standby.md) or " +
			"[mirror](../move/failover.md#check-that-you-can-fail-over) is ready to fail over.",
		fix: "Rehearse the plan, and run `millrace link status` or `millrace mirror status`.",
	}, {
		id:   "rolling-restart",
		text: "Your applications tolerate a [rolling restart](../start/install.md#upgrades).",
		fix:  "Run `millrace cluster roll` under your own load.",
	}, {
		id:   "node-failure",
		text: "The cluster [survives the loss of a node](cluster-test.md).",
		fix:  "Kill a node while `millrace cluster test` runs.",
	}}},
}
