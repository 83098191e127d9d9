package convert

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/memo"
	"github.com/millrace-io/millrace/internal/values/weight"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// The keys are those of Confluent's converters. serde.Dial reads them.
var registryKeys = connect.ConfigDef{
	connect.Required[[]string]("schema.registry.url", "The addresses of the schema registry. They are tried in turn.", connect.NotEmpty()),
	connect.Optional("basic.auth.credentials.source", "", "Where name and password are: URL (as http://name:password@host), USER_INFO or SASL_INHERIT.", connect.OneOf("", "URL", "USER_INFO", "SASL_INHERIT"), connect.NullDefault()),
	connect.Optional("basic.auth.user.info", connect.Password(""), "The credentials, as name:password."),
	connect.Optional("bearer.auth.token", connect.Password(""), "A bearer token to authenticate with instead."),
	connect.Optional("schema.registry.ssl.truststore.location", "", "The file of the certificates to trust.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.truststore.type", "JKS", "The type of that file: JKS, PKCS12 or PEM."),
	connect.Optional("schema.registry.ssl.truststore.password", connect.Password(""), "The password of that file.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.truststore.certificates", connect.Password(""), "The certificates themselves, as PEM, instead of a file.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.keystore.location", "", "The file of the converter's own key and certificate.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.keystore.type", "JKS", "The type of that file: JKS, PKCS12 or PEM."),
	connect.Optional("schema.registry.ssl.keystore.password", connect.Password(""), "The password of that file.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.keystore.key", connect.Password(""), "The key itself, as PEM, instead of a file.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.keystore.certificate.chain", connect.Password(""), "The certificates of that key, as PEM.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.key.password", connect.Password(""), "The password of the key.", connect.NullDefault()),
	connect.Optional("schema.registry.ssl.endpoint.identification.algorithm", "https",
		"Whether the registry's host name is verified against its certificate. An empty value disables the verification."),
	connect.Optional("auto.register.schemas", true, "Whether a new schema is registered. Otherwise it must already be registered."),
	connect.Optional("normalize.schemas", false, "Whether the registry finds a schema whose properties are in another order."),
	connect.Optional("use.latest.version", false, "Must be false: records are written with their own schema.", connect.Check(func(v bool) error {
		if v {
			return errors.New("records are written with their own schema; auto.register.schemas=false makes sure that it is a registered one")
		}
		return nil
	})),
	strategy("key"), strategy("value"), keepNull, fallbackLevel,

	connect.Family("schema.registry.ssl.enabled.protocols", "The versions of TLS: TLSv1.2, TLSv1.3, or both."),
	connect.Family("sasl.jaas.config", "The credentials, for basic.auth.credentials.source=SASL_INHERIT."),
	connect.Family("proxy.host, proxy.port, schema.registry.proxy.host, schema.registry.proxy.port", "An HTTP proxy on the way to the registry."),
	connect.Family("schema.registry.basic.auth.credentials.source, schema.registry.basic.auth.user.info, schema.registry.bearer.auth.token",
		"The same as the keys without schema.registry. in front."),

	connect.Refused("bearer.auth.credentials.source, schema.registry.bearer.auth.credentials.source",
		"Authenticate with bearer.auth.token or basic.auth.user.info.", "STATIC_TOKEN"),
	connect.Refused("bearer.auth.*, request.header.*", "Authenticate with bearer.auth.token or basic.auth.user.info."),
	connect.Refused("schema.registry.*", "Check the spelling, or remove the key."),
	connect.Refused("use.schema.id", ownSchema, "-1"),
	connect.Refused("use.schema.guid, use.latest.with.metadata", ownSchema),
	connect.Refused("context.name.strategy", "Put the context into the URL: http://HOST:PORT/contexts/.NAME.", "io.confluent.kafka.serializers.context.NullContextNameStrategy"),
	connect.Refused("key.schema.id.serializer, value.schema.id.serializer", "The id of the schema is written before the data: remove the key.",
		"io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer"),
	connect.Refused("key.schema.id.deserializer, value.schema.id.deserializer", "The id of the schema is read from a header or before the data: remove the key.",
		"io.confluent.kafka.serializers.schema.id.DualSchemaIdDeserializer", "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdDeserializer"),
	connect.Refused("rule.executors, rule.executors.*, rule.actions, rule.actions.*", "The rules of data contracts, such as the encryption of fields, do not run. Hide fields with the transform MaskField."),

	connect.Ignored("id.compatibility.strict, latest.compatibility.strict, latest.cache.size, latest.cache.ttl.sec, propagate.schema.tags, schema.format",
		"Records are written with their own schema."),
	connect.Ignored("max.schemas.per.subject, schemas.cache.config", "The cache of schemas has a fixed size."),
	connect.Ignored("http.connect.timeout.ms, http.read.timeout.ms, max.retries, retries.wait.ms, retries.max.wait.ms",
		"A request to the registry times out after 30 seconds, and is retried for the connector's errors.retry.timeout."),
	connect.Ignored("schema.reflection, rule.service.loader.enable, schema.registry.ssl.protocol, schema.registry.ssl.provider, schema.registry.ssl.keymanager.algorithm, "+
		"schema.registry.ssl.trustmanager.algorithm, schema.registry.ssl.secure.random.implementation", "It selects a Java implementation."),
}

const ownSchema = "Records are written with their own schema; auto.register.schemas=false makes sure that it is a registered one."

var keepNull = connect.Optional("ignore.default.for.nullables", true, "Whether a null in an optional field stays null. Otherwise it becomes "+
	"the default of the field. For keys, and for Protobuf fields that cannot hold a null, the default is false.", connect.Lenient())

// keepsNull reports whether a null in an optional field stays null. Keys follow Confluent's default, because their bytes select a partition.
func keepsNull(c connect.Config, use connect.Use) bool {
	return keepNull.Get(c) && (use != connect.ForKey || keepNull.IsSet(c))
}

func strategy(side string) *connect.Key[string] {
	const class = "io.confluent.kafka.serializers.subject."
	all := []string{class + "TopicNameStrategy", class + "RecordNameStrategy", class + "TopicRecordNameStrategy"}
	return connect.Optional(side+".subject.name.strategy", class+"TopicNameStrategy", "The strategy that determines the subject name of a schema.",
		connect.OneOf(all...), connect.ShortNames(all...))
}

// registryTime bounds a request to the registry. A converter is called without a context.
const registryTime = 30 * time.Second

// registered has the use of the schema registry that the Avro, Protobuf and JSON Schema converters share. T is the parsed form of a registered
// schema.
type registered[T any] struct {
	schemas *serde.Registry
	use     connect.Use
	level   string // fallbackLevel
	parse   func(text format.Parsed) (T, error)

	ids   memo.Memo[registeredKey, int]
	known memo.Memo[schemaID, T]

	counted sync.Once // in schemaKeepers
}

type registeredKey struct {
	subject string
	schema  *connect.Schema
}

func newRegistered[T any](c connect.Config, use connect.Use, parse func(format.Parsed) (T, error)) (*registered[T], error) {
	schemas, err := serde.Dial(c.Map())
	if err == nil {
		chargeResponses(schemas)
	}
	return &registered[T]{schemas: schemas, use: use, level: fallbackLevel.Get(c), parse: parse}, err
}

// id returns the id of the registry's form of a schema. name is that of the record in it.
func (r *registered[T]) id(topic, name string, s *connect.Schema, text func() (sr.Schema, error)) (int, error) {
	key := registeredKey{r.schemas.Subject(topic, name, r.use == connect.ForKey), s}
	return r.ids.Get(key, func() (int, error) {
		schema, err := text()
		if err != nil {
			return 0, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), registryTime)
		defer cancel()
		id, err := register(ctx, r.schemas, key.subject, schema, r.level)
		return id, registryError(err)
	})
}

// schemaID has either the id or the GUID of a schema.
type schemaID struct {
	number int
	guid   string
	topic  string // of the record, because an id of a mirrored topic may stand for another schema
}

func (id schemaID) String() string { return cmp.Or(id.guid, strconv.Itoa(id.number)) }

// idHeader returns the header in which Confluent's serializers can put the schema id instead of the prefix, or nil.
func (r *registered[T]) idHeader(headers *[]connect.RawHeader) (value []byte) {
	if headers == nil {
		return nil
	}
	for _, h := range *headers {
		if r.use == connect.ForKey && h.Key == "__key_schema_id" || r.use == connect.ForValue && h.Key == "__value_schema_id" {
			value = h.Value
		}
	}
	return value
}

// written returns what a record was written with, and the record without its prefix. header is the result of idHeader. If that has the id,
// rest begins with what follows the id there: the message indexes of Protobuf.
func (r *registered[T]) written(topic string, header, data []byte) (made T, rest []byte, err error) {
	var wire sr.ConfluentHeader
	id := schemaID{topic: topic}
	if header == nil {
		if id.number, id.guid, rest, err = wire.DecodeIDOrGUID(data); err != nil {
			return made, nil, fmt.Errorf("unknown magic byte, so the record has no schema id; %s", remedy(r.use, data))
		}
	} else {
		if id.number, id.guid, rest, err = wire.DecodeIDOrGUID(header); err != nil {
			return made, nil, fmt.Errorf("the header with the schema id: %w", err)
		}
		rest = slices.Concat(rest, data)
	}
	made, err = r.known.Get(id, func() (made T, err error) {
		parsed, err := r.fetch(id)
		if err != nil {
			return made, registryError(fmt.Errorf("schema %s: %w", id, err))
		}
		if made, err = r.parse(parsed); err != nil {
			return made, fmt.Errorf("schema %s: %w", id, err)
		}
		weigh := func(s *connect.Schema) { r.known.Weigh(id, int64(weight.OfSchema(s)), r.cacheShare()) }
		switch made := any(made).(type) {
		case jsonSchema:
			weigh(made.schema)
			if made.guide != made.schema {
				weigh(made.guide)
			}
		case *avroNode:
			weigh(made.schema)
		case *protoFile:
			made.weigh = weigh
		}
		return made, nil
	})
	return made, rest, err
}

func (r *registered[T]) fetch(id schemaID) (format.Parsed, error) {
	ctx, cancel := context.WithTimeout(context.Background(), registryTime)
	defer cancel()
	if id.guid != "" {
		return r.schemas.ParseGUID(ctx, id.guid)
	}
	return r.schemas.ParseID(serde.ForTopic(ctx, id.topic, r.use == connect.ForKey), id.number)
}

// byHeaderOrPrefix decodes a record by the schema id in its header, and otherwise by its prefix. An application that copies headers to the
// records that it writes leaves a stale id in them.
func byHeaderOrPrefix(header, data []byte, decode func(header, data []byte) (connect.Datum, error)) (connect.Datum, error) {
	d, err := decode(header, data)
	if err != nil && header != nil && !errors.Is(err, connect.ErrRetriable) && !errors.Is(err, serde.ErrMirroredID) {
		prefixed, failure := decode(nil, data)
		if failure == nil || errors.Is(failure, connect.ErrRetriable) || errors.Is(failure, connect.ErrFatal) {
			return prefixed, failure
		}
	}
	return d, err
}

// registryError makes an error retriable unless it is about the schema: the registry lacks or refuses it, or it cannot be parsed.
// errors.tolerance skips a record only for those.
func registryError(err error) error {
	if errors.Is(err, serde.ErrMirroredID) { // the record is valid, and another schema.registry.url decodes it
		return connect.Fatal(err)
	}
	if refused, ok := errors.AsType[*sr.ResponseError](err); ok {
		switch refused.StatusCode {
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired,
			http.StatusRequestTimeout, http.StatusTooManyRequests:
			return connect.Retry(err)
		}
		if refused.StatusCode >= 500 {
			return connect.Retry(err)
		}
		return err
	}
	_, isNetError := errors.AsType[net.Error](err)
	_, garbled := errors.AsType[*json.SyntaxError](err) // such as the page of a proxy
	if isNetError || garbled || errors.Is(err, io.ErrUnexpectedEOF) {
		return connect.Retry(err)
	}
	return err
}
