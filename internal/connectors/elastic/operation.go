package elastic

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/parts"
	"github.com/millrace-io/millrace/internal/values/digits"
)

// action is what a bulk request does with a document.
type action string

const (
	doIndex  action = "index"
	doCreate action = "create"
	doUpdate action = "update"
	doDelete action = "delete"
)

// target identifies a document. Operations on one document are sent one at a time. The id is "" if Elasticsearch generates it.
type target struct{ index, id string }

// operation is one item of a bulk request.
type operation struct {
	target
	action action
	keyed  bool   // the id is the key of the record
	lines  []byte // its lines of the bulk request, with their line feeds
	mark   connect.Mark
	tally  *parts.Tally // of its record

	version  int64 // from external.version.header; -1: none
	offsetAt int   // where in lines the offset is given as the version; 0: it is not
	revoked  int   // how often the partition had been revoked when the record came
	failures int   // answers with a status of 500 or above, which max.retries limits
	byOffset bool  // lines has an id that is made of topic, partition and offset
	// unique says that the document id includes the topic id, so an existing document with that id is this record, sent before.
	unique bool
	// unsent says that no earlier task or request can have stored the operation. An existing document with its id is then a different one, even if
	// unique is set.
	unsent bool
	// diverted says that a routing value or an ingest pipeline applies, so index and id alone do not identify the document.
	diverted bool
	piped    bool // its record names an ingest pipeline
	// replaced is the operation before this one, which need not be sent unless the index refuses this one. Nil: none.
	replaced *operation
}

// dropVersion makes an operation apply whatever version its document has. It returns the number of bytes removed from lines.
func (op *operation) dropVersion() int {
	from, to := op.offsetAt, bytes.Index(op.lines, []byte("}}\n"))
	if from == 0 {
		return 0
	}
	op.lines, op.offsetAt = slices.Delete(op.lines, from, to), 0
	return to - from
}

// dropID leaves the id of the document to the cluster. The queue still knows the operation by its id.
func (op *operation) dropID() {
	op.lines = bytes.Replace(op.lines, connect.AppendJSONString([]byte(`,"_id":`), op.id), nil, 1)
	op.byOffset, op.unique = false, false
}

// builder turns records into operations.
type builder struct {
	writer
	names                   namer
	stream, upsert, ownIDs  bool
	byHeaders               bool
	keyIgnore, schemaIgnore map[string]bool // by topic
	allKeys, allSchemas     bool            // ignored for every topic
	onNull, versionHeader   string
	times                   []string
	conflicts               int      // how often the cluster itself repeats an update
	timeSeries              sync.Map // the indices that have refused an id
}

func newBuilder(c connect.Config) *builder {
	set := func(topics []string) map[string]bool {
		m := map[string]bool{}
		for _, topic := range topics {
			m[topic] = true
		}
		return m
	}
	return &builder{
		writer: writer{compactMaps: compactMaps.Get(c), replaceNull: replaceNull.Get(c), plainTypes: logicalMode.Get(c) == "plain",
			datesTimestamp: isStream(c)},
		names:  newNamer(c),
		stream: isStream(c), upsert: writeMethod.Get(c) == upsert, ownIDs: ownIDs.Get(c),
		keyIgnore: set(topicKeyIgnore.Get(c)), schemaIgnore: set(topicSchema.Get(c)), allKeys: ignoresKeys(c), allSchemas: schemaIgnore.Get(c),
		byHeaders: writeHeaders.Get(c), onNull: onNull.Get(c), versionHeader: versionHeader.Get(c), times: streamTime.Get(c), conflicts: min(inFlight.Get(c), 5),
	}
}

// taskError is an error of build that must fail the task, whatever errors.tolerance and drop.invalid.message say.
type taskError struct{ error }

// build returns nil for a record that is skipped.
func (b *builder) build(r *connect.SinkRecord) (op *operation, err error) {
	index := b.names.name(r.Topic)
	if index == "" {
		return nil, fmt.Errorf("topic.to.external.resource.mapping has no target for topic %s", r.Topic)
	}
	var d headerOverrides
	if b.byHeaders {
		if d, err = directionsOf(r); err != nil {
			return nil, err
		}
	}
	keyed := !b.allKeys && !b.keyIgnore[r.Topic] && !b.ownIDs && !(b.byHeaders && (d.id != "" || r.Key.IsNull()))
	op = &operation{target: target{index, d.id}, action: b.action(d), mark: r.Mark, version: -1, diverted: d.pipeline != "" || d.routing != ""}
	op.piped = d.pipeline != ""
	if r.Value.IsNull() && op.action != doDelete {
		switch {
		case b.onNull == "fail":
			return nil, fmt.Errorf("the record has no value, and behavior.on.null.values is fail")
		case b.onNull == "ignore", d.id == "" && (!keyed || r.Key.IsNull()):
			return nil, nil
		}
		op.action = doDelete
	}
	switch {
	case keyed:
		op.keyed = true
		if op.id, err = idOf(r.Key.Value); err != nil {
			return nil, err
		}
		if err := (digits.Format{}).CheckKey(r); err != nil {
			return nil, taskError{err}
		}
	case d.id == "" && (d.action == doUpdate || d.action == doDelete):
		return nil, fmt.Errorf("the action %s needs the id of a document: the record has no header %s", d.action, idHeader)
	case d.id == "" && !b.ownIDs:
		if _, refusesIDs := b.timeSeries.Load(index); refusesIDs {
			break
		}
		tp := r.Mark.TopicPartition()
		op.byOffset, op.unique = true, r.Mark.Origin() != tp.Topic
		op.id = r.Mark.Origin() + "+" + strconv.Itoa(int(tp.Partition)) + "+" + strconv.FormatInt(r.Mark.Offset(), 10)
		if part := r.Mark.Part(); part > 0 {
			op.id += "+" + strconv.Itoa(part)
		}
	}
	return op, b.writeLines(op, r, d, keyed)
}

func (b *builder) action(d headerOverrides) action {
	switch {
	case d.action != "":
		return d.action
	case b.stream:
		return doCreate
	case b.upsert:
		return doUpdate
	}
	return doIndex
}

// writeLines gives an operation its lines. keyed says that its id is the key of the record.
func (b *builder) writeLines(op *operation, r *connect.SinkRecord, d headerOverrides, keyed bool) (err error) {
	var document []byte
	if op.action != doDelete {
		if document, err = b.document(r); err != nil {
			return err
		}
		if b.stream {
			document = withTime(document, r, b.times)
		}
	}
	line := make([]byte, 0, 96+len(op.index)+len(op.id)+len(document))
	line = append(append(append(line, `{"`...), op.action...), `":{"_index":`...)
	line = connect.AppendJSONString(line, op.index)
	for _, field := range [...][2]string{{`,"_id":`, op.id}, {`,"pipeline":`, d.pipeline}, {`,"routing":`, d.routing}} {
		if field[1] != "" {
			line = connect.AppendJSONString(append(line, field[0]...), field[1])
		}
	}
	switch {
	case op.action == doUpdate:
		line = strconv.AppendInt(append(line, `,"retry_on_conflict":`...), int64(b.conflicts), 10)
	case !keyed, op.action == doCreate, b.upsert: // the cluster numbers the versions of upserted documents, so their deletes have none either
	case b.versionHeader == "":
		op.offsetAt = len(line)
		line = strconv.AppendInt(append(line, `,"version_type":"external_gte","version":`...), r.Mark.Offset(), 10)
	default:
		if op.version, err = b.version(r); err != nil {
			return err
		}
		line = strconv.AppendInt(append(line, `,"version_type":"external","version":`...), op.version, 10)
	}
	op.lines = append(line, "}}\n"...)
	switch op.action {
	case doUpdate:
		op.lines = fmt.Appendf(op.lines, `{"doc":%s,"doc_as_upsert":%t}`+"\n", document, b.upsert)
	case doIndex, doCreate:
		op.lines = append(append(op.lines, document...), '\n')
	}
	return nil
}

// idOf accepts strings and integers as ids.
func idOf(key connect.Value) (string, error) {
	id := ""
	switch key.Type() {
	case connect.TypeString:
		id = key.Str()
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
		id = strconv.FormatInt(key.Int(), 10)
	case connect.TypeNull:
		return "", fmt.Errorf("the record has no key to be the id of a document; key.ignore=true makes ids of topic, partition and offset")
	default:
		return "", fmt.Errorf("a key of type %s cannot be the id of a document: only strings and integers can", key.Type())
	}
	if id == "" || len(id) > 512 {
		return "", fmt.Errorf("a key of %d bytes cannot be the id of a document: it takes 1 to 512", len(id))
	}
	return id, nil
}

// version returns the version in the header of a record.
func (b *builder) version(r *connect.SinkRecord) (int64, error) {
	for _, h := range r.Headers {
		if h.Key == b.versionHeader {
			n, err := strconv.ParseInt(strings.TrimSpace(h.Value.Text()), 10, 64)
			if err != nil || n < 0 {
				return 0, fmt.Errorf("the header %s is %q: a version must be a non-negative integer", h.Key, h.Value.Text())
			}
			return n, nil
		}
	}
	return 0, fmt.Errorf("the record has no header %s with the version of its document", b.versionHeader)
}

// mapping returns the mapping that the record's schema asks for, and nil if the index infers it.
func (b *builder) mapping(r *connect.SinkRecord) map[string]any {
	if b.ignoresSchema(r) {
		return nil
	}
	return b.mappingOf(r.Value.Schema)
}

func (b *builder) ignoresSchema(r *connect.SinkRecord) bool {
	return b.allSchemas || b.schemaIgnore[r.Topic]
}
