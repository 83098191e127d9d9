package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Copied records keep their schema ids, so the target's schema registry must have the same schema under each id. This file reads the
// registry's topic in both clusters, and compares them. A conflicting id prevents a failover.

// schemas reports the schema ids that have different schemas in the two registries, and the schemas that the target lacks.
func (c *comparison) schemas(ctx context.Context) error {
	topics := slices.DeleteFunc(c.registryTopics(ctx, c.sourceMetadata), func(name string) bool {
		alias, _ := c.policy.split(name)
		return name == copyrules.SchemasTopic || alias != "" && !c.policy.identity
	})
	for _, topic := range append(topics, copyrules.SchemasTopic) {
		shared := c.sourceMetadata.topics.Has(topic) && c.mayShareRegistry(topic)
		r, err := c.registries(ctx, topic)
		if err == nil {
			err = r.targetReadErr
		}
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("to compare the schema ids, the mirror's user needs Read on %s in both clusters, even if one lacks it: %w", topic, err)
		}
		if err != nil {
			return err
		}
		compared := copyrules.CompareSchemas(r.source.Log, r.target.Log)
		for _, clash := range r.source.Clashes(r.target.Log) {
			c.add(blocker, "schema id %d is %s in %s and %s in %s, so copied records cannot be decoded with the target's registry",
				clash.ID, clash.Source, c.Source, clash.Target, c.Target)
		}
		switch missing := compared.Missing; {
		case shared && compared.Outcome == copyrules.SchemasClash:
			c.add(blocker, "%s is not copied while schema ids conflict", topic)
		case shared && r.conflict():
			c.add(blocker, "%s is not copied, because both registries have added schemas: %s in %s and %s in %s",
				topic, r.source.Added(r.target.Log)[0], c.Source, r.target.Added(r.source.Log)[0], c.Target)
		case shared:
			for _, version := range missing {
				c.add(transientBlocker, "the registry of %s lacks %s", c.Target, version)
			}
		case len(missing) > 0:
			c.add(note, "the registry of %s lacks %s, such as %s; this flow does not copy into its %s",
				c.Target, amount.Of(int64(len(missing)), "schema"), missing[0], topic)
		}
	}
	return nil
}
