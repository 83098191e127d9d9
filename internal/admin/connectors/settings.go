package connectors

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/system/redact"
)

// Setting is an item of a worker's answer to GET /connector-plugins/CLASS/config.
type Setting struct{ Name, Type string }

// WithoutSecrets returns a configuration in which all that may be a secret is hidden. Without declarations it hides more.
// It keeps the names, so a caller that prints them also needs [HideSalts].
func WithoutSecrets(config map[string]string, declared []Setting) map[string]string {
	types := make(map[string]string)
	for _, s := range declared {
		types[s.Name] = s.Type
	}
	shown := make(map[string]string, len(config))
	for name, value := range config {
		if !hasSalt(name) { // the value of a mask is a list of columns
			value = redact.Setting(name, value, types[name])
		}
		shown[name] = value
	}
	return shown
}

// shortened matches a URL whose credentials, path or parameters are redacted.
var shortened = regexp.MustCompile(`^\S+:/.*[/?#;]` + regexp.QuoteMeta(redact.Hidden))

// RefuseHidden returns an error if a configuration has the placeholders of WithoutSecrets, which would overwrite the real values. Only the
// replacement of a MaskField transform may equal the placeholder.
func RefuseHidden(config map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(config)) {
		if strings.Contains(name, saltMark+redact.Hidden) {
			return fmt.Errorf("%s has %s in place of its salt", name, redact.Hidden)
		}
		transform, replaces := strings.CutSuffix(name, ".replacement")
		masks := replaces && strings.Contains(config[transform+".type"], "MaskField")
		if value := strings.TrimSpace(config[name]); value == redact.Hidden && !masks || shortened.MatchString(value) {
			return fmt.Errorf("%s has %s in place of its value", name, redact.Hidden)
		}
	}
	return nil
}

// DeadLetterTopic returns the dead-letter queue of a sink, or "".
func DeadLetterTopic(config map[string]string) string {
	return strings.TrimSpace(config["errors.deadletterqueue.topic.name"])
}
