package view

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// partition names the one source offset of a view.
var partition = connect.Fields{"view": "refresh"}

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

	windows   []window
	inference *inference // nil if the refresh has stored none
}

const idPrefix, endPrefix = "id:", "end:"

// topicField has the id of the topic that the view owns. It is the only field of the offset before the first refresh.
const topicField = "topic_id"

func (r *Refresh) numbers() map[string]*int64 {
	return map[string]*int64{"took_ms": &r.TookMs, "rows": &r.Rows, "written": &r.Written, "deleted": &r.Deleted, "read": &r.Read,
		"memory": &r.Memory, "memory_limit": &r.MemoryLimit}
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
	for name := range f {
		if topic, is := strings.CutPrefix(name, idPrefix); is {
			r.Sources[topic] = Extent{ID: f.Text(name), End: f.Int(endPrefix + topic)}
		}
	}
	return r
}

// Replaced returns a source whose topic is no longer the one that the refresh has read, or "". The refresh may be nil.
func (r *Refresh) Replaced(now map[string]Extent) (topic string) {
	if r == nil {
		return ""
	}
	for name, then := range r.Sources {
		if e, read := now[name]; read && e.ID != then.ID {
			topic = max(topic, name)
		}
	}
	return topic
}
