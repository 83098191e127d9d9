package copyrules

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// SchemasTopic is the default topic of a schema registry.
const SchemasTopic = "_schemas"

// ProvenanceTopic is where a mirror in provenance mode stores the state of a region's partitions. Each key is a JSON object with the
// field "topic".
const ProvenanceTopic = "mm2-provenance.internal"

// BreaksTopic is where CDC sources announce the changes of tables that their topics lack.
const BreaksTopic = "_millrace-breaks"

// Role is what a topic is used for.
type Role string

// The roles.
const (
	// Data is any topic without another role.
	Data Role = "data"
	// Changelog backs a state store of a streams application.
	Changelog Role = "changelog"
	// Repartition carries records between the tasks of a streams application, as the subscription topics of a foreign-key join do too.
	// The application deletes the records that it has processed: see Purged.
	Repartition Role = "repartition"
	// Schemas is the topic of a schema registry.
	Schemas Role = "schemas"
	// Connect is the config, offset or status topic of a Connect cluster.
	Connect Role = "connect"
)

// OfStreams reports whether the role is that of an internal topic of a streams application.
func (r Role) OfStreams() bool { return r == Changelog || r == Repartition }

// OfService reports whether the role is that of the state of a schema registry or of Connect.
func (r Role) OfService() bool { return r == Schemas || r == Connect }

func pattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

var (
	subscriptionName = pattern(`(-subscription-(registration|response)|-KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+)-topic$`)
	canaryName       = pattern(`^millrace-test-.*[0-9a-f]{12}-(plain|txn)$`)
	connectName      = pattern(`(^|[-_.]|kafka)connect([-_.].*)?[-_.](configs?|offsets?|status(es)?)$`)
)

// RoleOf returns the role that a topic has by the usual names. Services can be given other names: see MayHoldSchemas and ConnectStores.
func RoleOf(topic string) Role {
	switch {
	case topic == SchemasTopic:
		return Schemas
	case strings.HasSuffix(topic, "-changelog"):
		return Changelog
	case strings.HasSuffix(topic, "-repartition"), strings.HasSuffix(topic, "-topic") && subscriptionName().MatchString(topic):
		return Repartition
	case strings.Contains(topic, "connect") && connectName().MatchString(topic):
		return Connect
	}
	return Data
}

// InternalTo reports whether a topic is named like an internal topic of a streams application.
func InternalTo(topic, application string) bool {
	return strings.HasPrefix(topic, application+"-") && RoleOf(topic).OfStreams()
}

// OwnedBy is like InternalTo, but excludes the topics of the other applications in groups. The topics of "shop-eu" have the prefix of "shop" too.
func OwnedBy(topic, application string, groups []string) bool {
	return InternalTo(topic, application) && !slices.ContainsFunc(groups, func(group string) bool {
		return strings.HasPrefix(group, application+"-") && strings.HasPrefix(topic[:strings.LastIndexByte(topic, '-')], group+"-")
	})
}

// PurgedBy reports whether a topic is named like a repartition topic of a group's streams application.
func PurgedBy(topic, group string) bool {
	return RoleOf(topic) == Repartition && InternalTo(topic, group)
}

// Purged reports whether the offset that a group has committed shows that its streams application has processed the records below
// gapEnd. A copier that has missed those has lost nothing. The topic's name alone does not show that.
func Purged(topic, group string, committed, gapEnd int64) bool {
	return PurgedBy(topic, group) && committed >= gapEnd
}

// MayBeChangelog also accepts the names of other libraries than Kafka Streams, such as Quix Streams.
func MayBeChangelog(topic string) bool { return strings.Contains(topic, "changelog") }

// IsServiceTopic reports whether a topic has one of the default names under which the schema registry, Connect, CDC or a mirror keeps its
// state. Lists hide these topics, so it accepts fewer names of Connect than RoleOf does.
func IsServiceTopic(topic string) bool {
	if strings.HasPrefix(topic, "connect-") {
		return RoleOf(topic) == Connect && slices.Contains([]string{"-configs", "-offsets", "-status"}, topic[strings.LastIndex(topic, "-"):])
	}
	return topic == SchemasTopic || topic == BreaksTopic || strings.HasPrefix(topic, "mm2-") || strings.HasSuffix(topic, ".checkpoints.internal")
}

// HasDedicatedProducers reports whether a topic is named like a store of Connect or the schema registry. A producer that is known only
// there writes no data, so it does no harm if a producer of another cluster has its id.
func HasDedicatedProducers(topic string) bool {
	return RoleOf(topic) == Connect || RoleOf(topic) == Schemas
}

// OfCanary reports whether a topic is named like one of `millrace cluster test`. Each run creates and deletes its own topics, and
// tests one cluster, so they take no part in a failover.
func OfCanary(topic string) bool { return canaryName().MatchString(topic) }

// MayHoldSchemas reports whether a topic's name suggests a schema registry. The key of a record decides: see schemalog.IsKey.
func MayHoldSchemas(topic string) bool {
	return strings.Contains(topic, "schema") || strings.Contains(topic, "registry")
}

// ConnectStore recognizes one of the three topics of a Connect cluster under an unusual name.
type ConnectStore struct{ name, key func() *regexp.Regexp }

var connectStores = []ConnectStore{
	{pattern(`(?i)configs?`), pattern(`^(session-key$|connector-|task-.+-\d+$|commit-|target-state-)`)},
	{pattern(`(?i)offsets?`), pattern(`^(\{"schema":null,"payload":)?\[".+",(\{|null)`)},
	{pattern(`(?i)status(es)?`), pattern(`^status-(connector|task|topic)-`)},
}

// ConnectStores returns the stores that a topic's name suggests. The key of a record decides.
func ConnectStores(topic string) []ConnectStore {
	return slices.DeleteFunc(slices.Clone(connectStores), func(s ConnectStore) bool { return !s.name().MatchString(topic) })
}

// Stem returns the part of a topic's name that it shares with the other two topics of its Connect cluster.
func (s ConnectStore) Stem(topic string) string { return s.name().ReplaceAllString(topic, "") }

// HasKey reports whether Connect writes such keys to the store.
func (s ConnectStore) HasKey(key []byte) bool { return s.key().Match(key) }
