package restproxy

import (
	"context"
	"encoding/json"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/registry/serde"
)

// anyPartition is the partition of a record that names none.
const anyPartition = -1

// partitioner sends a record to the partition that it names. Other records are partitioned by key, as by Kafka's producer, and those
// without a key go to any partition.
type partitioner struct{ byKey kgo.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return &topicPartitioner{p.byKey.ForTopic(topic), rand.Int()}
}

// topicPartitioner chooses for one topic. It is not called concurrently.
type topicPartitioner struct {
	byKey kgo.TopicPartitioner
	now   int // where records without a key go, until a batch is full
}

// RequiresConsistency has partitions without a leader count as well.
func (*topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || r.Key != nil
}

func (p *topicPartitioner) Partition(r *kgo.Record, n int) int {
	switch {
	case r.Partition >= 0:
		return int(r.Partition)
	case r.Key != nil:
		return p.byKey.Partition(r, n)
	}
	if p.now >= n {
		p.now = rand.IntN(n)
	}
	return p.now
}

// OnNewBatch implements kgo.TopicPartitionerOnNewBatch.
func (p *topicPartitioner) OnNewBatch() { p.now = rand.Int() }

// write produces records, and waits for all of them. Each error has the index of its record. A client that disconnects does not cancel the
// write.
func (p *Proxy) write(ctx context.Context, records []*kgo.Record) []error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	errs := make([]error, len(records))
	for i, result := range p.writer.ProduceSync(ctx, records...) {
		errs[i] = result.Err
	}
	return errs
}

// produceRequest is the body of version 2.
type produceRequest struct {
	Records       []recordV2 `json:"records"`
	KeySchema     *string    `json:"key_schema"`
	KeySchemaID   *int       `json:"key_schema_id"`
	ValueSchema   *string    `json:"value_schema"`
	ValueSchemaID *int       `json:"value_schema_id"`
}

type recordV2 struct {
	Partition *int32          `json:"partition"`
	Key       json.RawMessage `json:"key"`
	Value     json.RawMessage `json:"value"`
}

// writtenBytes is at least the length of the answer for a record that was written.
const writtenBytes = 100

// written is what became of a record.
type written struct {
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	Code      *int    `json:"error_code"`
	Error     *string `json:"error"`
}

func (p *Proxy) produceV2(c *call) (any, error) {
	topic, all := c.PathValue("topic"), int32(anyPartition)
	if c.PathValue("partition") != "" {
		n, err := c.number("partition")
		if err != nil || n < 0 {
			return nil, notFound()
		}
		all = n
	}
	kind, _ := mediaType(c.Header.Get("Content-Type"))
	f, known := kinds[kind]
	if !known {
		f = binary
	}
	if c.body == nil {
		return nil, errUnprocessable.with("The request must not be null: it has no body.")
	}
	var request produceRequest
	if err := c.decodeRecords(&request); err != nil {
		return nil, err
	}
	switch n := len(request.Records); {
	case n == 0:
		return nil, errUnprocessable.with("records must not be empty")
	case n > p.cfg.Limits.Records:
		return nil, errUnprocessable.with("records has %d entries; at most %d are allowed.", n, p.cfg.Limits.Records)
	}
	keys, err := p.encoder(c.ctx, f, topic, true, request.KeySchemaID, request.KeySchema)
	if err != nil {
		return nil, err
	}
	values, err := p.encoder(c.ctx, f, topic, false, request.ValueSchemaID, request.ValueSchema)
	if err != nil {
		return nil, err
	}
	records, memory := make([]*kgo.Record, len(request.Records)), 0
	for i, given := range request.Records {
		r := &kgo.Record{Topic: topic, Partition: all}
		if given.Partition != nil {
			if r.Partition = *given.Partition; r.Partition < 0 {
				return nil, errUnprocessable.with("partition must be greater than or equal to 0")
			}
		}
		if r.Key, err = keys.encode(given.Key); err != nil {
			return nil, err
		}
		if r.Value, err = values.encode(given.Value); err != nil {
			return nil, err
		}
		// The defaults of a schema can make a record far longer than its JSON. And a client repeats the records of a refused answer.
		memory += writtenBytes + max(0, len(r.Key)+len(r.Value)-len(given.Key)-len(given.Value))
		if !httpserver.Reserve(c.ctx, int64(memory)) {
			return nil, errBusy.with("The proxy has no memory for these records, and has written none; try again soon, or send fewer.")
		}
		records[i] = r
	}
	requested := make([]int32, len(records)) // the client library sets the partition that it has chosen
	for i, r := range records {
		requested[i] = r.Partition
	}
	status, responses := 200, make([]written, len(records))
	for i, err := range p.write(c.ctx, records) {
		if err == nil {
			responses[i] = written{Partition: &records[i].Partition, Offset: &records[i].Offset}
			continue
		}
		why := writeProblem(topic, requested[i], err)
		code := why.Code
		switch errorCode(code) { // clients of this version know four
		case errAuthentication, errAuthorization:
			status = why.status
		case errNoTopic, errKafkaPassing, errBroker, errThrottled:
			code = int(errKafkaPassing)
		default:
			code = int(errKafka)
		}
		responses[i] = written{Code: &code, Error: &why.Message}
	}
	return reply{status: status, body: struct {
		Offsets []written `json:"offsets"`
		Key     *int      `json:"key_schema_id"`
		Value   *int      `json:"value_schema_id"`
	}{responses, keys.id(), values.id()}}, nil
}

// encoder writes the keys or the values of a request.
type encoder struct {
	ctx     context.Context
	format  format
	key     bool
	schemas *schemas
	schema  *registered // nil for none
}

func (p *Proxy) encoder(ctx context.Context, f format, topic string, key bool, id *int, text *string) (*encoder, error) {
	e := &encoder{ctx: ctx, format: f, key: key, schemas: p.schemas}
	if !f.needsSchema() {
		return e, nil
	}
	if p.schemas == nil {
		return nil, noRegistry()
	}
	subject := func(record string) string { return serde.TopicName(topic, record, key) }
	var err error
	switch {
	case id != nil && text != nil:
		return nil, badRequest("a schema is named by its id or by its text, not by both.")
	case id != nil:
		e.schema, err = p.schemas.byID(ctx, *id, subject)
	case text != nil:
		e.schema, err = p.schemas.byText(ctx, f, *text, subject)
	}
	if err == nil && e.schema != nil && e.schema.format != f {
		err = badRequest("the schema %d is of the format %s, and the request of %s.", e.schema.id, e.schema.format, f)
	}
	return e, err
}

func noRegistry() *apiError {
	return errPayload.with("Payload error. Schema Registry must be configured when using schemas.")
}

func (e *encoder) encode(data json.RawMessage) ([]byte, error) {
	switch {
	case !e.format.needsSchema():
		return e.format.encode(data)
	case isNull(data):
		return nil, nil
	case e.schema == nil && e.key:
		return nil, errNoKeySchema.with("Request includes keys but does not include key schema")
	case e.schema == nil:
		return nil, errNoValueSchema.with("Request includes values but does not include value schema")
	}
	return e.schemas.encode(e.ctx, e.schema, e.key, data)
}

func (e *encoder) id() *int {
	if e.schema == nil {
		return nil
	}
	return &e.schema.id
}
