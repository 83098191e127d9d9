package view

import (
	"encoding/json"
	"maps"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
)

// partitionOf names the source offset of a view, or of one of its shards.
func partitionOf(shard int) connect.Fields {
	if shard == 0 {
		return connect.Fields{"view": "refresh"}
	}
	return connect.Fields{"view": "refresh", "shard": int64(shard)}
}

// Refresh describes the last complete refresh. It is the source offset of the view, so it is stored once its records are acknowledged.
type Refresh struct {
	// At is the start of the refresh, and the value of now() in the query. It also advances when a view finds that there is nothing to do.
	At          time.Time `json:"at"`
	TookMs      int64     `json:"tookMs"`
	Rows        int64     `json:"rows"`
	Written     int64     `json:"written"`
	Deleted     int64     `json:"deleted"`
	Read        int64     `json:"read"`
	Memory      int64     `json:"memoryBytes"`
	MemoryLimit int64     `json:"memoryLimitBytes"`
	// Sources has the ID and the End of each source topic before the refresh. Without the ID, an empty topic that has replaced a source
	// would delete all rows.
	Sources map[string]Extent `json:"-"`

	Choice `json:"-"`
	// Positions has the first offset that the view has not read of each partition of its sources, and the end of its own topic after the
	// rows of that input. It is nil for a view that reruns its query.
	Positions map[string]map[int32]int64 `json:"-"`
	Skipped   []connectors.Position      `json:"skipped,omitempty"`  // by `millrace connect skip`
	Rejected  int64                      `json:"rejected,omitempty"` // records that were copied to the topic for rejects
	Watermark time.Time                  `json:"watermark,omitzero"` // the windows that end before it are closed
	Frozen    time.Time                  `json:"frozen,omitzero"`    // a rebuild has left the windows before it as they were
	Rebuilt   int64                      `json:"-"`                  // the time in milliseconds of the last request that the view has carried out

	isCatchingUp bool // a stored view has not reached the end of its input since its start
	windows      []window
	inference    *inference // nil if the refresh has stored none
}

const idPrefix, endPrefix = "id:", "end:"

// These fields have the ids of the topics that the view owns. The offset has them before the first refresh.
const topicField, stateField, rejectsField = "topic_id", "state_id", "rejects_id"

func (r *Refresh) numbers() map[string]*int64 {
	return map[string]*int64{"took_ms": &r.TookMs, "rows": &r.Rows, "written": &r.Written, "deleted": &r.Deleted, "read": &r.Read,
		"memory": &r.Memory, "memory_limit": &r.MemoryLimit, "rejected": &r.Rejected, "rebuilt_ms": &r.Rebuilt}
}

// progress has the fields of a Refresh that the offset keeps as one JSON text.
type progress struct {
	Choice
	Positions  map[string]map[int32]int64 `json:"positions,omitempty"`
	Watermark  time.Time                  `json:"watermark,omitzero"`
	Frozen     time.Time                  `json:"frozen,omitzero"`
	CatchingUp bool                       `json:"catchingUp,omitempty"`
}

// The fields with the records that the view has skipped, and with the one that blocks it. A view may have them before its first refresh.
const skippedField, badField = "skipped", "bad"

func positionsIn(f connect.Fields, name string) (all []connectors.Position) {
	_ = json.Unmarshal([]byte(f.Text(name)), &all) // without them, a view only blocks again
	return all
}

func setPositions(f connect.Fields, name string, all []connectors.Position) {
	if len(all) > 0 {
		text, _ := json.Marshal(all)
		f[name] = string(text)
	}
}

// BadRecordsOf returns the records that block a view, given one of its source offsets.
func BadRecordsOf(partition, offset connect.Fields) (all []connectors.BadRecord) {
	for _, p := range positionsIn(offset, badField) {
		all = append(all, connectors.BadRecord{Position: p, Task: int(partition.Int("shard")), Error: "the view is blocked at " + p.String()})
	}
	return all
}

func (r Refresh) fields() connect.Fields {
	f := connect.Fields{"at_ms": r.At.UnixMilli()}
	for name, number := range r.numbers() {
		f[name] = *number
	}
	for topic, e := range r.Sources {
		f[idPrefix+topic], f[endPrefix+topic] = e.ID, e.End
	}
	if len(r.windows) > 0 {
		text, _ := json.Marshal(r.windows) // numbers and strings cannot fail
		f["windows"] = string(text)
	}
	if r.inference != nil {
		text, _ := json.Marshal(r.inference)
		f["types"] = string(text)
	}
	text, _ := json.Marshal(progress{r.Choice, r.Positions, r.Watermark, r.Frozen, r.isCatchingUp})
	f["progress"] = string(text)
	return f
}

// refreshOf returns nil for a view that has completed no refresh.
func refreshOf(f connect.Fields) *Refresh {
	if f.Int("at_ms") == 0 {
		return nil
	}
	r := &Refresh{At: time.UnixMilli(f.Int("at_ms")).UTC(), Sources: make(map[string]Extent), inference: parseInference(f.Text("types"))}
	for name, number := range r.numbers() {
		*number = f.Int(name)
	}
	_ = json.Unmarshal([]byte(f.Text("windows")), &r.windows) // without them, a view only refuses more
	var p progress
	_ = json.Unmarshal([]byte(f.Text("progress")), &p) // release 0.10.0 stores none
	r.Choice, r.Positions, r.Watermark, r.Frozen, r.Skipped = p.Choice, p.Positions, p.Watermark, p.Frozen, positionsIn(f, skippedField)
	r.isCatchingUp = p.CatchingUp
	for name := range f {
		if topic, is := strings.CutPrefix(name, idPrefix); is {
			r.Sources[topic] = Extent{ID: f.Text(name), End: f.Int(endPrefix + topic)}
		}
	}
	return r
}

// add merges the refresh of another shard into r. The result is as old as the oldest shard.
func (r *Refresh) add(shard *Refresh) {
	r.addCounts(shard)
	r.Watermark, r.Rebuilt, r.Skipped = earlier(r.Watermark, shard.Watermark), min(r.Rebuilt, shard.Rebuilt), append(r.Skipped, shard.Skipped...)
	for topic, ends := range shard.Positions {
		if r.Positions[topic] == nil {
			continue
		}
		for partition, end := range ends {
			r.Positions[topic][partition] = max(r.Positions[topic][partition], end)
		}
	}
	for topic, e := range r.Sources {
		e.End = sum(r.Positions[topic])
		r.Sources[topic] = e
	}
}

func (r *Refresh) addCounts(shard *Refresh) {
	r.Rows, r.Written, r.Deleted, r.Read = r.Rows+shard.Rows, r.Written+shard.Written, r.Deleted+shard.Deleted, r.Read+shard.Read
	r.Memory, r.Rejected = r.Memory+shard.Memory, r.Rejected+shard.Rejected
	r.At, r.TookMs = earlier(r.At, shard.At), max(r.TookMs, shard.TookMs)
}

func sum(ends map[int32]int64) (n int64) {
	for end := range maps.Values(ends) {
		n += end
	}
	return n
}

// isSameOrRestored reports whether a topic is the one that a refresh has read, or a restored copy that has at least as many records.
func isSameOrRestored(now, then Extent) bool {
	return now.ID == then.ID || state.Related(now.ID, then.ID) && now.End >= then.End
}

// Replaced returns a source whose topic is no longer the one that the refresh has read, or "". The refresh may be nil.
func (r *Refresh) Replaced(now map[string]Extent) (topic string) {
	if r == nil {
		return ""
	}
	for name, then := range r.Sources {
		if e, read := now[name]; read && !isSameOrRestored(e, then) {
			topic = max(topic, name)
		}
	}
	return topic
}
