package plugin

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/expression"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// The keys that every connector has. Names, types, defaults and groups are Kafka's; consoles show them in this order.
var (
	Name = connect.Required[string]("name", "The name of the connector, unique in the cluster.", group("Common", 1, "MEDIUM", "Connector name"),
		connect.Check(checkName))
	Class = connect.Required[string]("connector.class",
		"The class of the connector: its full name, or the last part of it, with or without \"Connector\".",
		group("Common", 2, "LONG", "Connector class"))
	ClassVersion = connect.Optional("connector.plugin.version", "",
		"The required version of the connector.", connect.NullDefault(), group("Common", 3, "MEDIUM", "Connector version"))
	KeyVersion = connect.Optional("key.converter.plugin.version", "",
		"The required version of the key converter.", low, connect.NullDefault(), group("Common", 7, "SHORT", "Key converter version"))
	ValueVersion = connect.Optional("value.converter.plugin.version", "",
		"The required version of the value converter.", low, connect.NullDefault(), group("Common", 9, "SHORT", "Value converter version"))
	HeadVersion = connect.Optional("header.converter.plugin.version", "",
		"The required version of the header converter.", low, connect.NullDefault(), group("Common", 11, "SHORT", "Header converter version"))
	TasksMax = connect.Optional("tasks.max", 1, "The maximum number of tasks that the connector may have. It gets at most 1000, and fewer "+
		"if their configurations would exceed 32 MiB together.", connect.Importance("HIGH"), connect.AtLeast(1), group("Common", 4, "SHORT", "Tasks max"))
	TasksEnforce = connect.Optional("tasks.max.enforce", true,
		"Whether a connector fails if it generates more tasks than tasks.max.", low, group("Common", 5, "SHORT", "Enforce tasks max"))
	KeyConverter = connect.Optional[connect.Class]("key.converter", "",
		"The converter for record keys; by default the worker's.", low, connect.NullDefault(), group("Common", 6, "SHORT", "Key converter class"))
	ValueConverter = connect.Optional[connect.Class]("value.converter", "",
		"The converter for record values; by default the worker's.", low, connect.NullDefault(), group("Common", 8, "SHORT", "Value converter class"))
	HeadConverter = connect.Optional[connect.Class]("header.converter", "",
		"The converter for record headers; by default the worker's.", low, connect.NullDefault(), group("Common", 10, "SHORT", "Header converter class"))
	Transforms = connect.Optional[[]string]("transforms", nil, "Names for the transforms that are applied to each record, in their order.", low,
		group("Transforms", 12, "LONG", "Transforms"), connect.Check(distinct))
	Predicates = connect.Optional[[]string]("predicates", nil, "Names for the predicates that transforms use.", low,
		group("Predicates", 13, "LONG", "Predicates"), connect.Check(distinct))
	ReloadAction = connect.Optional("config.action.reload", "restart",
		"What happens when a value of a config provider has changed: restart restarts the tasks with it, none leaves them running.", low,
		group("Common", 14, "MEDIUM", "Reload Action"), valid("none", "restart"))

	RetryTimeout = connect.Optional("errors.retry.timeout", time.Duration(0),
		"How long a converter, transform or predicate is retried after a temporary error, in milliseconds; -1 means indefinitely.",
		group("Error Handling", 1, "MEDIUM", "Retry Timeout for Errors"))
	RetryDelay = connect.Optional("errors.retry.delay.max.ms", time.Minute,
		"The maximum backoff between two retries, in milliseconds.", group("Error Handling", 2, "MEDIUM", "Maximum Delay Between Retries for Errors"))
	Tolerance = connect.Optional("errors.tolerance", "none", "What happens to a record that cannot be handled: none fails the task, all "+
		"skips the record.", group("Error Handling", 3, "SHORT", "Error Tolerance"), valid("none", "all"))
	LogErrors = connect.Optional("errors.log.enable", false, "Whether errors that are tolerated are logged.",
		group("Error Handling", 4, "SHORT", "Log Errors"))
	LogRecords = connect.Optional("errors.log.include.messages", false,
		"Whether the log identifies the record that failed.", group("Error Handling", 5, "SHORT", "Log Error Details"))
	Restart = connect.Optional("errors.restart", "backoff",
		"What happens to a task that failed: backoff starts it again, after a pause that grows from 1 second to 5 minutes; "+
			"none leaves it failed, as Apache Kafka does.", group("Error Handling", 9, "SHORT", "Restart of failed tasks"), valid("backoff", "none"))
	Topics      = connect.Optional[[]string]("topics", nil, "The topics to read.", connect.Importance("HIGH"), group("Common", 4, "LONG", "Topics"))
	TopicsRegex = connect.Optional("topics.regex", "", "A regular expression for the names of the topics to read. Either this or topics is set.",
		connect.Importance("HIGH"), group("Common", 4, "LONG", "Topics regex"), connect.Check(checkRegex))
	TopicsIdentity = connect.Optional("topics.identity", "name",
		"How a topic is identified in document ids, file names and row keys that are derived from offsets. With id it is NAME~ID, so that "+
			"several clusters can write to one store.",
		low, group("Common", 15, "SHORT", "Identity of topics"), valid("name", "id"))
	Predecessor = connect.Optional("predecessor.group.id", "",
		"A consumer group that the sink continues. If that group has offsets in the sink's topics, the sink does not start "+
			"until its own group has some.",
		low, group("Common", 16, "MEDIUM", "Predecessor group"), connect.Trimmed())
	DeadTopic = connect.Optional("errors.deadletterqueue.topic.name", "", "The dead-letter queue topic for records that could not be "+
		"handled; by default there is none.", group("Error Handling", 6, "MEDIUM", "Dead Letter Queue Topic Name"))
	DeadReplicas = connect.Optional[int16]("errors.deadletterqueue.topic.replication.factor", 3,
		"The replication factor of that topic, when it has to be created.",
		group("Error Handling", 7, "MEDIUM", "Dead Letter Queue Topic Replication Factor"))
	DeadHeaders = connect.Optional("errors.deadletterqueue.context.headers.enable", false,
		"Whether headers that begin with __connect.errors. also have the error.", group("Error Handling", 8, "MEDIUM", "Enable Error Context Headers"))
	CreationGroups = connect.Optional[[]string]("topic.creation.groups", nil,
		"Names for groups of topics that are created with settings of their own.", low, group("Topic Creation", 1, "LONG", "Topic Creation Groups"),
		connect.Check(distinct))
	ExactlyOnce = connect.Optional("exactly.once.support", "requested",
		"required refuses a configuration with which the connector cannot write each record exactly once.",
		group("Exactly Once Support", 2, "SHORT", "Exactly once support"), foldValid("requested", "required"))
	Boundary = connect.Optional("transaction.boundary", "poll", "When a transaction is committed: after each batch (poll), periodically "+
		"(interval), or when the connector requests it (connector).",
		group("Exactly Once Support", 3, "SHORT", "Transaction Boundary"), foldValid("poll", "interval", "connector"))
	BoundaryTime = connect.Optional("transaction.boundary.interval.ms", time.Duration(0),
		"The time between the ends of transactions with transaction.boundary=interval; by default offset.flush.interval.ms.", low,
		connect.NullDefault(), connect.AtLeast(0), group("Exactly Once Support", 4, "SHORT", "Transaction boundary interval"))
	OffsetsTopic = connect.Optional("offsets.storage.topic", "", "The topic for the source offsets of this connector. It is the worker's "+
		"offset.storage.topic; another is refused.", low, connect.NullDefault(), connect.NotEmpty(), group("offsets.topic", 1, "LONG", "Offsets topic"))
)

var low = connect.Importance("LOW")

func group(name string, order int, width, title string) connect.Option {
	return connect.InGroup(name, order, width, title)
}

// common, sinkKeys and sourceKeys are the keys in the order of Kafka's validation.
var (
	common = connect.ConfigDef{Name, Class, ClassVersion, TasksMax, TasksEnforce, KeyConverter, KeyVersion, ValueConverter, ValueVersion,
		HeadConverter, HeadVersion, Transforms, Predicates, ReloadAction,
		RetryTimeout, RetryDelay, Tolerance, LogErrors, LogRecords}
	sinkKeys = connect.ConfigDef{Topics, TopicsRegex, DeadTopic, DeadReplicas, DeadHeaders, Restart, TopicsIdentity, Predecessor,
		unavailable.LostMode}
	sourceKeys = connect.ConfigDef{CreationGroups, ExactlyOnce, Boundary, BoundaryTime, OffsetsTopic, Restart}
)

type javaError string

func (c javaError) Error() string { return string(c) }

func checkName(name string) error {
	if name == "" || strings.ContainsFunc(name, unicode.IsControl) {
		return javaError("String may not be empty or contain ISO control sequences")
	}
	return nil
}

// maxAliases bounds a list of aliases. Each alias costs a pass over the configuration, and kilobytes in the outcome of a validation.
const maxAliases = 1000

// maxAliasBytes bounds one alias. The outcome of a validation repeats it several times for each key of its class.
const maxAliasBytes = 255

func distinct(names []string) error {
	if len(names) > maxAliases {
		return javaError(fmt.Sprintf("At most %d aliases are allowed.", maxAliases))
	}
	for i, name := range names {
		if len(name) > maxAliasBytes {
			return javaError(fmt.Sprintf("An alias has at most %d bytes.", maxAliasBytes))
		}
		if slices.Contains(names[:i], name) {
			return javaError("Duplicate alias provided.")
		}
	}
	return nil
}

// valid refuses other texts without proposing these, as Kafka does.
func valid(words ...string) connect.Option {
	return choice(func(s string) error {
		if !slices.Contains(words, s) {
			return javaError("String must be one of: " + strings.Join(words, ", "))
		}
		return nil
	})
}

// choice is connect.OneOf with a check that has Kafka's words.
func choice(check func(string) error) connect.Option {
	return func(k *connect.KeyInfo) {
		connect.Trimmed()(k)
		connect.Check(check)(k)
	}
}

func foldValid(words ...string) connect.Option {
	return choice(func(s string) error {
		if !slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, s) }) {
			return javaError("String must be one of (case insensitive): " + strings.ToUpper(strings.Join(words, ", ")))
		}
		return nil
	})
}

func checkRegex(text string) error {
	_, err := expression.Parse(text)
	return err
}
