package link

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A copy has the id of its source's topic, unless the source had no ids when the copy began. The source gives its topics ids when it is upgraded
// to Kafka 2.8, and new ones after a downgrade and another upgrade. So the link records in kafka.LinkSourceID that a source topic has no id, and
// then adopts the first id that it sees. The comparison of epochs and records decides whether the copy continues.

// sourceIDKey returns the name of the link setting that stores the source's topic id for a copy.
func sourceIDKey(ours *metadata.Topic) string { return kafka.LinkSourceID + ours.ID.String() }

// localID translates the source's topic id, theirs. It returns the id of our topic if the link has adopted theirs for it or may do so, and
// otherwise theirs unchanged. ours may be nil.
func localID(settings map[string]string, ours *metadata.Topic, theirs kafka.TopicID) kafka.TopicID {
	if ours == nil || theirs.IsZero() || theirs == ours.ID {
		return theirs
	}
	if noted := settings[sourceIDKey(ours)]; noted == kafka.NoSourceID || noted == theirs.String() {
		return ours.ID
	}
	return theirs
}

// same reports whether ours can be a copy of the source topic theirs. Without topic ids, the only sign that it is not is that the source topic
// has fewer partitions.
func (s *step) same(theirs *sourceTopic, ours *metadata.Topic) bool {
	if theirs.id == ours.ID {
		return true
	}
	known := theirs.id.IsZero() || localID(s.image.Link(s.link), ours, theirs.id) == ours.ID
	return known && len(theirs.partitions) >= len(ours.Partitions)
}

// sourceIDs returns the settings of kafka.LinkSourceID that must change. "" deletes one.
func (s *step) sourceIDs() map[string]string {
	settings, changes := s.image.Link(s.link), map[string]string{}
	for key := range settings {
		text, is := strings.CutPrefix(key, kafka.LinkSourceID)
		if id, _ := kafka.ParseUUID(text); is && s.image.TopicByID(id) == nil {
			changes[key] = ""
		}
	}
	for name, theirs := range s.source.topics {
		ours := s.image.Topic(name)
		if ours == nil || s.image.LinkOf(name) != s.link || theirs.code != kafka.None || !s.same(theirs, ours) {
			continue
		}
		wanted := ""
		if theirs.id.IsZero() {
			wanted = kafka.NoSourceID
		} else if theirs.id != ours.ID {
			wanted = theirs.id.String()
		}
		if key := sourceIDKey(ours); settings[key] != wanted {
			changes[key] = wanted
		}
	}
	return changes
}

// storeSettings changes settings of the link. A controller of an earlier release may refuse them, and the next round tries again.
func (r *runner) storeSettings(ctx context.Context, changes map[string]string) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(changes)), recordsAtOnce) {
		link := wire.IncrementalAlterConfigsRequestResources{ResourceType: int8(kafka.ResourceLink), ResourceName: r.name}
		for _, key := range keys {
			change := wire.IncrementalAlterConfigsRequestConfigs{Name: key, ConfigOperation: opDelete}
			if value := changes[key]; value != "" {
				change.ConfigOperation, change.Value = opSet, &value
			}
			link.Configs = append(link.Configs, change)
		}
		request := &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{link}}
		if _, err := r.m.o.Cluster.Decide(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

// aliases translate the ids of copies that differ from those at the source, so that package replica knows only its own.
type aliases struct {
	mu           sync.RWMutex
	theirs, ours map[kafka.TopicID]kafka.TopicID // each by the other
}

// learn gives the topics in the source's metadata their local ids, and remembers both.
func (a *aliases) learn(image *metadata.Image, link string, r *wire.MetadataResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range r.Topics {
		t := &r.Topics[i]
		id := localID(image.Link(link), image.Topic(deref(t.Name)), t.TopicID)
		delete(a.ours, t.TopicID)
		delete(a.theirs, id)
		if id == t.TopicID {
			continue
		}
		if a.theirs == nil {
			a.theirs, a.ours = map[kafka.TopicID]kafka.TopicID{}, map[kafka.TopicID]kafka.TopicID{}
		}
		a.theirs[id], a.ours[t.TopicID], t.TopicID = t.TopicID, id, id
	}
}

// outgoing returns a request with the source's ids. Only fetches name topics by id.
func (a *aliases) outgoing(request wire.Message) wire.Message {
	a.mu.RLock()
	defer a.mu.RUnlock()
	fetch, is := request.(*wire.FetchRequest)
	if !is || len(a.theirs) == 0 {
		return request
	}
	sent := *fetch
	sent.Topics, sent.ForgottenTopicsData = slices.Clone(fetch.Topics), slices.Clone(fetch.ForgottenTopicsData)
	for i, t := range sent.Topics {
		sent.Topics[i].TopicID = cmp.Or(a.theirs[t.TopicID], t.TopicID)
	}
	for i, t := range sent.ForgottenTopicsData {
		sent.ForgottenTopicsData[i].TopicID = cmp.Or(a.theirs[t.TopicID], t.TopicID)
	}
	return &sent
}

// incoming gives a response the local ids. It may be nil.
func (a *aliases) incoming(response wire.Message) {
	fetched, is := response.(*wire.FetchResponse)
	if !is || fetched == nil {
		return
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	for i, t := range fetched.Responses {
		fetched.Responses[i].TopicID = cmp.Or(a.ours[t.TopicID], t.TopicID)
	}
}
