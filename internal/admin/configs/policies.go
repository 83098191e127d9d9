package configs

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RegistryURL is the broker setting that contracts and schema validation need.
const RegistryURL = "confluent.schema.registry.url"

// ClusterDefaults returns the visible settings that were made for all brokers. The topic policies are among them.
func ClusterDefaults(ctx context.Context, from kmsg.Requestor) (map[string]string, error) {
	entries, err := Query{Kind: Broker}.Of(ctx, from, "")
	settings := map[string]string{}
	for _, e := range entries {
		if e.Value != nil {
			settings[e.Name] = *e.Value
		}
	}
	return settings, err
}

// LacksRegistry reports whether a broker's settings show that it cannot validate schemas.
func (all Entries) LacksRegistry() bool {
	value := all.Value(RegistryURL)
	return value != nil && strings.TrimSpace(*value) == ""
}
