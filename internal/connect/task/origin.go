package task

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/client/live"
)

// FirstIDs is given the current topic ids by topic name, and returns the id that each name had when a sink first read it. It returns once those
// ids are stored durably. All ids are in hexadecimal digits.
type FirstIDs func(ctx context.Context, now map[string]string) (first map[string]string, err error)

// origin identifies a topic by name and id, so that a topic that was deleted and recreated differs from its predecessor.
type origin struct {
	topic string
	id    kadm.TopicID
}

// idText returns the id of a topic in hexadecimal digits, or nothing if it has none.
func idText(id kadm.TopicID) string {
	if id == (kadm.TopicID{}) {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// parseID is the inverse of idText. Invalid text gives the zero id, which means unknown.
func parseID(text string) (id kadm.TopicID) {
	if bytes, err := hex.DecodeString(text); err == nil {
		copy(id[:], bytes)
	}
	return id
}

// originOf returns the value of Mark.Origin for the records of a topic, or nil if that is the topic's name.
func (r *sink) originOf(ctx context.Context, o origin) (*string, error) {
	name, known := r.origins[o]
	if known || r.FirstIDs == nil {
		return name, nil
	}
	if o.id == (kadm.TopicID{}) {
		if r.origins[o] = nil; r.ByID {
			r.Events.Add("topics.identity=id does not act, because the brokers give the topic no id", "topic", o.topic)
		}
		return nil, nil
	}
	id := idText(o.id)
	first, err := r.FirstIDs(ctx, map[string]string{o.topic: id})
	if err != nil {
		return nil, fmt.Errorf("storing the id of topic %s: %w", o.topic, err)
	}
	if r.ByID || first[o.topic] != id {
		name = new(o.topic + "~" + id) // no topic has a tilde in its name
	}
	if first[o.topic] != id {
		r.Events.Add(fmt.Sprintf("an earlier topic had the name %s, so names made of topic and offset have %s", o.topic, *name))
	}
	r.origins[o] = name
	return name, nil
}

// rememberIDs stores the ids of assigned topics before any record comes. An earlier release may have written output for a topic
// that is idle now, and is replaced before its next record.
func (r *sink) rememberIDs(ctx context.Context, assigned []string) {
	if r.FirstIDs == nil {
		return
	}
	topics, err := live.Describe(ctx, r.consumer.Client(), assigned...)
	ids := map[string]string{}
	for name, t := range topics {
		if t.Err == nil && t.ID != (kadm.TopicID{}) {
			ids[name] = idText(t.ID)
		}
	}
	if err == nil {
		_, err = r.FirstIDs(ctx, ids)
	}
	if err != nil && ctx.Err() == nil { // the first record tries again, and fails the task
		// Verdict: harmless.
		r.Log.Warn("the sink task cannot store the topic ids of its assigned topics, and tries again at the first record. Until then, "+
			"it cannot detect that a topic was deleted and recreated", "err", err)
	}
}
