package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// Copying a schema registry's topic into a cluster whose registry has other schemas under the same ids would corrupt that registry. This
// file therefore reads the topic in both clusters, and holds back its records while the two conflict.

// copiedSchemaHeader marks a record of a registry's topic as a copy, in flows that add no other header with the record's origin.
const copiedSchemaHeader = "millrace-mirrored"

// mayShareRegistry reports whether a topic may be a schema registry's, and has the same name in the target.
func (f Flow) mayShareRegistry(topic string) bool {
	return copyrules.MayHoldSchemas(topic) && f.remote(topic) == topic
}

// registries has the schemas that the source and the target have in one registry topic.
type registries struct {
	source, target schemaTail
	// targetReadErr is why the target's topic cannot be read. The topic then counts as empty, so that a mirror with only the
	// Write permission still copies schemas.
	targetReadErr error
}

// schemaTail follows the topic of one registry, and has the schemas that it has read.
type schemaTail struct {
	*schemalog.Log
	tail *tail
}

func (t *schemaTail) read(ctx context.Context, cluster *clusterClients, topic string) error {
	if t.tail == nil {
		t.Log, t.tail = schemalog.New(), cluster.optionalTail(topic)
		t.tail.log.Isolation = scan.Uncommitted // as a registry reads it
		t.tail.forget = func() { t.Log = schemalog.New() }
	}
	t.tail.client = cluster.client // the tail may outlive the client that it last used
	if err := t.tail.read(ctx, func(r *kgo.Record) { t.Add(schemaRecord(r)) }); err != nil {
		return fmt.Errorf("reading the topic %s of %s: %w", topic, cluster.alias, err)
	}
	return nil
}

func schemaRecord(r *kgo.Record) schemalog.Record {
	record := schemalog.Record{Offset: r.Offset, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		switch h.Key {
		case schemalog.LeaderHeader:
			record.Leader = string(h.Value)
		case provenance.Header, copiedSchemaHeader:
			record.Copy = true
		}
	}
	return record
}

// registries reads a registry's topic to its end in both clusters. Only one goroutine of a session may call it.
func (s *session) registries(ctx context.Context, topic string) (*registries, error) {
	r := s.serviceTopics.registries[topic]
	if r == nil {
		r = &registries{}
		s.serviceTopics.registries[topic] = r
	}
	r.targetReadErr = r.target.read(ctx, s.target, topic)
	if r.targetReadErr != nil && !errors.Is(r.targetReadErr, kerr.TopicAuthorizationFailed) {
		return nil, r.targetReadErr
	}
	return r, r.source.read(ctx, s.source, topic)
}

func (r *registries) conflict() bool { return !copyrules.SchemasMerge(r.source.Log, r.target.Log) }

// registryTopics returns the topics of the source's metadata that belong to a schema registry.
func (s *session) registryTopics(ctx context.Context, metadata *clusterMetadata) []string {
	candidates := slices.DeleteFunc(metadata.topics.Names(), func(name string) bool {
		return !copyrules.MayHoldSchemas(name) || len(metadata.topics[name].Partitions) != 1
	})
	keys := s.firstKeys(ctx, metadata, candidates)
	return slices.DeleteFunc(candidates, func(name string) bool { return !schemalog.IsKey(keys[name]) })
}

// schemaGate wraps a flow's consumer. It holds back the records of a schema registry's topic while the registries of the two clusters
// conflict. When it releases them, it marks each record as either verbatim or omitted.
type schemaGate struct {
	*session
	reader *live.Reader
	held   map[string]kgo.Fetches // the records that are held back, by topic
	due    time.Time              // when the held topics are checked again
	logged string                 // the last error that was logged
	ids    *schemaIDTeller
	untold *live.Polled // a poll that waits until the target's registry knows its schema ids; nil for none
}

// gateInterval is how often a gate checks whether a conflict has been resolved.
const gateInterval = 5 * time.Second

// A gate marks records through their Context, so that other records cost only a comparison. A verbatim record is copied without handlers,
// and an omitted record is not copied.
var (
	verbatim = context.WithValue(context.Background(), gateMark{}, "copied without handlers")
	omitted  = context.WithValue(context.Background(), gateMark{}, "not copied")
)

type gateMark struct{}

// skipped reports whether a record is a control record or was omitted by a schemaGate. A copier only moves its position past such a record.
func skipped(r *kgo.Record) bool { return r.Attrs.IsControl() || r.Context == omitted }

func (s *session) gate(reader *live.Reader) *schemaGate {
	return &schemaGate{session: s, reader: reader, held: map[string]kgo.Fetches{}, ids: s.newSchemaIDTeller()}
}

// Poll polls the consumer, and returns its records without those that are held back, and with those that can now be released.
func (g *schemaGate) Poll(ctx context.Context, maxRecords int) live.Polled {
	if len(g.held) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, gateInterval)
		defer cancel()
	}
	polled := g.pollTold(ctx, maxRecords)
	for i := range polled.Fetches {
		polled.Fetches[i].Topics = slices.DeleteFunc(polled.Fetches[i].Topics, g.hold)
	}
	if len(g.held) == 0 || time.Now().Before(g.due) {
		return polled
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // each acknowledgement cancels a task's context
	defer cancel()
	for topic := range g.held {
		released, err := g.release(ctx, topic)
		polled.Fetches = append(polled.Fetches, released...)
		if err == nil {
			continue
		}
		g.due = time.Now().Add(gateInterval)
		if err.Error() != g.logged {
			g.logged = err.Error()
			// Verdict: harmless.
			g.log.Error("schemas are not copied to the target's schema registry; will retry", "topic", topic, "error", err)
		}
	}
	return polled
}

// pollTold polls the consumer, and returns the result once the target's registry knows its schema ids. Until then it returns nothing.
func (g *schemaGate) pollTold(ctx context.Context, maxRecords int) live.Polled {
	if g.untold == nil {
		g.untold = new(g.reader.Poll(ctx, maxRecords))
	}
	err := g.ids.beforeCopying(ctx, g.untold.Fetches)
	if err == nil {
		polled := *g.untold
		g.untold = nil
		return polled
	}
	if err.Error() != g.logged {
		g.logged = err.Error()
		// Verdict: stops: The copy is withheld or paused, and the status says so.
		g.log.Error("records with a new schema id wait, because the schema registries cannot be compared; will retry", "error", err)
	}
	_ = retry.Sleep(ctx, time.Second) // the caller checks ctx
	return live.Polled{}
}

// hold keeps the fetched records of a topic if it belongs to a schema registry, and reports whether it has kept them.
func (g *schemaGate) hold(t kgo.FetchTopic) bool {
	if !g.mayShareRegistry(t.Topic) || len(t.Partitions) != 1 || t.Partitions[0].Partition != 0 || len(t.Partitions[0].Records) == 0 {
		return false
	}
	if g.held[t.Topic] == nil && !slices.ContainsFunc(t.Partitions[0].Records, func(r *kgo.Record) bool { return schemalog.IsKey(r.Key) }) {
		return false
	}
	g.held[t.Topic] = append(g.held[t.Topic], kgo.Fetch{Topics: []kgo.FetchTopic{t}})
	return true
}

var errRegistriesConflict = errors.New("the schema registries conflict; `millrace mirror status` names the schemas")

// release returns the held records of a topic unless the registries conflict. It marks each as copied verbatim, or omitted.
func (g *schemaGate) release(ctx context.Context, topic string) (kgo.Fetches, error) {
	r, err := g.registries(ctx, topic)
	if err != nil {
		return nil, err
	}
	if r.conflict() {
		return nil, errRegistriesConflict
	}
	fetches := slices.DeleteFunc(g.held[topic], func(f kgo.Fetch) bool { // an operator may resolve a conflict by deleting the topic
		id := kadm.TopicID(f.Topics[0].TopicID)
		return offsetmap.TargetID(id).Known() && id != r.source.tail.log.ID
	})
	delete(g.held, topic)
	fetches.EachRecord(func(record *kgo.Record) {
		record.Context = verbatim
		if !r.source.Admits(schemaRecord(record), r.target.Log) {
			record.Context = omitted
		}
		record.Headers = slices.DeleteFunc(slices.Clone(record.Headers), func(h kgo.RecordHeader) bool {
			return h.Key == schemalog.LeaderHeader || h.Key == copiedSchemaHeader
		})
		if !g.provenance {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: copiedSchemaHeader, Value: []byte(g.Source)})
		}
	})
	return fetches, nil
}
