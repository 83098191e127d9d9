package backup

import (
	"encoding/json"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// recognize finds the offsets topics of Connect, which may have any name, by the first key that this run copies of each partition.
// The result need not be stored: rules 5a and 9 concern only records that this run has copied.
func (w *writer) recognize(p *partition, h *record.Header, batch record.Batch) {
	if p.keySeen || p.topic.settings == nil || h.Magic < 2 || h.Control() || h.Count == 0 {
		return
	}
	p.keySeen = true
	if p.topic.role != ordinary || !p.topic.compacted() {
		return
	}
	for r := range batch.Records(&w.decompressor) {
		if isPositionKey(r.Key) {
			p.topic.role = positions
		}
		break
	}
}

// isPositionKey reports whether a key is ["CONNECTOR",{PARTITION}]. Old workers put that in the field payload of an object.
func isPositionKey(key []byte) bool {
	var envelope struct{ Payload json.RawMessage }
	if json.Unmarshal(key, &envelope) == nil {
		key = envelope.Payload
	}
	var parts []json.RawMessage
	return json.Unmarshal(key, &parts) == nil && len(parts) == 2 && parts[0][0] == '"' && (parts[1][0] == '{' || string(parts[1]) == "null")
}
