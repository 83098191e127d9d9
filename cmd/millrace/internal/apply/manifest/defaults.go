package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// ClusterDefaults are dynamic settings of all brokers.
type ClusterDefaults struct {
	Header
	// Config has the settings that the resource manages. A nil value removes one.
	Config map[string]*string
	// OnlyIfEmpty leaves a cluster alone that has topics.
	OnlyIfEmpty bool
}

func (r *reader) clusterDefaults(one resource) {
	spec := one.spec.without("state", "write null for each setting to remove").only("onlyIfEmpty", "config")
	settings := spec.get("config").mapping()
	d := ClusterDefaults{Header: one.Header, Config: make(map[string]*string), OnlyIfEmpty: spec.get("onlyIfEmpty").flag(false)}
	for _, key := range settings.keys {
		if strings.HasPrefix(key, topicpolicy.KeyPrefix) {
			settings.get(key).refuse("is a policy; declare it as a %s", KindPolicy)
		}
		d.Config[key] = settings.get(key).settingOrList()
	}
	if r.claim(d.Header, "the defaults of the cluster") {
		r.set.ClusterDefaults = append(r.set.ClusterDefaults, d)
	}
}

// RegistryConfig is the configuration of a registry, a context or a subject. What it does not list stays as it is.
type RegistryConfig struct {
	// Compatibility is "" if the resource does not say.
	Compatibility string
	// Config has the other fields of the registry's API, as JSON. The value null removes one.
	Config map[string]json.RawMessage
}

// RegistryConfigKeys are the keys of RegistryConfig.Config.
var RegistryConfigKeys = []string{"compatibilityGroup", "compatibilityPolicy", "defaultMetadata", "defaultRuleSet", "normalize",
	"overrideMetadata", "overrideRuleSet", "validateFields", "validateNewSchemas", "validateRules"}

func registryConfig(spec mapping) (c RegistryConfig) {
	var levels []string
	for _, level := range format.Levels {
		levels = append(levels, string(level))
	}
	c.Compatibility = spec.get("compatibility").oneOf(levels...)
	if settings := spec.get("config").mapping().only(RegistryConfigKeys...); settings.given() {
		settings.decode(new(state.Config))
		settings.decode(&c.Config)
	}
	return c
}

// decode reads a structure of the registry's API, whose fields have the names of its JSON.
func (v value) decode(into any) {
	if v.null() {
		return
	}
	var tree any
	errYAML := v.node.Decode(&tree)
	text, errJSON := json.Marshal(tree)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := cmp.Or(errYAML, errJSON, decoder.Decode(into)); err != nil {
		v.refuse("is not valid: %.200s", strings.Join(strings.Fields(err.Error()), " "))
	}
}

// RegistryDefaults is the configuration that the subjects of a registry, or of one of its contexts, inherit.
type RegistryDefaults struct {
	Header
	RegistryConfig
	// Scope is "" for the registry, and :.NAME: for a context.
	Scope string
	// OnlyIfEmpty leaves a scope alone that has subjects.
	OnlyIfEmpty bool
}

func (r *reader) registryDefaults(one resource) {
	spec := one.spec.without("state", "write null for each setting to remove").only("onlyIfEmpty", "context", "compatibility", "config")
	d := RegistryDefaults{Header: one.Header, RegistryConfig: registryConfig(spec), OnlyIfEmpty: spec.get("onlyIfEmpty").flag(false)}
	if context := strings.Trim(spec.get("context").name(), ":."); context != "" {
		d.Scope = ":." + context + ":"
	}
	if r.claim(d.Header, strings.TrimSpace("the defaults of the registry "+d.Scope)) {
		r.set.RegistryDefaults = append(r.set.RegistryDefaults, d)
	}
}
