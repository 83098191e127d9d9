// Package elastic copies records into Elasticsearch or OpenSearch.
package elastic

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/ssl"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// Sink writes each record as a document, in bulk requests. If the key is the id of the document, the last value of a key wins.
var Sink = connect.Sink{
	Class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector", Version: "1.0",
	Aliases: []string{"io.aiven.kafka.connect.opensearch.OpensearchSinkConnector", "io.aiven.connect.elasticsearch.ElasticsearchSinkConnector",
		"ElasticsearchSinkConnector", "OpensearchSinkConnector"},
	Doc:    "Writes each record as a document to Elasticsearch 7 to 9 or to OpenSearch.",
	Config: definition, Validate: validate, Open: open, Async: true, Parts: true,
}

const sslPrefix = "elastic.https."

// The names of keys and values are those of Confluent's connector.
var (
	addresses = connect.Required[[]string]("connection.url",
		"The nodes, such as http://es1:9200,http://es2:9200. Requests go to them in turn. The default scheme is http.", connect.NotEmpty(),
		connect.Check(checkAddresses))
	username = connect.Optional("connection.username", "", "The user name for authentication.", connect.NullDefault())
	password = connect.Optional("connection.password", connect.Password(""), "The password of that user.", connect.NullDefault())
	apiKey   = connect.Optional("connection.api.key", connect.Password(""),
		"An API key of Elasticsearch, as id:key or encoded, instead of a user.", connect.NullDefault())
	compression = connect.Optional("connection.compression", false, "Whether requests are compressed with gzip.")
	connectTime = connect.Optional("connection.timeout.ms", time.Second, "How long connecting may take.", connect.AtLeast(0))
	readTime    = connect.Optional("read.timeout.ms", 30*time.Second,
		"How long the sink waits for a response before it retries the request.", connect.AtLeast(0))
	idleTime  = connect.Optional("max.connection.idle.time.ms", time.Minute, "How long an unused connection stays open. -1: no limit.", connect.AtLeast(-1))
	proxyHost = connect.Optional("proxy.host", "", "The host of an HTTP proxy.")
	proxyPort = connect.Optional("proxy.port", 8080, "The port of the proxy.", connect.AtLeast(1), connect.AtMost(65535))
	proxyUser = connect.Optional("proxy.username", "", "The user of the proxy.")
	proxyPass = connect.Optional("proxy.password", connect.Password(""), "The password of that user.", connect.NullDefault())
	protocol  = connect.Optional("elastic.security.protocol", "PLAINTEXT",
		"SSL applies the keys elastic.https.ssl.*. An https address does not need it if the machine trusts the certificate.",
		connect.AnyCase("PLAINTEXT", "SSL"))

	batchSize = connect.Optional("batch.size", 2000, "The maximum number of documents in a request.", connect.AtLeast(1), connect.AtMost(1_000_000))
	bulkBytes = connect.Optional("bulk.size.bytes", int64(5<<20), "The maximum size of a request. A larger document is sent alone. -1: no limit.",
		connect.AtLeast(-1))
	linger   = connect.Optional("linger.ms", time.Millisecond, "How long the sink waits for more documents to fill a bulk request.", connect.AtLeast(0))
	inFlight = connect.Optional("max.in.flight.requests", 5,
		"The maximum number of concurrent requests. The sink sends fewer while the cluster is busy.", connect.AtLeast(1), connect.AtMost(1000))
	buffered = connect.Optional("max.buffered.records", 20_000, "How many records may wait before the task stops reading.", connect.AtLeast(1))
	retries  = connect.Optional("max.retries", 5, "How many times a request is retried after a lost connection or a server error before the "+
		"task fails. The status codes 429 and 503 are retried without a limit.", connect.AtLeast(0))
	backoff  = connect.Optional("retry.backoff.ms", 100*time.Millisecond, "The backoff before the first retry. It doubles each time.", connect.AtLeast(0))
	maxPause = connect.Optional("retry.backoff.max.ms", 24*time.Hour, "The maximum backoff between two retries.", connect.AtLeast(1))

	keyIgnore = connect.Optional("key.ignore", false, "Whether the id of a document is made of topic, partition and offset instead of "+
		"the record's key. For a data stream the default is true.")
	schemaIgnore = connect.Optional("schema.ignore", false,
		"Whether the index infers the types of fields, instead of getting a mapping from the schema of the records.")
	topicKeyIgnore = connect.Optional("topic.key.ignore", []string(nil), "Topics for which key.ignore is true.")
	topicSchema    = connect.Optional("topic.schema.ignore", []string(nil), "Topics for which schema.ignore is true.")
	logicalMode    = connect.Optional("logical.type.handling.mode", "typed",
		"How a new index maps Debezium's ZonedTimestamp: typed as a date, and plain as text with a keyword field. Only Millrace has this key.",
		connect.AnyCase("typed", "plain"))
	compactMaps = connect.Optional("compact.map.entries", true,
		"Whether a map with string keys becomes an object, instead of an array of objects with key and value.")
	replaceNull = connect.Optional("replace.null.with.default", false, "Whether a null in an optional field becomes the field's default.", connect.Lenient())
	dropInvalid = connect.Optional("drop.invalid.message", false,
		"Whether a record that cannot become a document is skipped even with errors.tolerance=none.")
	writeMethod = connect.Optional("write.method", insert, "INSERT replaces a document, UPSERT merges the fields of the record into it.",
		connect.AnyCase(insert, upsert))
	ownIDs = connect.Optional("use.autogenerated.ids", false,
		"Whether the cluster generates the ids. A record that is sent again then gives a second document.")
	versionHeader = connect.Optional("external.version.header", "", "The record header with the version of the document. The highest version wins.",
		connect.RefuseIf(versionsOfUpserts))

	indexCreate = connect.Optional("index.create", "sink",
		"sink creates each index and gives it a mapping. cluster leaves both to the cluster, with its templates, data streams and policies.",
		connect.AnyCase("sink", "cluster"))
	writeHeaders = connect.Optional("write.headers", false,
		"Whether the record headers elastic.id, elastic.action, elastic.pipeline and elastic.routing say how a document is written. "+
			"The transform Pipeline sets them.")

	onNull = connect.Optional("behavior.on.null.values", "fail",
		"What happens to a tombstone: ignore skips it, delete removes the document with its key, fail refuses it.",
		connect.AnyCase("ignore", "delete", "fail"))
	onMalformed = connect.Optional("behavior.on.malformed.documents", "fail",
		"What happens with errors.tolerance=none to a document that the index refuses: ignore, warn, or fail.",
		connect.AnyCase("ignore", "warn", "fail"))

	onUnordered = connect.Optional("behavior.on.unordered.ids", "warn",
		"What happens if records with the header elastic.id have no key and their topic has several partitions, so that an old version "+
			"of a document can be written last: ignore, warn (a finding), or fail.", connect.AnyCase("ignore", "warn", "fail"))

	refusedCodes = connect.Optional("refused.status.codes", []string(nil),
		"More statuses for which a document counts as refused, such as 403 for an index with a write block.", connect.Check(checkStatuses))
	refusedTypes = connect.Optional("refused.error.types", []string(nil),
		"More types of errors for which a document counts as refused, such as index_closed_exception.")

	streamType      = connect.Optional("data.stream.type", "NONE", "LOGS or METRICS writes to a data stream.", connect.AnyCase("NONE", "LOGS", "METRICS"))
	streamDataset   = connect.Optional("data.stream.dataset", "", "The second part of the name of the data stream.")
	streamNamespace = connect.Optional("data.stream.namespace", "${topic}", "The last part of the name. ${topic} is replaced with the topic.")
	streamTime      = connect.Optional("data.stream.timestamp.field", []string(nil),
		"Fields with the time of a document. The first that it has is used, or else the timestamp of the record.")

	targetUse = connect.Optional("external.resource.usage", "DISABLED",
		"The kind of the targets in topic.to.external.resource.mapping. They must exist.",
		connect.AnyCase("DISABLED", "INDEX", "DATASTREAM", "ALIAS_INDEX", "ALIAS_DATASTREAM"))
	targetList = connect.Optional("topic.to.external.resource.mapping", []string(nil), "The target of each topic, as topic:target.",
		connect.Check(checkTargets))

	definition = slices.Concat(
		connect.ConfigDef{addresses, username, password, apiKey, compression, connectTime, readTime, idleTime, proxyHost, proxyPort, proxyUser,
			proxyPass, protocol},
		ssl.Keys(sslPrefix, connect.RefuseIf(storesWithoutSSL)),
		connect.ConfigDef{batchSize, bulkBytes, linger, inFlight, buffered, retries, backoff, maxPause,
			keyIgnore, schemaIgnore, topicKeyIgnore, topicSchema, compactMaps, replaceNull, dropInvalid, writeMethod, ownIDs, versionHeader, onNull,
			logicalMode,
			onMalformed,
			onUnordered, refusedCodes, refusedTypes, unavailable.WatchKey,
			indexCreate, writeHeaders, streamType, streamDataset, streamNamespace, streamTime, targetUse, targetList,

			connect.Refused("kerberos.user.principal, kerberos.keytab.path",
				"Authenticate with connection.username and connection.password, or with a client certificate."),
			connect.Refused("topic.index.map",
				"Rename the topic with the transform RegexRouter, or set external.resource.usage and topic.to.external.resource.mapping."),
			connect.Ignored("type.name", "Indices have had no mapping types since Elasticsearch 7."),
			connect.Ignored("flush.timeout.ms, flush.synchronously",
				"Offsets are committed as far as documents are stored, also when a transform changes the topic."),
			connect.Ignored("auto.create.indices.at.start", "An index is created when its first record comes."),
			connect.Ignored("max.external.resource.mappings", "The number of mappings has no limit."),

			// Keys of Aiven's connector, whose class is an alias of this one.
			connect.Refused("index.write.method", "Set write.method.", "insert").When(func(c connect.Config) bool { return writeMethod.Get(c) != upsert }),
			connect.Refused("key.ignore.id.strategy", "For generated ids set use.autogenerated.ids, and for the key as the id set key.ignore=false.",
				"topic.partition.offset").When(ignoresKeys),
			connect.Refused("behavior.on.version.conflict", "The sink resolves version conflicts itself. Remove the key.", "ignore", "warn"),
			connect.Refused("data.stream.enabled", "Set data.stream.type and data.stream.dataset, or external.resource.usage=DATASTREAM.",
				"false").When(func(c connect.Config) bool { return !isStream(c) }),
			connect.Refused("data.stream.prefix, data.streams.existing.index.template.name",
				"Create the data stream, and name it with external.resource.usage and topic.to.external.resource.mapping."),
			connect.Refused("aws.*", "Requests are not signed for AWS. Authenticate with connection.username and connection.password."),
		})
)

func storesWithoutSSL(c connect.Config) error {
	if stores := c.Under(sslPrefix + "ssl."); protocol.Get(c) != "SSL" && stores["truststore.location"]+stores["keystore.location"] != "" {
		return errors.New("the key store and the trust store have no effect unless elastic.security.protocol is SSL")
	}
	return nil
}

func versionsOfUpserts(c connect.Config) error {
	if header, _ := c.Lookup("external.version.header"); header != "" && writeMethod.Get(c) == upsert {
		return errors.New("external.version.header has no effect with UPSERT, because the cluster takes no version for an update: set write.method=INSERT")
	}
	return nil
}

const (
	insert = "INSERT"
	upsert = "UPSERT"
)

// address returns the URL of a node.
func address(text string) string {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	return strings.TrimRight(text, "/")
}

func checkAddresses(all []string) error {
	for _, text := range all {
		if u, err := url.Parse(address(text)); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("%q is not a URL such as http://localhost:9200", text)
		}
	}
	return nil
}

func checkStatuses(all []string) error {
	for _, text := range all {
		if n, err := strconv.Atoi(text); err != nil || n < 400 || n > 599 {
			return fmt.Errorf("%q is no status from 400 to 599", text)
		}
	}
	return nil
}

func checkTargets(all []string) error {
	seen := map[string]bool{}
	for _, pair := range all {
		topic, target, found := strings.Cut(pair, ":")
		if !found || topic == "" || target == "" || seen[topic] {
			return fmt.Errorf("%q is not topic:target, or its topic has a target already", pair)
		}
		seen[topic] = true
	}
	return nil
}

func isStream(c connect.Config) bool {
	return streamType.Get(c) != "NONE" || strings.HasSuffix(targetUse.Get(c), "DATASTREAM")
}

// ignoresKeys reports whether the ids of all documents are made of offsets. A data stream skips a document whose id it has, so with keys as
// ids it would keep only the first event of each key.
func ignoresKeys(c connect.Config) bool {
	return keyIgnore.Get(c) || isStream(c) && !keyIgnore.IsSet(c)
}

// validate finds settings that contradict each other.
func validate(_ context.Context, c connect.Config) (all []connect.KeyError) {
	refuse := func(key connect.Setting, text string) {
		all = append(all, connect.KeyError{Key: key.Info().Name, Err: errors.New(text)})
	}
	if isStream(c) {
		if writeMethod.Get(c) == upsert {
			refuse(writeMethod, "A data stream takes only new documents, so UPSERT cannot be used.")
		}
		if onNull.Get(c) == "delete" {
			refuse(onNull, "A data stream takes only new documents, so delete cannot be used.")
		}
	}
	if streamType.Get(c) != "NONE" && streamDataset.Get(c) == "" {
		refuse(streamDataset, "data.stream.type needs a dataset.")
	}
	if (targetUse.Get(c) != "DISABLED") != (len(targetList.Get(c)) > 0) {
		refuse(targetList, "external.resource.usage and topic.to.external.resource.mapping must be set together.")
	}
	if targetUse.Get(c) != "DISABLED" && streamType.Get(c) != "NONE" {
		refuse(streamType, "data.stream.type cannot be used with external.resource.usage, whose mapping names the targets.")
	}
	if ownIDs.Get(c) && writeMethod.Get(c) == upsert {
		refuse(ownIDs, "UPSERT needs the id of each document, so it cannot use generated ids.")
	}
	if apiKey.Get(c) != "" && username.Get(c) != "" {
		refuse(apiKey, "Set either connection.api.key or connection.username.")
	}
	if protocol.Get(c) == "SSL" && slices.ContainsFunc(addresses.Get(c), func(a string) bool { return !strings.HasPrefix(a, "https:") }) {
		refuse(addresses, "elastic.security.protocol=SSL needs addresses with https.")
	}
	return all
}
