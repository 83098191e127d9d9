package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const wrongSchemaRisk = "Restored records keep their schema ids, so consumers that use this cluster's registry can decode them with the wrong schema"

// checkSchemas refuses topics whose schema ids mean other schemas in the target's registry.
func (r *Restore) checkSchemas(ctx context.Context, c *cluster) error {
	here, exists := c.topics[copyrules.SchemasTopic]
	i := slices.IndexFunc(r.point.Topics, func(t format.Topic) bool { return t.Name == copyrules.SchemasTopic })
	intoSource := c.id == r.o.Backup.ClusterID
	switch {
	case r.restores(copyrules.SchemasTopic), !slices.ContainsFunc(r.topics, (*topic).mayUseSchemas):
	case i < 0 && exists && !intoSource:
		r.Plan.note("the backup has no %s to compare with this cluster's. %s", copyrules.SchemasTopic, wrongSchemaRisk)
	case i < 0, intoSource && here == r.point.Topics[i].ID:
	case !exists, r.created(copyrules.SchemasTopic, here), r.o.IgnoreSchemas:
		r.Plan.note("the backup's %s is neither restored nor compared. %s", copyrules.SchemasTopic, wrongSchemaRisk)
	default:
		if err := r.compareSchemas(ctx, r.point.Topics[i]); err != nil {
			r.Plan.refuse("the schemas cannot be compared with this cluster's: %v. %s; --ignore-schemas accepts that", err, wrongSchemaRisk)
		}
	}
	return ctx.Err()
}

// noteOtherRegistries names the target's registries that checkSchemas does not compare.
func (r *Restore) noteOtherRegistries(ctx context.Context, c *cluster) error {
	if c.id == r.o.Backup.ClusterID || r.o.IgnoreSchemas || !slices.ContainsFunc(r.topics, (*topic).mayUseSchemas) {
		return nil
	}
	for _, name := range r.ownTopics(c) {
		if !copyrules.MayHoldSchemas(name) {
			continue
		}
		settings, _ := configs.Query{Kind: configs.Topic}.Of(ctx, r.o.Client, name) // a restore needs no permission on this topic
		if copyrules.MayBeOtherRegistry(name, c.partitions[name], *cmp.Or(settings.Value(keyCleanup), new("compact"))) {
			r.Plan.note("%s", copyrules.OtherRegistryWarning(name))
		}
	}
	return ctx.Err()
}

func (t *topic) mayUseSchemas() bool {
	return !t.promoted && t.bytes > 0 && t.original != copyrules.SchemasTopic
}

func (r *Restore) compareSchemas(ctx context.Context, schemas format.Topic) error {
	saved, present := schemalog.New(), schemalog.New()
	if err := r.readSaved(ctx, schemas, saved.AddStored); err != nil {
		return err
	}
	if err := r.readPresent(ctx, copyrules.SchemasTopic, present.AddStored); err != nil {
		return fmt.Errorf("reading %s: %w", copyrules.SchemasTopic, err)
	}
	compared := copyrules.CompareSchemas(saved, present)
	var misread, unproven, sampled []string
	budget := int64(copyrules.SchemaScanBytes)
	var example schemalog.Clash
	for _, t := range r.topics {
		if compared.Outcome != copyrules.SchemasClash || !t.mayUseSchemas() {
			continue
		}
		find, whole := r.sampleIDs, t.bytes <= budget
		if whole {
			find = r.allIDs
			budget -= t.bytes
		}
		ids, err := find(ctx, t)
		if err != nil {
			return err
		}
		if clash, found := compared.Misreads(t.original, ids); found {
			misread, example = append(misread, t.Name), clash
		} else if !whole && compared.UsesRegistry(ids) {
			unproven = append(unproven, t.Name)
		} else if !whole {
			sampled = append(sampled, t.Name)
		}
	}
	if len(unproven) > 0 {
		r.Plan.refuse("%s; --ignore-schemas accepts that", compared.SampleWarning(unproven))
	}
	if len(sampled) > 0 {
		r.Plan.note("%s", compared.SampleWarning(sampled))
	}
	if len(misread) > 0 {
		r.Plan.refuse("this cluster's registry would decode records of %s with the wrong schema: the id %d is %s in the backup, and another schema here, %s. "+
			"Give their consumers the source's registry, or a second one: restore _schemas with --as _schemas-restored, and run `millrace registry` "+
			"with kafkastore.topic=_schemas-restored and its own schema.registry.group.id. Then add --ignore-schemas",
			kafka.SomeOf(misread), example.ID, example.Source, example.Target)
	} else if missing := compared.Missing; len(missing) > 0 {
		r.Plan.note("this cluster's registry lacks schemas of the backup, such as %s. %s", missing[0], wrongSchemaRisk)
	}
	return nil
}

// readSaved reads a topic from the backup, whether it is restored or not.
func (r *Restore) readSaved(ctx context.Context, t format.Topic, each func(record.Record)) error {
	index, err := r.o.Backup.Index(ctx, r.point, []format.Topic{t}, nil)
	if err != nil {
		return err
	}
	return readPartitions(ctx, index, t.Partitions, each)
}

func readPartitions(ctx context.Context, index *format.Index, partitions []format.Partition, each func(record.Record)) error {
	for _, p := range partitions {
		for piece := range index.Pieces(p.Copy, p.Start) {
			if err := readPiece(ctx, index, p.Cut, piece, each); err != nil {
				return err
			}
		}
	}
	return nil
}

// readPresent reads a topic of the target.
func (r *Restore) readPresent(ctx context.Context, name string, each func(record.Record)) error {
	detail, err := scan.Describe(ctx, r.o.Client, name)
	if err != nil {
		return err
	}
	t := scan.Topic{Client: r.o.Client, Detail: detail}
	ranges, err := t.Ranges(ctx, detail.Partitions.Numbers())
	if err != nil {
		return err
	}
	reading := t.Scan(ranges, new(scan.Meter))
	err = reading.Run(ctx, func(read *scan.Record) error {
		each(read.Record)
		return nil
	})
	if err == nil && len(reading.Problems) > 0 {
		err = errors.New(reading.Problems[0])
	}
	return err
}

func (r *Restore) allIDs(ctx context.Context, t *topic) (schemalog.IDs, error) {
	ids := schemalog.IDs{}
	return ids, readPartitions(ctx, r.view.Index, t.Partitions, ids.Collect)
}

// sampleIDs returns the schema ids in the oldest and newest records of a topic. Reading all records would take as long as the restore.
func (r *Restore) sampleIDs(ctx context.Context, t *topic) (schemalog.IDs, error) {
	ids := schemalog.IDs{}
	filled := slices.DeleteFunc(slices.Clone(t.Partitions), func(p format.Partition) bool { return r.view.Index.Bytes(p.Copy) == 0 })
	for _, p := range filled[:min(len(filled), schemalog.SampledPartitions)] {
		for _, offset := range []int64{p.Start, p.End - 1} {
			if piece, found := r.view.Index.Find(p.Copy, offset); found {
				if err := readPiece(ctx, r.view.Index, p.Cut, piece, ids.Collect); err != nil {
					return nil, err
				}
			}
		}
	}
	return ids, nil
}

// readPiece calls each for the records of a piece that are within the cut, except for transaction markers.
func readPiece(ctx context.Context, index *format.Index, cut format.Cut, piece format.Located, each func(record.Record)) error {
	pieces, err := index.Read(ctx, piece)
	if err != nil {
		return err
	}
	var decompressor record.Decompressor
	for rest := pieces[0]; len(rest) > 0; {
		var batch record.Batch
		if batch, rest, err = record.NextConverted(rest, &decompressor); err != nil {
			return err
		}
		for read, err := range batch.Records(&decompressor) {
			if err != nil {
				return err
			}
			if !batch.Control() && cut.Start <= read.Offset && read.Offset < cut.End {
				each(read)
			}
		}
	}
	return nil
}
