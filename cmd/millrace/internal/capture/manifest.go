package capture

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/redact"
)

var (
	providerReference = regexp.MustCompile(`^\$\{[^{}]*\}$`)
	urlWithLogin      = regexp.MustCompile(`://[^/]*@`)
)

// printManifest writes a connector with references to a file in place of its secrets.
func printManifest(out io.Writer, props map[string]string) error {
	config := maps.Clone(props)
	comment, file := retentionOf(props), "secrets/"+identifier(props["name"])+".properties"
	var secrets []string
	for _, key := range command.SortedKeys(config) {
		if value := props[key]; value != "" && !providerReference.MatchString(value) && (redact.IsSecret(key) || urlWithLogin.MatchString(value)) {
			config[key] = "${file:" + file + ":" + key + "}"
			secrets = append(secrets, key)
		}
	}
	if secrets != nil {
		comment += "\nThe workers need the config provider file, and " + file + " with " + strings.Join(secrets, ", ") + "." +
			"\nThe worker of `millrace up` has no config provider, so write the values themselves for it."
	}
	if slices.ContainsFunc(command.SortedKeys(config), func(key string) bool { return strings.Contains(key, ".with.salt.") }) {
		comment += "\nThe name of a setting column.mask.hash.* contains its salt, so protect this manifest like a password."
	}
	fmt.Fprintln(out, "# "+strings.ReplaceAll(comment, "\n", "\n# "))
	return manifest.WriteConnector(out, config)
}
