package link

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// comparison finds what the clients of some topics have at the source cluster and would miss in this cluster, such as topic settings, ACLs and
// quotas. Its methods are pure.
type comparison struct {
	step                              // its survey has all settings
	shares []string                   // the share groups that the link does not copy, of any topics
	rules  wire.CreateAclsRequestLink // the source's ACLs and quotas, as far as it has reported them
	all    *survey                    // every topic of the source; nil if it has not listed them
}

// differences returns one sentence for each. A difference that many topics share is named once.
func (c *comparison) differences() (notes []string) {
	topicsOf := make(map[string][]string)
	for _, name := range c.source.names() {
		for _, text := range c.ofTopic(c.source.topics[name]) {
			topicsOf[text] = append(topicsOf[text], name)
		}
	}
	notes = topicNotes(topicsOf)
	missing, extra := c.ofRules()
	unmatched, excluded := c.uncopied()
	slices.Sort(c.shares)
	for _, one := range []struct {
		text  string
		names []string
	}{
		{"these topics of the source match no pattern of the link, and stay behind", unmatched},
		{"these topics of the source were excluded or deleted here (" + kafka.LinkLeft + "TOPIC), and stay behind", excluded},
		{"these topics exist only in this standby, and a failover would copy them to the other cluster", c.onlyInStandby()},
		{"these share groups of the source are not copied", c.shares},
		{"these ACLs of the source do not exist here", missing[linkproto.SyncACLs]},
		{"these quotas of the source are missing or different here", missing[linkproto.SyncQuotas]},
		{"these ACLs exist here and not at the source", extra[linkproto.SyncACLs]},
		{"these quotas exist here and not at the source", extra[linkproto.SyncQuotas]},
	} {
		if len(one.names) > 0 {
			notes = append(notes, one.text+": "+kafka.SomeOf(one.names))
		}
	}
	return notes
}

// topicNotes returns each text once, after the topics that it applies to.
func topicNotes(topicsOf map[string][]string) (notes []string) {
	for _, text := range slices.Sorted(maps.Keys(topicsOf)) {
		slices.Sort(topicsOf[text])
		notes = append(notes, kafka.SomeOf(topicsOf[text])+": "+text)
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
		return append(texts, fmt.Sprintf("%s: %s", linkproto.SettingsUnknown, theirs.settingsCode))
	}
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: c.image.Config(kafka.ResourceTopic, theirs.name)}}, c.defaults...)
	for key, value := range theirs.settings {
		k, known := c.keys.Lookup(key)
		here, _ := c.keys.Effective(key, layers...)
		switch {
		case !copyrules.Portable(key):
		case !known && theirs.own[key]:
			texts = append(texts, fmt.Sprintf("%s is %s at the source, and does not exist here", key, value))
		case known && !copyrules.SameValue(k.Canonical(value), k.Canonical(here)):
			texts = append(texts, fmt.Sprintf("%s is %s at the source, and %s here", key, cmp.Or(value, "empty"), cmp.Or(here, "not set")))
		}
	}
	return texts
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

// uncopied returns the topics of the source that the link does not try to copy and has not promoted, if the comparison covers the link.
func (c *comparison) uncopied() (unmatched, excluded []string) {
	if c.all == nil || !c.coversLink() {
		return nil, nil
	}
	settings := c.image.Link(c.link)
	wanted := linkproto.PatternsOf(settings, kafka.LinkTopics)
	for _, name := range c.all.names() {
		switch {
		case c.source.topics[name] != nil, c.writableHere(c.all.topics[name]) && c.image.Promoted(c.link, name):
		case settings[kafka.LinkLeft+name] != "":
			excluded = append(excluded, name)
		case !wanted.Match(name):
			unmatched = append(unmatched, name)
		}
	}
	return unmatched, excluded
}

// onlyInStandby returns the topics that match a standby's link and that its source lacks. A drill has left them, or the source has
// deleted them while this cluster was unavailable.
func (c *comparison) onlyInStandby() (names []string) {
	settings := c.image.Link(c.link)
	if c.all == nil || !linkproto.IsStandby(settings) || !c.hasCopies() {
		return nil
	}
	covered := c.coverage()
	for t := range c.image.TopicsFrom("") {
		if c.all.topics[t.Name] == nil && c.image.LinkOf(t.Name) == "" && covered(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

// ofRules returns by kind the rules of the source that are missing or different here, and the rules that only this cluster has. It does
// not depend on what the link copies.
func (c *comparison) ofRules() (missing, extra map[string][]string) {
	var topicsThere, topicsHere []string
	if c.all != nil {
		topicsThere = c.all.names()
	}
	for t := range c.image.TopicsFrom("") {
		topicsHere = append(topicsHere, t.Name)
	}
	theirs, ours := metadata.SourceRules(&c.rules), c.image.Rules()
	missing = c.ruleNames(theirs, topicsThere, func(id string) bool { return ours[id].Value != theirs[id].Value })
	extra = c.ruleNames(ours, topicsHere, func(id string) bool { return theirs[id].Value == 0 })
	return missing, extra
}

// ruleNames describes by kind the rules of one cluster that differ. The ACLs of the compared topics come first, because a long list is
// shortened. It leaves out only the ACLs that belong to other topics of that cluster.
func (c *comparison) ruleNames(rules metadata.Rules, topics []string, differs func(id string) bool) map[string][]string {
	compared := c.source.names()
	names := make(map[string][]string)
	var first []string
	for id, r := range rules {
		switch ofTopics := r.ACL.ResourceType == metadata.ACLTopic; {
		case !differs(id) || !slices.Contains(c.rules.Kinds, r.Kind()):
		case ofTopics && r.ACL.Covers(compared):
			first = append(first, r.String())
		case !ofTopics || !r.ACL.Covers(topics):
			names[r.Kind()] = append(names[r.Kind()], r.String())
		}
	}
	for _, list := range names {
		slices.Sort(list)
	}
	slices.Sort(first)
	names[linkproto.SyncACLs] = append(first, names[linkproto.SyncACLs]...)
	return names
}
