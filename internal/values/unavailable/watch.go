package unavailable

import (
	"bytes"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// WatchKey is the setting of a sink that has a Watch.
var WatchKey = Key("The sink stores it, with a warning.")

const warningPause = time.Minute

// Watch warns about placeholders in a sink that stores records unchanged. It rejects no record, because in a topic that does not come from CDC the
// same text is an ordinary value.
type Watch struct {
	task        *connect.SinkContext
	placeholder Placeholder
	traces      [][]byte             // JSON that contains a placeholder has one of these substrings
	next        map[string]time.Time // the earliest time of the next warning, by topic
}

// NewWatch returns the Watch of a task.
func NewWatch(c connect.Config, task *connect.SinkContext) *Watch {
	w := &Watch{task: task, placeholder: New(WatchKey.Get(c)), next: map[string]time.Time{}}
	for _, text := range slices.Compact(slices.Clone(w.placeholder.texts)) {
		quoted := connect.AppendJSONString(nil, text)
		w.traces = append(w.traces, quoted[1:]) // a search that begins with a quote is slow in JSON
	}
	w.traces = append(w.traces, w.placeholder.numbersJSON())
	return w
}

// Check raises a finding, and warns in the log and in the task's events, once a minute for each topic.
func (w *Watch) Check(records []connect.SinkRecord) {
	const text = "a change event lacks a large value, and the sink stores a placeholder for it; " + Advice
	if w.placeholder.raw == "" {
		return
	}
	now := time.Now()
	for i := range records {
		r := &records[i]
		topic := r.Mark.TopicPartition().Topic
		if now.Before(w.next[topic]) {
			continue
		}
		if path := w.find(r.Value.Value); path != "" {
			w.next[topic] = now.Add(warningPause)
			args := []any{"record", r.Mark.String(), "field", path[1:]}
			// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
			w.task.Log.Warn(text, args...)
			w.task.Event(text, args...)
			// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
			w.task.ReportLoss(connect.Loss{Subject: topic, Cause: "placeholder", Text: "The sink has stored placeholders for large values " +
				"that change events of " + topic + " lack; " + Advice + "."})
		}
	}
}

// find returns the path of the first field with the placeholder, such as ".after.text", or "". JSON without a trace stays undecoded.
func (w *Watch) find(v connect.Value) string {
	if text, ok := v.Encoded(); ok && !slices.ContainsFunc(w.traces, func(trace []byte) bool { return bytes.Contains(text, trace) }) {
		return ""
	}
	for i, field := range v.StructFields() {
		if path := w.find(field); path != "" || w.placeholder.Is(field) {
			return "." + v.StructSchema().Fields()[i].Name + path
		}
	}
	for _, e := range v.Entries() {
		if path := w.find(e.Value); path != "" || w.placeholder.Is(e.Value) {
			return "." + e.Key.String() + path
		}
	}
	return ""
}
