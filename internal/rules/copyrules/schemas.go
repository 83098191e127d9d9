package copyrules

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
)

// SchemaOutcome says how the target's registry would decode copied records, which keep the schema ids of the source.
type SchemaOutcome string

// The outcomes.
const (
	// SchemasAgree means that the target has every schema of the source under the same id.
	SchemasAgree SchemaOutcome = "agree"
	// SchemasMissing means that the target lacks schemas, and may give their ids to others later. A copier reports that.
	SchemasMissing SchemaOutcome = "missing"
	// SchemasClash means that an id has another schema in the target. A copier refuses to move the clients of the affected topics.
	SchemasClash SchemaOutcome = "clash"
)

// SchemaComparison is the result of CompareSchemas.
type SchemaComparison struct {
	Outcome SchemaOutcome
	// Missing are the versions that the target does not have under the same id.
	Missing []schemalog.Version

	source  *schemalog.Log
	clashes map[string]schemalog.Clash
}

// CompareSchemas compares two independent registries, including the schemas to which their schemas refer. A copier that cannot read
// one of them has no outcome, and must say so.
func CompareSchemas(source, target *schemalog.Log) SchemaComparison {
	c := SchemaComparison{Outcome: SchemasAgree, Missing: source.Missing(target), source: source, clashes: source.ClashesBySubject(target)}
	switch {
	case len(c.clashes) > 0:
		c.Outcome = SchemasClash
	case len(c.Missing) > 0:
		c.Outcome = SchemasMissing
	}
	return c
}

// Misreads returns a clash that affects a topic, given the ids in a sample of its records.
func (c SchemaComparison) Misreads(topic string, sample schemalog.IDs) (_ schemalog.Clash, found bool) {
	return c.source.ClashOf(topic, sample, c.clashes)
}

// UsesRegistry reports whether a sample of records has ids of the source's registry. If the registries clash, a copier refuses such a
// topic unless it has read all records.
func (c SchemaComparison) UsesRegistry(sample schemalog.IDs) bool {
	return len(c.source.SubjectsOf(sample)) > 0
}

// SchemaScanBytes is how much a copier reads of whole topics in search of clashing ids. It samples the topics that do not fit.
const SchemaScanBytes = 256 << 20

// SampleWarning is what a copier says about the topics in whose samples it has found no clash.
func (c SchemaComparison) SampleWarning(topics []string) string {
	return fmt.Sprintf("the ids of the subjects %s mean other schemas in this cluster's registry. Only a sample of %s was searched "+
		"for them; any other record with these ids is decoded with the wrong schema",
		kafka.SomeOf(slices.Sorted(maps.Keys(c.clashes))), kafka.SomeOf(topics))
}

// MayBeOtherRegistry reports whether a topic may belong to a schema registry that does not use the default name: it is compacted, has one
// partition, and has a likely name.
func MayBeOtherRegistry(topic string, partitions int, cleanupPolicy string) bool {
	return topic != SchemasTopic && MayHoldSchemas(topic) && partitions == 1 && cleanupPolicy == "compact"
}

// OtherRegistryWarning is what a copier says about a topic for which MayBeOtherRegistry holds.
func OtherRegistryWarning(topic string) string {
	return fmt.Sprintf("%s may belong to a schema registry, and only %s is compared; "+
		"records keep their schema ids, so another registry can decode them with the wrong schema", topic, SchemasTopic)
}

// SchemasMerge reports whether the records of the source's registry may be appended to the target's topic, which may be an
// incomplete copy. That requires that no id clashes, and that at most one of the two has registered schemas of its own.
func SchemasMerge(source, target *schemalog.Log) bool { return !source.Conflicts(target) }
