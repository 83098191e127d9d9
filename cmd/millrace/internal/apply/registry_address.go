package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	materialized "github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// Schema ids mean other schemas in another registry. So a manifest must not carry the address of its first cluster's registry along.

// ownRegistry is the value of a connector's setting that stands for the registry of the cluster to which it is applied.
const ownRegistry = "[registry]"

// withOwnRegistry replaces ownRegistry in a connector. One that exists keeps its address, as a view does.
func (r *run) withOwnRegistry(c *manifest.Connector, have map[string]string) (*manifest.Connector, error) {
	whole := *c
	whole.Config = maps.Clone(c.Config)
	for key, value := range c.Config {
		if value != ownRegistry || !strings.HasSuffix(key, materialized.RegistryKey) {
			continue
		}
		if whole.Config[key] = cmp.Or(have[key], r.RegistryURL); whole.Config[key] == "" {
			return nil, fmt.Errorf("%s is %s, which needs --registry", key, ownRegistry)
		}
	}
	return &whole, nil
}

// detach replaces the addresses of this cluster's registry in an exported configuration. It names the other settings that may be true only
// in this cluster.
func (r *run) detach(kind, name string, config map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(config)) {
		switch value := config[key]; {
		case value == redact.Hidden || strings.HasPrefix(value, "${"):
		case strings.HasSuffix(key, materialized.RegistryKey) && shareAddress(value, r.RegistryURL):
			config[key] = ownRegistry
		case strings.HasSuffix(key, materialized.RegistryKey):
			r.warnf("%s %q keeps %s=%s, which is not the address of --registry", kind, name, key, value)
		case strings.HasSuffix(key, "bootstrap.servers") && shareAddress(value, r.Properties["bootstrap.servers"]),
			strings.HasSuffix(key, "use.schema.id") && value != "-1":
			r.warnf("%s %q keeps %s=%s, which is true only in this cluster", kind, name, key, value)
		}
	}
}

// shareAddress reports whether two lists of addresses have one in common.
func shareAddress(a, b string) bool {
	normal := func(list string) (all []string) {
		for address := range strings.SplitSeq(strings.ToLower(list), ",") {
			all = append(all, strings.Replace(strings.TrimRight(strings.TrimSpace(address), "/"), "localhost:", "127.0.0.1:", 1))
		}
		return all
	}
	return slices.ContainsFunc(normal(a), func(address string) bool { return address != "" && slices.Contains(normal(b), address) })
}
