package console

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/console/rights"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

// masker returns a function that masks the parts of a topic's records that the user may not see, or nil if the user may see everything. Every
// reader of records applies it before it decodes, filters or shows a record, so that a search condition cannot probe a hidden field.
//
// The function replaces the record's key, value and headers without modifying their bytes. The replacements are valid until its next call. It is
// not safe for concurrent use. The context bounds its requests to the schema registry. When the context ends, the mask fields that have never
// matched are logged.
func (c *Console) masker(ctx context.Context, r *call, topic string) func(*record.Record) {
	fields, secrets := permitOf(r.Request).access.Masker(topic), !r.may(manageConnector, "")
	// The state of a view may have values of any topic.
	states := !r.may(readTopic, "") || permitOf(r.Request).access.HasMasks()
	if fields == nil && !secrets && !states {
		return nil
	}
	d := decoderOf(ctx, c.decoder(), topic)
	d.Envelopes, d.KeepParts = decode.Wrapped, fields != nil && fields.EndsIn(decode.Parts)
	hidden := []byte(rights.Hidden)
	var headers []record.RecordHeader
	var mu sync.Mutex // the report may come while the reader is still at work
	records := 0
	if fields != nil {
		context.AfterFunc(ctx, func() {
			mu.Lock()
			defer mu.Unlock()
			for _, u := range fields.Unmatched(records) {
				// Verdict: harmless: A mask of the user's matches nothing, which may be a mistake in its name.
				c.cfg.Log.Warn("a field of a mask has matched in no record so far, so the console may show sensitive data unmasked; "+
					"check the field's spelling and path", "mask", u.Mask, "field", u.Text, "topic", topic, "records", u.Records)
			}
		})
	}
	return func(r *record.Record) {
		if secrets && hasConnectSecrets(r) {
			r.Value = hidden
		}
		if states {
			hideViewState(r)
		}
		if fields == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		records++
		stored := r.Headers
		headers = append(headers[:0], stored...)
		hide := func(part decode.Part, b []byte, mask func([]byte) []byte) []byte {
			// What remains is JSON or hidden, so no schema of a header fits it.
			headers = slices.DeleteFunc(headers, func(h record.RecordHeader) bool { return string(h.Key) == part.Header() })
			return mask(readable(d, part, b, stored))
		}
		if fields.InKey() {
			r.Key = hide(decode.KeyPart, r.Key, fields.Key)
		}
		if fields.InValue() {
			r.Value = hide(decode.ValuePart, r.Value, fields.Value)
		}
		for i, h := range headers {
			if fields.Header(h.Key) {
				headers[i].Value = hidden
			}
		}
		r.Headers = headers
	}
}

// checkMasks logs the patterns of masks that match none of these topics.
func (c *Console) checkMasks(topics []string) {
	if c.site.policy == nil {
		return
	}
	for _, u := range c.site.policy.Current(c.cfg.Log).UnmatchedTopics(c.id, topics) {
		// Verdict: harmless: A mask of the user's matches nothing, which may be a mistake in its name.
		c.cfg.Log.Warn("a topic pattern of a mask matches no topic of a cluster, so the console may show sensitive data unmasked; "+
			"check its spelling", "mask", u.Mask, "topics", u.Text, "cluster", c.id)
	}
}

// readable returns the JSON of a key or a value that has a schema, and else its bytes. It is the JSON of conditions, so they find the same
// in fields without a mask as they do for other users.
func readable(d *decode.Decoder, part decode.Part, b []byte, headers []record.RecordHeader) []byte {
	if opened := d.Read(part, b, headers); opened.Form == plan.Schema {
		return opened.Bytes
	}
	return b
}

// hasConnectSecrets reports whether a record has the configuration of a connector, with its passwords, or the key by which workers sign
// requests. The topic may have any name; Kafka's worker proposes connect-configs.
func hasConnectSecrets(r *record.Record) bool {
	if string(r.Key) == "session-key" {
		return true
	}
	return (bytes.HasPrefix(r.Key, []byte("connector-")) || bytes.HasPrefix(r.Key, []byte("task-"))) &&
		bytes.HasPrefix(bytes.TrimSpace(r.Value), []byte("{")) && bytes.Contains(r.Value, []byte(`"properties"`))
}

// configuresConnect reports whether a record is hidden from all users until they ask for its bytes. It is narrower than hasConnectSecrets,
// so that an application's records with similar keys are shown.
func configuresConnect(r *record.Record) bool {
	return hasConnectSecrets(r) && slices.ContainsFunc([]string{`"connector.class"`, `"task.class"`, `"creation-timestamp"`},
		func(name string) bool { return bytes.Contains(r.Value, []byte(name)) })
}

// hideViewState replaces the key and the value of a record of a view's state, which have values of the view's sources.
func hideViewState(r *record.Record) {
	if view.IsStateKey(r.Key) {
		r.Key, r.Value = []byte(rights.Hidden), []byte(rights.Hidden)
	}
}

// hideInternals replaces what no user sees without asking for the record's bytes.
func hideInternals(r *record.Record) {
	if configuresConnect(r) {
		r.Value = []byte(rights.Hidden)
	}
	hideViewState(r)
}
