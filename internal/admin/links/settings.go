package links

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// Settings returns the settings of a link from the properties of a Kafka client, and the keys that it has left out since they are for
// producers or consumers, or mean something only to Java. Keys that begin with "link." are taken as they are.
func Settings(p client.Properties) (settings map[string]string, ignored []string, err error) {
	settings, others := make(map[string]string), make(client.Properties)
	for key, value := range p {
		if strings.HasPrefix(key, "link.") {
			settings[key] = value
		} else {
			others[key] = value
		}
	}
	inert, err := others.Check(client.Connecting)
	if err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(others)) {
		if Connects(key) && (!slices.Contains(inert, key) || key == "ssl.enabled.protocols" || key == "ssl.cipher.suites") {
			settings[key] = others[key]
		} else {
			ignored = append(ignored, key)
		}
	}
	return settings, ignored, nil
}

// Connects reports whether a setting says where or how a link connects.
func Connects(key string) bool {
	return key == kafka.LinkServers || key == "security.protocol" || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
}

// InlineStores replaces the paths of a trust store and a key store by what the files on this machine hold, so that the brokers need no files.
func InlineStores(settings map[string]string) error {
	stores := keystore.Reader{Get: func(key string) (string, bool) { value, set := settings[key]; return value, set }}
	for _, s := range []struct {
		name   string
		inline func() (map[string]string, error)
		more   string
	}{{"ssl.truststore", stores.InlineTrust, ""}, {"ssl.keystore", stores.InlineKey, "ssl.key.password"}} {
		if strings.TrimSpace(settings[s.name+".location"]) == "" {
			continue
		}
		inline, err := s.inline()
		if err != nil {
			return fmt.Errorf("cannot read the store on this machine: %w", err)
		}
		maps.DeleteFunc(settings, func(key, _ string) bool { return strings.HasPrefix(key, s.name+".") || key == s.more })
		maps.Copy(settings, inline)
	}
	return nil
}
