package link

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// comparison names what the clients of some topics have at the source, and will not find here. Its methods are pure.
type comparison struct {
	step   // its survey has all settings
	groups []wire.DescribeConfigsResponseSourceGroups
	shares []string // the share groups, of any topics
	acls   []metadata.ACL
	quotas []wire.DescribeClientQuotasResponseEntries
	all    *survey // every topic of the source; nil unless the comparison covers the link
}

// differences returns one sentence for each. A difference that many topics share is named once.
func (c *comparison) differences() (notes []string) {
	topicsOf := make(map[string][]string)
	for _, name := range c.source.names() {
		for _, text := range c.ofTopic(c.source.topics[name]) {
			topicsOf[text] = append(topicsOf[text], name)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(topicsOf)) {
		notes = append(notes, kafka.SomeOf(topicsOf[text])+": "+text)
	}
	for _, one := range []struct {
		text  string
		names []string
	}{
		{"these topics of the source match no pattern of the link, and stay behind", c.unmatched()},
		{"these share groups of the source are not copied", c.shares},
		{"these ACLs of the source do not exist here", c.missingACLs()},
		{"these quotas of the source are missing or different here", c.missingQuotas()},
	} {
		if slices.Sort(one.names); len(one.names) > 0 {
			notes = append(notes, one.text+": "+kafka.SomeOf(one.names))
		}
	}
	return notes
}

// ofTopic compares the replicas, and the effective value of every setting that the source reports.
func (c *comparison) ofTopic(theirs *sourceTopic) (texts []string) {
	ours := c.image.Topic(theirs.name)
	if ours == nil || len(theirs.partitions) == 0 {
		return nil
	}
	fewest := slices.MinFunc(ours.Partitions, func(a, b *metadata.Partition) int { return len(a.Replicas) - len(b.Replicas) })
	if n := len(fewest.Replicas); n < theirs.replicas() {
		texts = append(texts, fmt.Sprintf("%s at the source, and %d here", amount.Of(int64(theirs.replicas()), "replica"), n))
	}
	if theirs.settingsCode != kafka.None {
		return append(texts, fmt.Sprintf("the source does not describe the settings: %s", theirs.settingsCode))
	}
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: c.image.Config(kafka.ResourceTopic, theirs.name)}}, c.defaults...)
	for key, value := range theirs.settings {
		k, known := c.keys.Lookup(key)
		here, _ := c.keys.Effective(key, layers...)
		switch {
		case metadata.IsLinkKey(key), strings.HasSuffix(key, ".replication.throttled.replicas"): // these name brokers of one cluster
		case !known && theirs.own[key]:
			texts = append(texts, fmt.Sprintf("%s is %s at the source, and does not exist here", key, value))
		case known && !sameValue(k.Canonical(value), k.Canonical(here)):
			texts = append(texts, fmt.Sprintf("%s is %s at the source, and %s here", key, cmp.Or(value, "empty"), cmp.Or(here, "not set")))
		}
	}
	return texts
}

// sameValue also accepts the same fraction in another spelling, such as Java's 1.0E-4.
func sameValue(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return a == b || errA == nil && errB == nil && x == y && strings.Contains(a+b, ".")
}

// coversLink reports whether the survey has every copy of the link.
func (c *comparison) coversLink() bool {
	for t := range c.image.LinkedTopics(c.link) {
		if c.source.topics[t.Name] == nil {
			return false
		}
	}
	return true
}

// unmatched returns the topics of the source that the link neither copies nor has left on purpose.
func (c *comparison) unmatched() []string {
	if c.all == nil {
		return nil
	}
	settings := c.image.Link(c.link)
	wanted := linkproto.PatternsOf(settings, kafka.LinkTopics)
	return slices.DeleteFunc(c.all.names(), func(name string) bool {
		return c.source.topics[name] != nil || wanted.Match(name) || settings[kafka.LinkLeft+name] != ""
	})
}

// Kafka's codes in an ACL, and their names.
const aclTopic, aclGroup, aclPrefixed = 2, 3, 4

var (
	aclPermissions = map[int8]string{2: "deny", 3: "allow"}
	aclResources   = map[int8]string{aclTopic: "topic", aclGroup: "group", 4: "cluster", 5: "transactional id", 6: "delegation token", 7: "user"}
	aclOperations  = map[int8]string{2: "ALL", 3: "READ", 4: "WRITE", 5: "CREATE", 6: "DELETE", 7: "ALTER", 8: "DESCRIBE", 9: "CLUSTER_ACTION",
		10: "DESCRIBE_CONFIGS", 11: "ALTER_CONFIGS", 12: "IDEMPOTENT_WRITE", 13: "CREATE_TOKENS", 14: "DESCRIBE_TOKENS"}
)

func word(names map[int8]string, code int8) string {
	return cmp.Or(names[code], strconv.Itoa(int(code)))
}

// missingACLs leaves out the ACLs of other topics and groups.
func (c *comparison) missingACLs() (missing []string) {
	here := make(map[metadata.ACL]bool)
	for a := range c.image.ACLs() {
		entry := *a
		entry.ID = kafka.UUID{}
		here[entry] = true
	}
	names := map[int8][]string{aclTopic: c.source.names(), aclGroup: nil}
	for _, g := range c.groups {
		names[aclGroup] = append(names[aclGroup], g.GroupID)
	}
	slices.Sort(names[aclGroup])
	for _, a := range c.acls {
		prefixed := a.PatternType == aclPrefixed
		some, limited := names[a.ResourceType]
		i, covers := slices.BinarySearch(some, a.ResourceName)
		covers = covers || a.ResourceName == "*" || prefixed && i < len(some) && strings.HasPrefix(some[i], a.ResourceName)
		if here[a] || limited && !covers {
			continue
		}
		text := fmt.Sprintf("%s %s %s on %s %s", word(aclPermissions, a.Permission), a.Principal, word(aclOperations, a.Operation),
			word(aclResources, a.ResourceType), a.ResourceName)
		if prefixed {
			text += "*"
		}
		if a.Host != "*" {
			text += " from " + a.Host
		}
		missing = append(missing, text)
	}
	return missing
}

func (c *comparison) missingQuotas() (missing []string) {
	for _, theirs := range c.quotas {
		var entity []metadata.QuotaEntity
		var words []string
		for _, e := range theirs.Entity {
			entity = append(entity, metadata.QuotaEntity{Type: e.EntityType, Name: e.EntityName})
			words = append(words, e.EntityType+" "+cmp.Or(deref(e.EntityName), "<default>"))
		}
		slices.Sort(words)
		ours := c.image.Quota(entity)
		for _, v := range theirs.Values {
			if ours == nil || ours.Values[v.Key] != v.Value {
				missing = append(missing, fmt.Sprintf("%s=%s of %s", v.Key, strconv.FormatFloat(v.Value, 'f', -1, 64), strings.Join(words, " and ")))
			}
		}
	}
	return missing
}
