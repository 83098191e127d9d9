package links

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/copyrules"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/schemalog"
)

// checkSchemas refuses the copies whose schema ids mean other schemas in this cluster's registry. It reads records, so a command calls
// it once, and not for each look. A restore has compared the schemas in its own plan.
func (l *Link) checkSchemas(ctx context.Context, copies localTopics, c Choice) findings {
	if c.IgnoreSchemas || c.FromBackup {
		return nil
	}
	const risk = "this cluster's registry may decode copied records with the wrong schema"
	all, err := l.compareSchemas(ctx, copies)
	switch denied := errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed); {
	case denied && !l.standby(): // the source may have no registry at all
		all.note("", "%s; a permission to compare the schemas is missing: %v", risk, err)
	case err != nil:
		all.refuse("", "%s, and the schemas cannot be compared: %v. `millrace link promote --ignore-schemas` accepts that", risk, err)
	}
	return all
}

func (l *Link) compareSchemas(ctx context.Context, copies localTopics) (all findings, _ error) {
	topics, err := l.topics(ctx)
	ownSchemas := func(t localTopic) bool { return t.name == copyrules.SchemasTopic && l.copies(t) != nil }
	if err != nil || !slices.ContainsFunc(topics, ownSchemas) {
		return nil, err
	}
	ours, err := l.readSchemas(ctx, here)
	if err != nil || ours.Empty() {
		return nil, err
	}
	var view *sourceView
	err = patiently(ctx, func() (err error) {
		view, err = l.lookAtOffsets(ctx, copyrules.SchemasTopic)
		return err
	})
	if err != nil || view.lacks(copyrules.SchemasTopic) {
		return nil, err
	}
	theirs, err := l.readSchemas(ctx, there)
	if err != nil {
		return nil, err
	}
	compared := copyrules.CompareSchemas(theirs, ours)
	if compared.Verdict != copyrules.SchemasClash {
		if compared.Verdict == copyrules.SchemasMissing {
			all.note("", "this cluster's registry lacks schemas of the source, such as %s", compared.Missing[0])
		}
		return all, nil
	}
	var unread error
	for _, t := range copies {
		ids, err := l.sampleIDs(ctx, t.name)
		if err != nil {
			unread = fmt.Errorf("reading %s: %w", t.name, err)
		}
		if clash, found := compared.Misreads(t.name, ids); found {
			all.refuse(t.name, "this cluster's registry would decode its records with the wrong schema: the id %d is %s at the source, and another "+
				"schema here, %s. Keep its consumers and producers on the source's registry, and run `millrace link promote` with --ignore-schemas",
				clash.ID, clash.Source, clash.Target)
		}
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			break
		}
	}
	return all, unread
}

func (l *Link) readSchemas(ctx context.Context, s side) (*schemalog.Log, error) {
	schemas := schemalog.New()
	all := func(ranges []scan.Range) []scan.Range { return ranges }
	if err := l.readRecords(ctx, s, copyrules.SchemasTopic, all, schemas.AddStored); err != nil {
		return nil, fmt.Errorf("reading %s %s: %w", copyrules.SchemasTopic, s, err)
	}
	return schemas, nil
}

// sampleIDs returns the schema ids in the oldest and the newest batches of some partitions. It reads the source, because the copy
// may still be empty.
func (l *Link) sampleIDs(ctx context.Context, topic string) (schemalog.IDs, error) {
	const sampledOffsets = 16 // more than one, because of transaction markers
	ends := func(ranges []scan.Range) (samples []scan.Range) {
		ranges = slices.DeleteFunc(ranges, func(r scan.Range) bool { return r.From >= r.To })
		for _, r := range ranges[:min(len(ranges), schemalog.SampledPartitions)] {
			oldest, newest := r, r
			oldest.To = min(r.To, r.From+sampledOffsets)
			newest.From = max(oldest.To, r.To-sampledOffsets)
			samples = append(samples, oldest, newest)
		}
		return samples
	}
	ids := schemalog.IDs{}
	return ids, l.readRecords(ctx, there, topic, ends, ids.Collect)
}

// readRecords calls each for the records of the batches that overlap the chosen ranges of a topic.
func (l *Link) readRecords(ctx context.Context, s side, topic string, choose func([]scan.Range) []scan.Range, each func(record.Record)) error {
	var from log = sourceLog{l, topic}
	if s == here {
		detail, err := scan.Describe(ctx, l.client, topic)
		if err != nil {
			return err
		}
		from = localLog{scan.Topic{Client: l.client, Detail: detail, Patience: readPatience}}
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
