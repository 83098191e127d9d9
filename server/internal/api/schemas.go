package api

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// SchemaCheck checks which schemas are registered for a topic. It queries a schema registry and caches the results, so a call may block.
type SchemaCheck interface {
	// Registered reports whether a schema id is registered under the subject that the strategy names. An error means that this cannot be
	// determined now.
	Registered(topic string, key bool, strategy string, id int32) (bool, error)
}

// The settings of a topic whose records must have registered schemas, with the names that Confluent Server has for them.
const (
	validateValues = "confluent.value.schema.validation"
	validateKeys   = "confluent.key.schema.validation"
	valueSubjects  = "confluent.value.subject.name.strategy"
	keySubjects    = "confluent.key.subject.name.strategy"
)

// registryURL is the broker setting that validation needs.
const registryURL = "confluent.schema.registry.url"

// The subject name strategies, by the class names of Confluent's clients. The Java package may be omitted.
const (
	TopicNameStrategy       = "TopicNameStrategy"
	RecordNameStrategy      = "RecordNameStrategy"
	TopicRecordNameStrategy = "TopicRecordNameStrategy"
	strategyPackage         = "io.confluent.kafka.serializers.subject."
)

// TopicKeys returns the topic settings that the request handlers read.
func TopicKeys() []config.Key {
	strategies := config.In(strategyPackage+TopicNameStrategy, strategyPackage+RecordNameStrategy, strategyPackage+TopicRecordNameStrategy, TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy)
	subject := config.Value(strategyPackage + TopicNameStrategy)
	return []config.Key{
		{Name: validateKeys, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether keys must begin with the id of a schema that is registered for the topic. The broker asks the registry at confluent.schema.registry.url."},
		{Name: validateValues, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether values must begin with the id of a schema that is registered for the topic. The broker asks the registry at confluent.schema.registry.url."},
		{Name: keySubjects, Extension: true, Type: config.String, Default: subject, Valid: strategies, Importance: config.Low,
			Doc: "Which subject the schemas of keys are registered under."},
		{Name: valueSubjects, Extension: true, Type: config.String, Default: subject, Valid: strategies, Importance: config.Low,
			Doc: "Which subject the schemas of values are registered under."},
	}
}

// checkSchemas refuses entries with a record whose schema is not registered, where the topic wants that. All other topics
// cost a lookup of their settings.
func (c *produceCall) checkSchemas(e *replica.AppendEntry, image *metadata.Image) {
	settings := image.Config(kafka.ResourceTopic, e.Topic)
	keys, values := config.IsTrue(settings[validateKeys]), config.IsTrue(settings[validateValues])
	if !keys && !values || e.Err != nil {
		return
	}
	wrong, err := c.unregistered(e, keys, values, settings)
	switch {
	case errors.Is(err, kafka.MessageTooLarge):
		e.Err = c.afterSent(e, image, err)
	case err != nil && strings.TrimSpace(c.t.o.Static[registryURL]) == "": // no retry would help
		e.Err = c.afterSent(e, image, kafka.InvalidRecord.Errorf("the topic has schema validation, but broker %d has no %s", c.t.o.NodeID, registryURL))
	case err != nil: // cached schemas stay valid; for the others the client gets a retriable error
		e.Err = c.afterSent(e, image, kafka.RequestTimedOut.Errorf("the schema registry cannot be asked: %v", err))
	case len(wrong) > 0:
		if e.Err = c.afterSent(e, image, kafka.InvalidRecord.Errorf("one or more records have no schema that is registered for the topic")); kafka.CodeOf(e.Err) == kafka.InvalidRecord {
			e.RecordErrors = wrong
		}
	}
}

// schemaUse is what a key or a value says about its schema.
type schemaUse struct {
	key    bool
	framed bool // it begins with an id
	id     int32
}

// maxSchemaErrors bounds the records that a response names, and the unregistered schemas that one batch is searched for.
const maxSchemaErrors = 10_000

// maxSchemaUses bounds the distinct schemas of one batch that are held in memory.
const maxSchemaUses = 2 * maxSchemaErrors

// unregistered lists the records that have no registered schema. It asks the registry between two passes over the records, so that it holds
// no codec while it waits.
func (c *produceCall) unregistered(e *replica.AppendEntry, keys, values bool, settings map[string]string) (wrong []record.RecordError, err error) {
	var distinct []schemaUse
	problems := make(map[schemaUse]string)
	err = c.visitSchemas(e.Records, keys, values, func(_ int32, use schemaUse) {
		if _, seen := problems[use]; !seen && len(distinct) < maxSchemaUses {
			problems[use] = ""
			distinct = append(distinct, use)
		}
	})
	if err != nil {
		return nil, err
	}
	refused := 0
	for i := 0; i < len(distinct) && refused < maxSchemaErrors; i++ {
		problem, err := c.schemaProblem(e.Topic, distinct[i], settings)
		if err != nil {
			return nil, err
		}
		if problem != "" {
			problems[distinct[i]] = problem
			refused++
		}
	}
	if refused == 0 && len(distinct) == maxSchemaUses {
		return nil, kafka.MessageTooLarge.Errorf("the batch has %d schemas or more", maxSchemaUses)
	}
	if refused == 0 {
		return nil, nil
	}
	err = c.visitSchemas(e.Records, keys, values, func(index int32, use schemaUse) {
		if problem := problems[use]; problem != "" && len(wrong) < maxSchemaErrors {
			wrong = append(wrong, record.RecordError{Index: index, Message: problem})
		}
	})
	return wrong, err
}

// schemaProblem returns why a key or value is refused, or "".
func (c *produceCall) schemaProblem(topic string, use schemaUse, settings map[string]string) (string, error) {
	what, strategy := "value", settings[valueSubjects]
	if use.key {
		what, strategy = "key", settings[keySubjects]
	}
	if !use.framed {
		return fmt.Sprintf("the %s does not begin with the id of a schema", what), nil
	}
	if registered, err := c.t.o.Schemas.Registered(topic, use.key, strategy, use.id); registered || err != nil {
		return "", err
	}
	return fmt.Sprintf("the schema %d of the %s is not registered for the topic", use.id, what), nil
}

// visitSchemas calls visit once for each key and value that is not null, with the index of its record. visit holds a codecs.Lease.
// Bytes that are not valid and further batches are left to the log, which refuses them. The only error is MESSAGE_TOO_LARGE.
func (c *produceCall) visitSchemas(records []byte, keys, values bool, visit func(index int32, use schemaUse)) error {
	batch, _, err := record.Next(records)
	if err != nil || batch == nil {
		return nil
	}
	visited := int32(0) // the work may begin again
	visitField := func(field []byte, key bool) {
		use := schemaUse{key: key, framed: len(field) >= 5 && field[0] == 0}
		if use.framed {
			use.id = int32(binary.BigEndian.Uint32(field[1:]))
		}
		visit(visited, use)
	}
	return codecs.WithinOrAlone(c.t.o.Budget, 0, func(lease codecs.Lease) error {
		skip := visited
		for r, err := range batch.Records(lease.Decompressor) {
			switch {
			case errors.Is(err, record.ErrHeld):
				return err
			case err != nil:
				return nil
			case skip > 0:
				skip--
				continue
			}
			if keys && r.Key != nil {
				visitField(r.Key, true)
			}
			if values && r.Value != nil {
				visitField(r.Value, false)
			}
			visited++
		}
		return nil
	})
}
