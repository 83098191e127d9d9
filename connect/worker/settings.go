package worker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

// The settings of a worker, with Kafka's names and defaults. Those of its clients are passed on to them.
var (
	keyBootstrap = connect.Optional("bootstrap.servers", "localhost:9092", "The brokers for the first connection.")
	keyGroup     = connect.Optional("group.id", "",
		"The name of the Connect cluster. It selects distributed mode, unless offset.storage.file.filename is set.")
	keyKeyConverter    = connect.Optional("key.converter", "", "The default converter for record keys.")
	keyValueConverter  = connect.Optional("value.converter", "", "The default converter for record values.")
	keyHeaderConverter = connect.Optional("header.converter", "org.apache.kafka.connect.storage.SimpleHeaderConverter",
		"The default converter for record headers.")
	keyListeners = connect.Optional("listeners", []string{"http://:8083"}, "The URLs on which the REST API listens. "+
		"If neither this nor rest.extension.classes is set, it refuses callers on other machines.")
	keyAdvertisedHost = connect.Optional("rest.advertised.host.name", "", "The host by which other workers reach the REST API.")
	keyAdvertisedPort = connect.Optional("rest.advertised.port", 0, "The port by which other workers reach the REST API.")
	keyFlushInterval  = connect.Optional("offset.flush.interval.ms", time.Minute, "The interval between offset commits.", connect.AtLeast(1))
	keyFlushTimeout   = connect.Optional("offset.flush.timeout.ms", 5*time.Second, "How long an offset commit may take.", connect.AtLeast(1))
	keyGraceful       = connect.Optional("task.shutdown.graceful.timeout.ms", 5*time.Second, "How long tasks may take to stop.", connect.AtLeast(0))
	keyOffsetFile     = connect.Optional("offset.storage.file.filename", "", "The file for a standalone worker's source offsets.")
	keyCrashFile      = connect.Optional("worker.crash.file", "", "The file in which a standalone worker counts its crashes.")
	keyTopicCreation  = connect.Optional("topic.creation.enable", true, "Whether a source's topic.creation.* settings create its topics.")
	keyTopicTracking  = connect.Optional("topic.tracking.enable", true, "Whether workers record which topics each connector uses.")
	keyTopicReset     = connect.Optional("topic.tracking.allow.reset", true, "Whether the REST API may reset a connector's list of topics.")
	keyMemory         = connect.Optional("memory.budget.bytes", int64(256<<20),
		"The memory for records in flight, shared by all tasks. No task can reserve more.", connect.AtLeast(1<<20))
	keyViewState = connect.Optional("view.state.bytes", int64(view.DefaultStateBytes),
		"The memory for the state of all views that follow their sources. Beyond it, a resident view reruns its query, and a stored view blocks.",
		connect.AtLeast(0))
	keyConfigTopic      = connect.Optional("config.storage.topic", "", "The topic for the configurations of connectors.")
	keyConfigReplicas   = connect.Optional[int16]("config.storage.replication.factor", 3, "The replication factor of config.storage.topic.")
	keyOffsetTopic      = connect.Optional("offset.storage.topic", "", "The topic for source offsets.")
	keyOffsetReplicas   = connect.Optional[int16]("offset.storage.replication.factor", 3, "The replication factor of offset.storage.topic.")
	keyOffsetPartitions = connect.Optional("offset.storage.partitions", 25, "The number of partitions of offset.storage.topic.")
	keyStatusTopic      = connect.Optional("status.storage.topic", "", "The topic for the states of connectors and tasks.")
	keyStatusReplicas   = connect.Optional[int16]("status.storage.replication.factor", 3, "The replication factor of status.storage.topic.")
	keyStatusPartitions = connect.Optional("status.storage.partitions", 5, "The number of partitions of status.storage.topic.")
	keyInternalTopics   = connect.Optional("internal.topics.automatic.creation.enable", true,
		"Whether the worker creates its missing internal topics.")
	keySession   = connect.Optional("session.timeout.ms", 10*time.Second, "How long a worker stays in the group without a heartbeat.")
	keyHeartbeat = connect.Optional("heartbeat.interval.ms", 3*time.Second, "The time between heartbeats.")
	keyRebalance = connect.Optional("rebalance.timeout.ms", time.Minute, "How long a rebalance waits for a worker.")
	keyMaxDelay  = connect.Optional("scheduled.rebalance.max.delay.ms", 5*time.Minute,
		"How long a lost worker's tasks wait for its return before they are reassigned.", connect.AtLeast(0))
	keyProtocol = connect.Optional("connect.protocol", "sessioned",
		"The rebalance protocol: sessioned, compatible or eager.", connect.OneOf("sessioned", "compatible", "eager"))
	keyKeyTTL = connect.Optional("inter.worker.key.ttl.ms", time.Hour,
		"The age at which the key that signs requests between workers is replaced.", connect.AtLeast(0))
	keyExactlyOnce = connect.Optional("exactly.once.source.support", "disabled",
		"Exactly-once delivery for sources: disabled, preparing or enabled.", connect.OneOf("disabled", "preparing", "enabled"))
	keyPluginPath     = connect.Optional("plugin.path", "", "Ignored with a warning, because this worker loads no Java plugins.")
	keyClientID       = connect.Optional("client.id", "", "The client id of the worker.")
	keyOverridePolicy = connect.Optional("connector.client.config.override.policy", "All",
		"Which client properties connectors may override: All, None, Principal or Allowlist.")
	keyOverrideList = connect.Optional("connector.client.config.override.allowlist", []string(nil),
		"The client properties that connectors may override under the policy Allowlist.")
	keyInherit = connect.Optional("connector.client.credentials.inherit", true,
		"Whether the Kafka clients of connectors use the worker's credentials when they have none. "+
			"The default is false if the REST API applies Kafka's ACLs.")

	settings = connect.ConfigDef{
		keyBootstrap, keyGroup, keyKeyConverter, keyValueConverter, keyHeaderConverter, keyListeners, keyAdvertisedHost, keyAdvertisedPort,
		keyFlushInterval, keyFlushTimeout, keyGraceful, keyOffsetFile, keyTopicCreation, keyTopicTracking, keyTopicReset, keyMemory, keyViewState,
		keyCrashFile, keyPluginPath, keyInherit,
		keyConfigTopic, keyConfigReplicas, keyOffsetTopic, keyOffsetReplicas, keyOffsetPartitions, keyStatusTopic, keyStatusReplicas,
		keyStatusPartitions, keyInternalTopics, keySession, keyHeartbeat, keyRebalance, keyMaxDelay, keyProtocol, keyKeyTTL,
		keyExactlyOnce, keyClientID, keyOverridePolicy, keyOverrideList, file.Directories,
	}
)

// notOfClients begin keys that belong to the worker or its connectors, and must not reach a Kafka client.
var notOfClients = []string{"config.", "offset.", "status.", "producer.", "consumer.", "admin.", "key.converter", "value.converter", "header.converter", "internal.", "listeners",
	"rest.", "plugin.", "topic.", "task.", "worker.", "connect.", "connector.", "scheduled.", "inter.worker.", "exactly.", "memory.", "group.id", "client.id", "session.timeout.ms",
	"heartbeat.interval.ms", "rebalance.timeout.ms", "access.control.", "admin.listeners", "response.", "metric", "file.connectors.",
	"authentication.", "super.users", tenancy.CertificatesKey}

// clientOf returns the properties at the top level that are for any Kafka client of the worker.
func clientOf(props map[string]string) client.Properties {
	out := client.Properties{}
	for key, value := range props {
		if !slices.ContainsFunc(notOfClients, func(p string) bool { return strings.HasPrefix(key, p) }) {
			out[key] = value
		}
	}
	return out
}

func under(props map[string]string, prefix string) map[string]string {
	out := map[string]string{}
	for key, value := range props {
		if rest, found := strings.CutPrefix(key, prefix); found && rest != "" {
			out[rest] = value
		}
	}
	return out
}

// distributed reports whether the worker shares its work with others, and what is missing for that.
func distributed(c connect.Config) (bool, error) {
	if keyGroup.Get(c) == "" || keyOffsetFile.Get(c) != "" {
		return false, nil
	}
	if keyCrashFile.Get(c) != "" {
		return true, errors.New("worker.crash.file is only for a standalone worker; remove it")
	}
	for _, k := range []*connect.Key[string]{keyConfigTopic, keyOffsetTopic, keyStatusTopic} {
		if k.Get(c) == "" {
			return true, fmt.Errorf("a worker with group.id needs %s, too", k.Info().Name)
		}
	}
	return true, nil
}
