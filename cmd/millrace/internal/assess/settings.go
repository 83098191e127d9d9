//go:build unix

package assess

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server"
)

// settings are those of one broker, from its file or from DescribeConfigs.
type settings map[string]string

func (s settings) get(key string) string { return strings.TrimSpace(s[key]) }

func (s settings) setDefault(key, value string) {
	if s.get(key) == "" {
		s[key] = value
	}
}

func (s settings) properties() (p config.Properties) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		p.Set(key, s[key])
	}
	return p
}

const (
	authorizerKey      = "authorizer.class.name"
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// renamedKeys are the settings that Kafka has replaced with others of the same value.
var renamedKeys = map[string][]string{
	"delegation.token.master.key":             {"delegation.token.secret.key"},
	"log.message.timestamp.difference.max.ms": {"log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"},
}

// renamedClasses are Kafka's own plugins, with their successors.
var renamedClasses = map[string]string{
	"kafka.security.auth.SimpleAclAuthorizer": standardAuthorizer,
	"kafka.security.authorizer.AclAuthorizer": standardAuthorizer,
	"org.apache.kafka.common.security.auth.DefaultPrincipalBuilder": "org.apache.kafka.common.security.authenticator." +
		"DefaultKafkaPrincipalBuilder",
}

// modernize replaces what has a successor, removes what is obsolete, and reports the settings that a node refuses or ignores. A refused
// setting stays, so that a node does not start without the protection that it gave.
func (r *report) modernize(s settings) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		value := s.get(key)
		nearest := copyrules.NearestValue(strings.TrimPrefix(key, "log."), value)
		switch {
		case renamedKeys[key] != nil:
			for _, successor := range renamedKeys[key] {
				s.setDefault(successor, s[key])
			}
			delete(s, key)
			r.add(note, "settings", key, "Replaced by %s.", strings.Join(renamedKeys[key], " and "))
		case renamedClasses[value] != "":
			s[key] = renamedClasses[value]
			r.add(note, "plugins", key, "Replaced by %s.", s[key])
		case nearest != value:
			s[key] = nearest
			r.add(change, "settings", key, "Raised to the minimum of %s.", s[key])
		case key == "quota.producer.default" || key == "quota.consumer.default":
			delete(s, key)
			r.add(change, "settings", key, "Set the default quota of %s bytes per second with `millrace quota set`.", value)
		case strings.HasSuffix(key, "sasl.server.callback.handler.class") && isThirdParty(value):
			r.add(blocker, "plugins", key, "%s authenticates clients, and Java classes cannot run in Millrace.", value)
		}
	}
	for _, found := range server.Review(s.properties()) {
		area := "settings"
		if namesClass(found.Key) {
			area = "plugins"
		}
		switch {
		case found.Obsolete && found.Err != nil:
			delete(s, found.Key)
			r.add(change, area, "", "Left out, as Kafka ignores it: %v", found.Err)
		case found.Obsolete:
			delete(s, found.Key)
			r.add(note, area, found.Key, "Left out, as in Kafka 4.")
		case strings.HasPrefix(found.Key, config.ProvidersKey) || isReference(found.Value):
		case found.Err != nil:
			r.add(blocker, area, "", "%v", found.Err)
		case area == "plugins" && isThirdParty(found.Value):
			r.add(change, area, found.Key, "%s is not loaded, because Java classes cannot run in Millrace.", found.Value)
		default:
			r.add(note, "settings", found.Key, "No effect in Millrace.")
		}
	}
}

func namesClass(key string) bool {
	endsWith := func(suffix string) bool { return strings.HasSuffix(key, suffix) }
	return slices.ContainsFunc([]string{".class", ".class.name", ".reporters", "security.providers"}, endsWith)
}

func isThirdParty(classes string) bool {
	foreign := func(class string) bool { return class != "" && !strings.HasPrefix(class, "org.apache.kafka.") }
	return slices.ContainsFunc(config.ParseList(classes), foreign)
}

func isReference(value string) bool { return strings.Contains(value, "${") }
