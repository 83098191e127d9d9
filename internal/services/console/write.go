package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

func (c *Console) writeRoutes() []route {
	return []route{
		jsonRoute("POST /api/topics/{topic}/records", writeTopic, c.writeRecord),
	}
}

// writeRequest is the body of POST /api/topics/{topic}/records.
type writeRequest struct {
	Partition *int32  `json:"partition"` // null: that of a copied key, or else by Java's partitioner
	Key       *string `json:"key"`
	Value     *string `json:"value"` // null is a tombstone
	Headers   []struct {
		Key   string  `json:"key"`
		Value *string `json:"value"`
	} `json:"headers"`
	KeyFormat    string    `json:"keyFormat"` // the format into which the text is encoded; the default is text
	ValueFormat  string    `json:"valueFormat"`
	KeySchema    *int      `json:"keySchema"` // the id of a schema by which the text, which is JSON, is written
	ValueSchema  *int      `json:"valueSchema"`
	KeyMessage   string    `json:"keyMessage"` // of a Protobuf schema; by default that of the original, or else the first one
	ValueMessage string    `json:"valueMessage"`
	Copy         *original `json:"copy"`
}

// encoding says how the text of a key or a value becomes bytes.
type encoding struct {
	format  string
	schema  *int
	message string // of a Protobuf schema
	// original is the schema of the record that is being copied. Its message applies if the schema is Protobuf and message is empty.
	original recordSchema
}

// writeRecord writes one record.
func (c *Console) writeRecord(r *call) (any, error) {
	var request writeRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	t, err := c.topic(r)
	if err != nil {
		return nil, err
	}
	// The leader of a link's copy asks producers to retry until the promotion, which would end in a timeout here.
	policy, _ := topics.PolicyOf(r.ctx, c.client, t.Topic) // a writer needs no permission to read the settings
	if err := policy.CheckWrite(); err != nil {
		return nil, err
	}
	record := &kgo.Record{Topic: t.Topic, Partition: -1}
	if request.Partition != nil {
		if _, exists := t.Partitions[*request.Partition]; !exists {
			return nil, errNoTopic.with("Topic %s has no partition %d.", t.Topic, *request.Partition)
		}
		record.Partition = *request.Partition
	}
	key := encoding{format: request.KeyFormat, schema: request.KeySchema, message: request.KeyMessage}
	value := encoding{format: request.ValueFormat, schema: request.ValueSchema, message: request.ValueMessage}
	if request.Copy != nil && (key.schema != nil || value.schema != nil) {
		if key.original, value.original, err = c.carriedBy(r, request.Copy.Partition, request.Copy.Offset); err != nil {
			return nil, err
		}
	}
	if record.Key, err = c.encode(r, t.Topic, "key", request.Key, key); err != nil {
		return nil, err
	}
	if record.Value, err = c.encode(r, t.Topic, "value", request.Value, value); err != nil {
		return nil, err
	}
	if request.Copy != nil {
		if request.Copy.Key && request.Key != nil || request.Copy.Value && request.Value != nil {
			return nil, errInvalid.with("A key or a value is given or copied, but not both.")
		}
		if err := c.copyInto(r, record, request.Copy, key.schema, value.schema); err != nil {
			return nil, err
		}
		// A new part has the id of its schema in front, and the header would contradict it.
		record.Headers = slices.DeleteFunc(record.Headers, func(h kgo.RecordHeader) bool {
			return request.KeySchema != nil && h.Key == decode.KeyPart.Header() || request.ValueSchema != nil && h.Key == decode.ValuePart.Header()
		})
	}
	for _, h := range request.Headers {
		header := kgo.RecordHeader{Key: h.Key}
		if h.Value != nil {
			header.Value = []byte(*h.Value)
		}
		record.Headers = append(record.Headers, header)
	}
	if err := c.writer.ProduceSync(r.ctx, record).FirstErr(); err != nil {
		if errors.Is(err, kerr.InvalidRecord) && record.Key == nil && policy.Compacted() { // the client drops the broker's message
			err = withMessage(err, "A compacted topic rejects records without a key.")
		}
		if code, answered := errors.AsType[*kerr.Error](err); !answered || code.Retriable { // an earlier attempt may have been appended
			return nil, c.problem(err).unconfirmed()
		}
		return nil, err
	}
	return map[string]int64{"partition": int64(record.Partition), "offset": record.Offset, "timestamp": record.Timestamp.UnixMilli()}, nil
}

// original is a record of the same topic, and those of its parts that a new record gets with their stored bytes.
type original struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       bool   `json:"key"`
	Value     bool   `json:"value"`
	Headers   idList `json:"headers"` // their positions in the record, from 0
}

func (c *Console) copyInto(r *call, made *kgo.Record, of *original, keySchema, valueSchema *int) error {
	return c.readRecord(r, of.Partition, of.Offset, func(w *searchQuery, read *scan.Record) error {
		stored, visible := transfer.Copy(read), w.masked(read)
		// The copy could get another key, or lose the sign by which a secret is known, and then be shown without its mask.
		if !bytes.Equal(visible.Value, read.Value) && of.Value || !bytes.Equal(visible.Key, read.Key) && of.Key ||
			!sameHeaders(visible, read) && len(of.Headers) > 0 {
			return errMasked.with("Parts of this record are hidden from your user, so they cannot be copied.")
		}
		if bytes.Equal(visible.Key, read.Key) && bytes.Equal(visible.Value, read.Value) { // otherwise the user may not see what is kept
			var keyErr, valueErr error
			made.Key, keyErr = c.keepUnedited(r.ctx, decode.KeyPart, keySchema, read.Key, made.Key)
			made.Value, valueErr = c.keepUnedited(r.ctx, decode.ValuePart, valueSchema, read.Value, made.Value)
			if err := cmp.Or(keyErr, valueErr); err != nil {
				return err
			}
		}
		if of.Key {
			made.Key = stored.Key
		}
		if made.Partition < 0 && made.Key != nil && bytes.Equal(made.Key, visible.Key) { // its producer may hash keys differently
			made.Partition = of.Partition
		}
		if of.Value {
			made.Value = stored.Value
		}
		for _, i := range of.Headers {
			if i < 0 || int(i) >= len(stored.Headers) {
				return errInvalid.with("The record has %d headers, so none at index %d.", len(stored.Headers), i)
			}
			made.Headers = append(made.Headers, stored.Headers[i])
		}
		return nil
	})
}

// encode makes the bytes of a key or a value.
func (c *Console) encode(r *call, topic, what string, text *string, e encoding) ([]byte, error) {
	as, schema := e.format, e.schema
	switch {
	case text == nil:
		return nil, nil
	case schema == nil && e.message != "":
		return nil, errInvalid.with("%[1]sMessage names a message of a Protobuf schema, so it needs %[1]sSchema.", what)
	case schema == nil:
		b, err := bytesOf(*text, as)
		if err != nil {
			return nil, errInvalid.with("The %s is not %s: %v.", what, as, err)
		}
		return b, nil
	case as != "" && as != asJSON:
		return nil, errInvalid.with("The %s has a schema, so its text is JSON, not %s.", what, as)
	case c.registry == nil:
		return nil, errInvalid.with("The %s has a schema, but this console has no schema registry.", what)
	}
	reveals, err := c.registry.requireUse(r, e, topic+"-"+what)
	if err != nil {
		return nil, err
	}
	b, err := c.registry.encode(r.ctx, e, *text)
	if err != nil {
		if unreachable := c.registry.away(err); unreachable != nil {
			return nil, unreachable
		}
		if !reveals {
			return nil, errInvalid.with("The %s does not fit schema %d, whose fields your user may not see.", what, *schema)
		}
		return nil, errInvalid.with("The %s does not fit schema %d: %v.", what, *schema, err)
	}
	return b, nil
}

// encode writes JSON with a schema.
func (g *registry) encode(ctx context.Context, e encoding, text string) ([]byte, error) {
	parsed, err := g.schemas.ParseID(ctx, *e.schema)
	if err != nil {
		return nil, err
	}
	message := e.message
	if _, isProtobuf := parsed.(*protobuf.Schema); isProtobuf && message == "" {
		message = e.original.message
	}
	return g.schemas.EncodePlainMessage(ctx, *e.schema, message, []byte(text))
}

// bytesOf reads text in one of the formats that records are shown in.
func bytesOf(text, as string) ([]byte, error) {
	parsed := func(n uint64, bits int, err error) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		return binary.BigEndian.AppendUint64(nil, n)[8-bits/8:], nil
	}
	trimmed := strings.TrimSpace(text)
	switch as {
	case "", asText:
		return []byte(text), nil
	case asJSON:
		return []byte(text), json.Unmarshal([]byte(text), new(any))
	case asHex:
		return hex.DecodeString(trimmed)
	case asBase64:
		return base64.StdEncoding.DecodeString(trimmed)
	case "int16", "int32", "int64":
		bits := numbers[as].size * 8
		n, err := strconv.ParseInt(trimmed, 10, bits)
		return parsed(uint64(n), bits, err)
	case "float32":
		f, err := strconv.ParseFloat(trimmed, 32)
		return parsed(uint64(math.Float32bits(float32(f))), 32, err)
	case "float64":
		f, err := strconv.ParseFloat(trimmed, 64)
		return parsed(math.Float64bits(f), 64, err)
	}
	return nil, fmt.Errorf("the formats are text, json, hex, base64 and %s", strings.Join(slices.Sorted(maps.Keys(numbers)), ", "))
}

// partitioner has records go to the partition that they name. Others go by their key, as another partitioner does it, or anywhere.
type partitioner struct{ byKey kgo.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{p.byKey.ForTopic(topic)}
}

type topicPartitioner struct{ byKey kgo.TopicPartitioner }

// RequiresConsistency has partitions without a leader count as well.
func (topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || r.Key != nil
}

func (p topicPartitioner) Partition(r *kgo.Record, n int) int {
	switch {
	case r.Partition >= 0:
		return int(r.Partition)
	case r.Key != nil:
		return p.byKey.Partition(r, n)
	}
	return rand.IntN(n)
}
