package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// Copies keep the schema ids of their source, and the target's registry may have other schemas under those ids. This file tells that registry
// what the ids of each remote topic stand for (schemalog.MirroredID), so that it refuses to give a reader the wrong schema. A copier does so
// before it copies the first record with an id. A periodic job covers the ids of each topic's subjects, for the records that were copied
// before the target had a registry, or by an earlier release.

// schemaIDsSeconds is the interval of that job.
const schemaIDsSeconds = 30

// topicID is a schema id in a topic of the source.
type topicID struct {
	topic string
	id    int
	// maybeLong says that the data is as long as a 64-bit integer, whose first bytes look like an id from the number 2^24 on.
	maybeLong bool
}

// schemaIDTeller tells the target's registry about the schema ids of one flow. One goroutine uses it at a time.
type schemaIDTeller struct {
	*session
	from, to schemaTail
	told     map[topicID]bool // the ids that need nothing further
	// maxID and readAt describe the last read of the source's registry. Without them, each batch of binary records that only seem to have
	// ids would cost a request.
	maxID  int
	readAt time.Time
	// targetID is the target's cluster id in provenance mode. Without it: 1. a record of the target is copied to the source, 2. the flow back
	// reads the copy, 3. it takes the id for one of the source's registry, 4. the target's registry refuses the target's own records.
	targetID string
}

func (s *session) newSchemaIDTeller() *schemaIDTeller {
	return &schemaIDTeller{session: s, told: map[topicID]bool{}}
}

const (
	// nearIDs is how far above the highest known id a number is still likely to be the id of a new schema.
	nearIDs = 1000
	// maxToldIDs bounds the memory for the ids that need nothing further.
	maxToldIDs = 1 << 18
)

// beforeCopying tells the target's registry about the ids in fetched records. After an error the records must not be copied yet.
func (t *schemaIDTeller) beforeCopying(ctx context.Context, fetches kgo.Fetches) error {
	fresh := t.freshIDs(fetches)
	if len(fresh) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // each acknowledgement cancels a task's context
	defer cancel()
	if t.provenance && t.targetID == "" {
		target, err := t.target.admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		t.targetID = target.Cluster
		fresh = t.freshIDs(fetches)
	}
	source, err := t.readSource(ctx)
	if err == nil {
		err = t.tell(ctx, source, slices.Collect(maps.Keys(fresh)))
	}
	if err != nil && !isRefusal(err) { // the periodic job logs a missing permission
		return err
	}
	if len(t.told) > maxToldIDs {
		clear(t.told)
	}
	for key := range fresh {
		if key.id <= t.maxID+nearIDs {
			t.told[key] = true
		}
	}
	return nil
}

// freshIDs returns the ids in the keys and values of records that the target's registry may not know yet.
func (t *schemaIDTeller) freshIDs(fetches kgo.Fetches) (fresh map[topicID]bool) {
	anyID := time.Since(t.readAt) > gateInterval
	var last [2]topicID // of the keys and of the values, which seldom change between records
	fetches.EachRecord(func(r *kgo.Record) {
		for part, data := range [2][]byte{r.Key, r.Value} {
			if len(data) < 5 || data[0] != 0 || r.Attrs.IsControl() { // the magic byte and the id
				continue
			}
			key := topicID{r.Topic, int(binary.BigEndian.Uint32(data[1:])), len(data) == 8}
			switch {
			case key == last[part], key.id == 0, key.id > t.maxID+nearIDs && !anyID:
			case t.told[key]:
				last[part] = key
			case !t.isFromTarget(r):
				if fresh == nil {
					fresh = map[topicID]bool{}
				}
				last[part], fresh[key] = key, true
			}
		}
	})
	return fresh
}

func (t *schemaIDTeller) isFromTarget(r *kgo.Record) bool {
	return t.targetID != "" && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return h.Key == provenance.Header && provenance.ClusterOf(h.Value) == t.targetID
	})
}

// tellSubjects is the periodic job. It tells the target's registry about the ids that the source's registry knows for the copied topics.
func (t *schemaIDTeller) tellSubjects(ctx context.Context) (err error) {
	defer func() {
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			err = fmt.Errorf("the mirror's user needs Read on %s in both clusters, and Write in the target: %w", copyrules.SchemasTopic, err)
		}
	}()
	source, err := t.readSource(ctx)
	if err != nil || source.MaxID == 0 {
		return err
	}
	metadata, err := t.matchingTopics(ctx, t.source)
	if err != nil {
		return err
	}
	var ids []topicID
	for topic := range metadata.topics {
		for _, id := range source.IDsOf(topic) {
			ids = append(ids, topicID{topic: topic, id: id})
		}
	}
	return t.tell(ctx, source, ids)
}

func (t *schemaIDTeller) readSource(ctx context.Context) (schemalog.Meanings, error) {
	t.readAt = time.Now()
	if err := t.from.read(ctx, t.source, copyrules.SchemasTopic); err != nil {
		return schemalog.Meanings{}, err
	}
	source := t.from.Meanings()
	t.maxID = source.MaxID
	return source, nil
}

// tell stores what the target's registry does not know yet about some ids.
func (t *schemaIDTeller) tell(ctx context.Context, source schemalog.Meanings, ids []topicID) error {
	if source.MaxID == 0 || len(ids) == 0 {
		return nil
	}
	if err := t.to.read(ctx, t.target, copyrules.SchemasTopic); err != nil {
		return err
	}
	if exists := offsetmap.TargetID(t.to.tail.log.ID).Known(); !exists || t.to.OfAnotherRegistry() {
		return nil
	}
	target := t.to.Meanings()
	replicated := t.to.HasCopies() || t.mayShareRegistry(copyrules.SchemasTopic) && t.selectsTopic(copyrules.SchemasTopic, false)
	untold := map[schemalog.MirroredID]bool{}
	for _, key := range ids {
		if t.policy.isHeartbeats(key.topic) || key.maybeLong && source.OnlyOfOtherTopics(key.topic, key.id) { // these only seem to have an id
			continue
		}
		for _, remote := range t.remotes(key.topic) {
			for _, id := range source.Untold(target, key.topic, remote, key.id, replicated) {
				untold[id] = true
			}
		}
	}
	if len(untold) == 0 {
		return nil
	}
	if configs, _ := describeConfigs(ctx, t.target.client, []string{copyrules.SchemasTopic}); configs[copyrules.SchemasTopic].text(kafka.TopicLink) != "" {
		return nil // a linked topic accepts no writes
	}
	var records []*kgo.Record
	for id := range untold {
		records = append(records, &kgo.Record{Topic: copyrules.SchemasTopic, Key: id.Key(), Value: []byte("{}")})
	}
	writer, err := t.target.writer()
	if err != nil {
		return err
	}
	defer writer.Close()
	if err := produceAll(ctx, writer, records); err != nil {
		return fmt.Errorf("writing to the topic %s of %s: %w", copyrules.SchemasTopic, t.Target, err)
	}
	for id := range untold {
		t.log.Info("a schema id of a remote topic is now known to the target's schema registry, which refuses it if it has another schema "+
			"under that id", "topic", id.Topic, "id", id.ID)
	}
	return nil
}
