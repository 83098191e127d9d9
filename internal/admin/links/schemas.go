package links

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// checkSchemas refuses the copies whose schema ids mean other schemas in this cluster's registry. It reads records, so a command calls
// it once, and not for each snapshot. A restore has compared the schemas in its own plan.
func (l *Link) checkSchemas(ctx context.Context, copies localTopics, c Choice) findings {
	if c.IgnoreSchemas || c.FromBackup || slices.Contains(copies.names(), copyrules.SchemasTopic) {
		return nil
	}
	const risk = "this cluster's registry may decode copied records with the wrong schema"
	all, err := l.compareSchemas(ctx, copies, c)
	switch {
	case isDenied(err):
		all.uncompared("%s; a permission to compare the schemas is missing: %v. Grant READ on %s in both clusters and on the copies",
			risk, err, copyrules.SchemasTopic)
	case err != nil:
		all.uncompared("%s, and the schemas cannot be compared: %v", risk, err)
	}
	return all
}

// uncompared refuses a promotion whose schema ids could not be compared.
func (all *findings) uncompared(format string, args ...any) {
	all.refuse("", format+"; `millrace link promote --ignore-schemas` accepts that", args...)
	(*all)[len(*all)-1].Unknown = true
	all.concerns(kindsOf(copyrules.KindSchemas))
}

// holdsSchemas reports whether the first key of a topic is that of a schema registry.
func (l *Link) holdsSchemas(ctx context.Context, topic string) (holds bool, _ error) {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	read := false
	err := l.readRecords(reading, here, topic, allRanges, func(r record.Record) {
		if !read {
			read, holds = true, schemalog.IsKey(r.Key)
			stop()
		}
	})
	if read {
		return holds, nil
	}
	return false, err
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func (l *Link) compareSchemas(ctx context.Context, copies localTopics, c Choice) (all findings, _ error) {
	topics, err := l.topics(ctx)
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(slices.Clone(topics), func(t localTopic) bool { return l.copies(t) == nil || l.promoted(t) })
	for _, t := range own {
		if !copyrules.MayBeOtherRegistry(t.name, t.partitions, t.settings[keyCleanup]) {
			continue
		}
		if holds, err := l.holdsSchemas(ctx, t.name); err != nil {
			all.uncompared("%s, and its keys cannot be read: %v", copyrules.OtherRegistryWarning(t.name), err)
		} else if holds {
			all.uncompared("%s", copyrules.OtherRegistryWarning(t.name))
		}
	}
	switch i := slices.Index(topics.names(), copyrules.SchemasTopic); {
	case i < 0 && l.hidesSchemas(ctx):
		all.uncompared("schema ids are not compared, which needs DESCRIBE_CONFIGS and READ on %s here", copyrules.SchemasTopic)
		return all, nil
	case i < 0, l.copies(topics[i]) == nil:
		return all, nil
	}
	ours, err := l.readSchemas(ctx, here)
	if err != nil || ours.Empty() {
		return all, err
	}
	theirs, err := l.sourceSchemas(ctx)
	switch {
	case isDenied(err), err == nil && theirs == nil:
		return append(all, l.checkUnknownSchemas(ctx, copies, own, ours)...), err
	case err != nil:
		return all, err
	}
	clashes, err := l.checkSchemaConflicts(ctx, copies, theirs, ours, c)
	return append(all, clashes...), err
}

// hidesSchemas reports whether the user may not know if this cluster has a registry.
func (l *Link) hidesSchemas(ctx context.Context) bool {
	described, err := kadm.NewClient(l.client).DescribeTopicConfigs(ctx, copyrules.SchemasTopic)
	return isDenied(err) || len(described) == 1 && isDenied(described[0].Err)
}

// sourceSchemas returns nil if the source has no topic of the default name.
func (l *Link) sourceSchemas(ctx context.Context) (*schemalog.Log, error) {
	var view *sourceView
	err := withRetries(ctx, func() (err error) {
		view, err = l.describeSourceOffsets(ctx, copyrules.SchemasTopic)
		return err
	})
	if err != nil || view.lacks(copyrules.SchemasTopic) {
		return nil, err
	}
	return l.readSchemas(ctx, there)
}

// checkUnknownSchemas names the copies with an id that this cluster's registry uses only for its own topics. Without the source's
// schemas that proves no clash: the schemas may be equal, or the records may merely begin like those of a registry's serializer.
func (l *Link) checkUnknownSchemas(ctx context.Context, copies, own localTopics, ours *schemalog.Log) (all findings) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	ownSubjects := map[string]bool{}
	for _, t := range own {
		ownSubjects[t.name+"-key"], ownSubjects[t.name+"-value"] = true, true
	}
	shared, done := l.concurrent()
	defer done()
	samples := make([]schemalog.IDs, len(copies))
	parallel.Do(len(copies), verifiedAtOnce, func(i int) {
		samples[i], _, _ = shared.findIDs(ctx, copies[i].name, 0, new(int)) // a sample that fails has no ids
	})
	for i, t := range copies {
		for _, id := range slices.Sorted(maps.Keys(samples[i])) {
			subjects := ours.SubjectsOf(schemalog.IDs{id: true})
			if len(subjects) > 0 && !slices.ContainsFunc(subjects, func(subject string) bool { return !ownSubjects[subject] }) {
				all.uncompared("%s: its records have the schema id %d, which is %s in this cluster's registry, and so probably the wrong "+
					"schema; keep its consumers and producers on the source's registry", t.name, id, kafka.SomeOf(subjects))
				break
			}
		}
	}
	return all
}

func (l *Link) checkSchemaConflicts(ctx context.Context, copies localTopics, theirs, ours *schemalog.Log, c Choice) (all findings, _ error) {
	compared := copyrules.CompareSchemas(theirs, ours)
	if compared.Outcome != copyrules.SchemasClash {
		if compared.Outcome == copyrules.SchemasMissing {
			all.noteUnverified("", "this cluster's registry lacks schemas of the source, such as %s", compared.Missing[0])
		}
		return all, nil
	}
	const shortTopicOffsets = 20_000
	s := clashSearch{link: l, compared: compared, budget: copyrules.SchemaScanBytes, usesRegistry: map[string]bool{}}
	sampled := s.search(ctx, copies.names(), shortTopicOffsets)
	if s.unread == nil && !c.surveying && !c.Force {
		sampled = s.search(ctx, sampled, math.MaxInt64)
		unproven := slices.DeleteFunc(slices.Clone(sampled), func(topic string) bool { return !s.usesRegistry[topic] })
		if len(unproven) > 0 {
			s.found.refuse("", "%s; `millrace link promote --ignore-schemas` accepts that", compared.SampleWarning(unproven))
		}
		sampled = slices.DeleteFunc(sampled, func(topic string) bool { return s.usesRegistry[topic] })
	}
	if len(sampled) > 0 {
		s.found.noteUnverified("", "%s", compared.SampleWarning(sampled))
	}
	return s.found, s.unread
}

// clashSearch looks for records with the ids in which two registries clash.
type clashSearch struct {
	link         *Link
	compared     copyrules.SchemaComparison
	budget       int // bytes of whole topics
	usesRegistry map[string]bool
	found        findings
	unread       error
}

// search returns the topics of which it has read only a sample, without a clash.
func (s *clashSearch) search(ctx context.Context, topics []string, maxOffsets int64) (sampled []string) {
	for _, topic := range topics {
		ids, whole, err := s.link.findIDs(ctx, topic, maxOffsets, &s.budget)
		if err != nil {
			s.unread = fmt.Errorf("reading %s: %w", topic, err)
		}
		s.usesRegistry[topic] = s.compared.UsesRegistry(ids)
		if clash, found := s.compared.Misreads(topic, ids); found {
			s.found.refuse(topic, "this cluster's registry would decode its records with the wrong schema: the id %d is %s at the source, "+
				"and another schema here, %s. Keep its consumers and producers on the source's registry; "+
				"`millrace link promote --ignore-schemas` then proceeds", clash.ID, clash.Source, clash.Target)
		} else if !whole {
			sampled = append(sampled, topic)
		}
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			break
		}
	}
	return sampled
}

func (l *Link) readSchemas(ctx context.Context, s side) (*schemalog.Log, error) {
	schemas := schemalog.New()
	if err := l.readRecords(ctx, s, copyrules.SchemasTopic, allRanges, schemas.AddStored); err != nil {
		return nil, fmt.Errorf("reading %s %s: %w", copyrules.SchemasTopic, s, err)
	}
	return schemas, nil
}

// findIDs returns the schema ids in a topic. It reads up to maxOffsets whole while the budget of bytes lasts, and samples any other.
// It reads the source, because the copy may still be empty.
func (l *Link) findIDs(ctx context.Context, topic string, maxOffsets int64, budget *int) (ids schemalog.IDs, whole bool, err error) {
	choose := func(ranges []scan.Range) []scan.Range {
		var offsets int64
		for _, r := range ranges {
			offsets += r.To - r.From
		}
		if whole = offsets <= maxOffsets && *budget > 0; whole {
			return ranges
		}
		return sampleRanges(ranges)
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	ids = schemalog.IDs{}
	err = l.readRecords(reading, there, topic, choose, func(r record.Record) {
		ids.Collect(r)
		if *budget -= len(r.Key) + len(r.Value); whole && *budget <= 0 {
			cancel()
		}
	})
	if whole && *budget <= 0 {
		return ids, false, l.readRecords(ctx, there, topic, sampleRanges, ids.Collect)
	}
	return ids, whole, err
}

func allRanges(ranges []scan.Range) []scan.Range { return ranges }

// sampleRanges chooses the oldest and the newest batches of some partitions.
func sampleRanges(ranges []scan.Range) (samples []scan.Range) {
	const sampledOffsets = 16 // more than one, because of transaction markers
	ranges = slices.DeleteFunc(ranges, func(r scan.Range) bool { return r.From >= r.To })
	for _, r := range ranges[:min(len(ranges), schemalog.SampledPartitions)] {
		oldest, newest := r, r
		oldest.To = min(r.To, r.From+sampledOffsets)
		newest.From = max(oldest.To, r.To-sampledOffsets)
		samples = append(samples, oldest, newest)
	}
	return samples
}

// readRecords calls each for the records of the batches that overlap the chosen ranges of a topic.
func (l *Link) readRecords(ctx context.Context, s side, topic string, choose func([]scan.Range) []scan.Range, each func(record.Record)) error {
	var from log = sourceLog{l, topic}
	if s == here {
		detail, err := scan.Describe(ctx, l.client, topic)
		if err != nil {
			return err
		}
		from = localLog{scan.Topic{Client: l.client, Detail: detail, Timeout: readTimeout}}
	}
	ranges, err := from.ranges(ctx)
	if err != nil {
		return err
	}
	for _, r := range choose(ranges) {
		c := cursor{side: s, log: from, compacted: true, partition: r.Partition, next: r.From, end: r.To, converter: new(record.Decompressor)}
		if err := c.eachRecord(ctx, each); err != nil {
			return err
		}
	}
	return nil
}
