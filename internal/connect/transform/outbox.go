package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

const placementKey = "table.fields.additional.placement"

var (
	outboxID  = connect.Optional("table.field.event.id", "id", "The column that becomes the header id.")
	outboxKey = connect.Optional("table.field.event.key", "aggregateid", "The column that becomes the key.",
		connect.Formerly("table.field.event.payload.id"))
	outboxPayload = connect.Optional("table.field.event.payload", "payload", "The column that becomes the value.")
	outboxTime    = connect.Optional("table.field.event.timestamp", "", "The column with the record's time. By default it is ts_ms.")
	outboxVersion = connect.Optional("table.field.event.schema.version", "", "The column with the version of the envelope's schema.")
	outboxMore    = connect.Optional[[]string](placementKey, nil,
		"More columns, each as COLUMN:PLACE or COLUMN:PLACE:NAME. The place is header, envelope or partition.",
		connect.Check(func(entries []string) error { _, err := placements(entries); return err }))
	outboxMissing = connect.Optional("table.field.additional.missing", "error", "What happens if the table lacks one of them: error or ignore.",
		connect.AnyCase("error", "ignore"))
	outboxMissingFails = connect.Optional("table.fields.additional.error.on.missing", true, "false is the older spelling of ignore.")
	outboxUpdates      = connect.Optional("table.op.invalid.behavior", "warn",
		"What an UPDATE of the table does: warn and error leave it out and count it, fatal is an error of the record.",
		connect.AnyCase("warn", "error", "fatal"), connect.Formerly("debezium.op.invalid.behavior"))
	outboxRoute = connect.Optional("route.by.field", "aggregatetype", "The column that selects the topic.")
	outboxRegex = connect.Optional("route.topic.regex", "(?<routedByValue>.*)", "A regular expression for the text of that column.",
		connect.Check(checkRegex))
	outboxTopic     = connect.Optional("route.topic.replacement", "outbox.event.${routedByValue}", "The topic, if the text matches.")
	outboxTombstone = connect.Optional("route.tombstone.on.empty.payload", false, "Whether an empty payload gives a tombstone.")

	eventRouter = connect.TransformClass{
		Class: debeziumPackage + "outbox.EventRouter", Version: debeziumVersion, New: newOutbox,
		Doc: "A row that is inserted into an outbox table becomes the record that it describes. Deletions are left out.",
		Config: connect.ConfigDef{outboxID, outboxKey, outboxPayload, outboxTime, outboxVersion, outboxMore, outboxMissing,
			outboxMissingFails, outboxUpdates, outboxRoute, outboxRegex, outboxTopic, outboxTombstone,
			expandPayload, expandNulls, expandEmptyArrays, expandAdjust,
			connect.Ignored("table.field.event.type", "Debezium does not read it either: name the column in "+placementKey+"."),
			connect.Ignored("tracing.*", "The worker has no OpenTelemetry agent. A column can become a header by "+placementKey+"."),
		},
	}
)

// placement is an entry of table.fields.additional.placement.
type placement struct {
	column
	target, as string
}

func placements(entries []string) (all []placement, err error) {
	for _, entry := range entries {
		parts := strings.Split(entry, ":")
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		if len(parts) == 2 {
			parts = append(parts, parts[0])
		}
		if len(parts) != 3 || !slices.Contains([]string{"header", "envelope", "partition"}, strings.ToLower(parts[1])) {
			return nil, fmt.Errorf("%s is not COLUMN:PLACE or COLUMN:PLACE:NAME with the place header, envelope or partition", entry)
		}
		p := placement{column{name: parts[0], setting: "a column of " + placementKey}, strings.ToLower(parts[1]), parts[2]}
		if p.target == "partition" {
			p.kind = connect.TypeInt32
		}
		all = append(all, p)
	}
	return all, nil
}

// outbox implements Debezium's outbox EventRouter transform.
type outbox struct {
	id, key, payload, time, version, route column
	more                                   []placement
	topic                                  renamer
	expander                               *expander // nil: the payload stays text

	skipMissing, refuseUpdates, tombstones, wraps bool

	hasSchema, isInsert, expands tally
}

func newOutbox(c connect.Config) (_ connect.Transform, err error) {
	o := &outbox{
		id: columnOf(outboxID, c, connect.TypeNull), key: columnOf(outboxKey, c, connect.TypeNull),
		payload: columnOf(outboxPayload, c, connect.TypeNull), time: columnOf(outboxTime, c, connect.TypeNull),
		version: columnOf(outboxVersion, c, connect.TypeInt32), route: columnOf(outboxRoute, c, connect.TypeString),
		skipMissing:   outboxMissing.Get(c) == "ignore" || !outboxMissing.IsSet(c) && !outboxMissingFails.Get(c),
		refuseUpdates: outboxUpdates.Get(c) == "fatal", tombstones: outboxTombstone.Get(c), expander: newExpander(c),
	}
	if o.more, err = placements(outboxMore.Get(c)); err != nil {
		return nil, err
	}
	o.wraps = slices.ContainsFunc(o.more, func(p placement) bool { return p.target == "envelope" })
	o.topic, err = newRenamer(outboxRegex.Get(c), outboxTopic.Get(c))
	return o, err
}

func (o *outbox) Counts() map[string]int64 {
	return countsOf(map[string]*tally{
		schemaStep: &o.hasSchema, "the check that a change is no UPDATE": &o.isInsert, "the expansion of JSON": &o.expands,
	})
}

func (o *outbox) Apply(r *connect.Record) (bool, error) {
	if r.Value.IsNull() {
		return false, nil
	}
	if !o.hasSchema.count(r.Value.Schema != nil) || !isChangeEvent(r.Value) {
		return true, nil
	}
	op := member(r.Value, "op").Str()
	if !o.isInsert.count(op != "u") && o.refuseUpdates {
		return false, fmt.Errorf("the outbox row %s was updated, and table.op.invalid.behavior is fatal", r.Key.Text())
	}
	if op == "u" || op == "d" || op == "t" {
		return false, nil
	}
	made, err := o.record(r)
	if err != nil {
		return false, fmt.Errorf("the outbox row %s: %w", r.Key.Text(), err)
	}
	*r = made
	replaceMarks(r, o.afterRouting)
	return true, nil
}

// afterRouting returns the successors of a mark. The record has nothing of a column that no setting names.
func (o *outbox) afterRouting(name string) []string {
	used := []string{o.id.name, o.key.name, o.payload.name, o.time.name, o.version.name, o.route.name}
	for _, p := range o.more {
		used = append(used, p.name)
	}
	if isAmong(name, used) {
		return []string{moved(name)}
	}
	return nil
}

// record returns the record that the new row of a change event describes.
func (o *outbox) record(event *connect.Record) (r connect.Record, err error) {
	row := member(event.Value, "after")
	if err := isStruct(&row, "Read Outbox Event"); err != nil {
		return r, err
	}
	id, noID := o.id.in(row)
	key, noKey := o.key.orDefault(row)
	route, noRoute := o.route.orDefault(row)
	payload, noPayload := o.payloadOf(row)
	at, noTime := o.timeOf(row, event.Value)
	if err := errors.Join(noID, noKey, noRoute, noPayload, noTime); err != nil {
		return r, err
	}
	r = connect.Record{Key: key, Value: payload, Time: at, Mark: event.Mark}
	if r.Topic, _, err = o.topic.rename(route.Str()); err != nil {
		return r, err
	}
	if route.IsNull() || r.Topic == "" { // a source's record without a topic is not written
		return r, fmt.Errorf("the column %s names no topic", o.route.name)
	}
	r.Headers = append(slices.Grow(slices.Clip(event.Headers), 1+len(o.more)), connect.Header{Key: "id", Value: id})
	additional, err := o.applyPlacements(&r, row)
	switch {
	case err != nil:
	case o.tombstones && (payload.IsNull() || payload.Type() == connect.TypeString && strings.TrimSpace(payload.Str()) == ""):
		r.Value = connect.Datum{}
	case o.wraps:
		r.Value, err = o.wrap(row, route.Str(), slices.Insert(additional, 0, connect.Header{Key: "payload", Value: payload}))
	}
	return r, err
}

func (o *outbox) payloadOf(row connect.Datum) (connect.Datum, error) {
	payload, err := o.payload.in(row)
	if err != nil || o.expander == nil || payload.IsNull() {
		return payload, err
	}
	expanded, err := o.expander.expand(o.payload.name, payload.Str())
	if !o.expands.count(!errors.Is(err, errNoStruct)) {
		return payload, nil
	}
	return expanded, err
}

func (o *outbox) timeOf(row, event connect.Datum) (at time.Time, err error) {
	var d connect.Datum
	if o.time.name != "" {
		d, err = o.time.in(row)
	}
	if d.IsNull() {
		if processed := member(event, "ts_ms"); !processed.IsNull() {
			at = time.UnixMilli(processed.Int())
		}
		return at, err
	}
	if at, ok := d.Time(); ok && logical.Of(d.Schema).Kind == logical.Timestamp {
		return at, nil
	}
	return at, fmt.Errorf("%s is %s, which is not a timestamp", o.time.setting, o.time.name)
}

// applyPlacements puts the additional columns into the headers and the partition, and returns those for the envelope.
func (o *outbox) applyPlacements(r *connect.Record, row connect.Datum) (envelope []connect.Header, err error) {
	for _, p := range o.more {
		read := p.in
		if p.target == "partition" {
			read = p.orDefault
		}
		switch d, err := read(row); {
		case d.Schema == nil && o.skipMissing:
		case err != nil:
			return nil, err
		case p.target == "header":
			r.Headers = append(r.Headers, connect.Header{Key: p.as, Value: d})
		case p.target == "envelope":
			envelope = append(envelope, connect.Header{Key: p.as, Value: d})
		case !d.IsNull():
			r.Partition = new(int32(d.Int()))
		}
	}
	return envelope, nil
}

// wrap returns a struct of the members. For the row shop.public.outbox.Value its schema is shop.public.outbox.ROUTE.Value.
func (o *outbox) wrap(row connect.Datum, route string, members []connect.Header) (connect.Datum, error) {
	fields, values := make([]connect.Field, len(members)), make([]connect.Value, len(members))
	for i, m := range members {
		fields[i], values[i] = connect.Field{Name: m.Key, Schema: m.Value.Schema}, m.Value.Value
	}
	s, err := structOf(fields)
	if err != nil {
		return row, err
	}
	name := row.Schema.Name()
	last := strings.LastIndexByte(name, '.') + 1
	s = s.Named(strings.TrimSuffix(name[:last]+route+"."+name[last:], "."))
	if o.version.name != "" {
		version, err := o.version.orDefault(row)
		if err != nil {
			return row, err
		}
		if !version.IsNull() {
			s = s.WithVersion(int(version.Int()))
		}
	}
	return connect.Struct(s, values...), nil
}
