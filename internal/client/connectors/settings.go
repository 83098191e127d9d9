package connectors

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/redact"
)

// Setting is an item of a worker's answer to GET /connector-plugins/CLASS/config.
type Setting struct{ Name, Type string }

// WithoutSecrets returns a configuration in which all that may be a secret is hidden. Without declarations it hides more.
func WithoutSecrets(config map[string]string, declared []Setting) map[string]string {
	types := make(map[string]string)
	for _, s := range declared {
		types[s.Name] = s.Type
	}
	shown := make(map[string]string, len(config))
	for name, value := range config {
		shown[name] = redact.Setting(name, value, types[name])
	}
	return shown
}

// RefuseHidden returns an error for a copy of what WithoutSecrets has shown, which would replace a password.
func RefuseHidden(config map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(config)) {
		if value := config[name]; value == redact.Hidden && redact.IsSecret(name) || strings.Contains(value, "//"+redact.Hidden+"@") {
			return fmt.Errorf("%s has %s in place of its secret", name, redact.Hidden)
		}
	}
	return nil
}

// DeadLetterTopic returns the dead-letter queue of a sink, or "".
func DeadLetterTopic(config map[string]string) string {
	return strings.TrimSpace(config["errors.deadletterqueue.topic.name"])
}
