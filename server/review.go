package server

import (
	"fmt"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// BrokerSettings returns the settings of a broker, without those of single listeners.
func BrokerSettings() *config.Table { return brokerTable() }

// TopicSettings returns the settings of a topic.
func TopicSettings() *config.Table { return topicTable() }

// Ineffective is a property that a node refuses or ignores.
type Ineffective struct {
	config.Property
	// Err says why a node does not start with the property. It is nil for one that is ignored.
	Err error
	// Obsolete says that Apache Kafka 4 does not read the key either: it was removed, or it is misspelled.
	Obsolete bool
}

// Review returns all properties that a node refuses or ignores, where [NewConfig] stops at the first error. It checks each property by
// itself, and does not resolve references to config providers.
func Review(properties config.Properties) []Ineffective {
	return review(tableFor(properties), properties)
}

func review(table *config.Table, properties config.Properties) (all []Ineffective) {
	stray := sync.OnceValue(strayKeys)
	set := properties.Map()
	get := func(key string) string { return set[key] }
	_, authorizes, _ := auth.ParseSettings(get) // checkKeys reports the error
	for _, p := range properties.All() {
		found := Ineffective{Property: p}
		switch k, declared := table.Lookup(p.Key); {
		case declared && k.Owner == refused:
			if value := strings.TrimSpace(p.Value); value == "" || k.Default != nil && value == *k.Default {
				continue
			}
			found.Err = fmt.Errorf("%s is not supported: it %s; remove it", p.Key, reason(refused))
		case declared:
			found.Err = k.Check(p.Value)
			if found.Err == nil && k.Owner == "" {
				continue
			}
		case authorizes && auth.Reads(p.Key) || tier.Reads(get, p.Key):
			continue
		case stray()[p.Key] != "":
			found.Obsolete = !auth.Reads(p.Key)
		default:
			// Kafka ignores any key that it does not know. Most belong to plugins. One that is nearly ours is misspelled, and the setting
			// that was meant would not apply.
			if _, prefixed := prefixOf(p.Key); !prefixed {
				found.Err = slip(p.Key, table, stray())
				found.Obsolete = found.Err != nil
			}
		}
		all = append(all, found)
	}
	return all
}
