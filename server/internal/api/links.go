package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Cluster links are configuration resources of type kafka.ResourceLink in IncrementalAlterConfigs, DescribeConfigs and ListConfigResources.
// The controller checks the form of their settings. A broker checks what only a broker can: the files that they name, and the source
// cluster.

const (
	// checkTimeout bounds the check of a source. Clients wait 30 seconds for a response.
	checkTimeout = 15 * time.Second
	// maxReads is how many reads of the source a request may ask for.
	maxReads = 64
)

// checkLinkKey refuses a change of how a topic is linked unless the caller may alter the settings of the cluster: the topic would get
// records that the link may read, and the caller perhaps not.
func (c *call) checkLinkKey(kind int8, name, key string, value *string) error {
	switch {
	case kafka.ResourceType(kind) != kafka.ResourceTopic || !copyrules.IsLinkKey(key):
	case !c.allowed(OpAlterConfigs, ResCluster, clusterName):
		return kafka.ClusterAuthorizationFailed.Errorf("a change of %s needs ALTER_CONFIGS on the cluster", key)
	case key == kafka.TopicLink: // a link begins to copy the ACLs of the topic, or a promotion ends that
		image := c.t.o.Image()
		return cmp.Or(c.checkGrants(image.Link(image.LinkOf(name))), c.checkGrants(image.Link(*cmp.Or(value, new("")))))
	}
	return nil
}

// checkGrants refuses a change of a link that copies ACLs unless the caller may create and delete ACLs. The caller could otherwise choose a
// source that grants any permission, or keep a permission that the source has revoked.
func (c *call) checkGrants(settings map[string]string) error {
	if linkproto.Syncs(settings, linkproto.SyncACLs) && !c.allowed(OpAlter, ResCluster, clusterName) {
		return kafka.ClusterAuthorizationFailed.Errorf("the link copies ACLs (%s), so this needs ALTER on the cluster", linkproto.SyncKey)
	}
	return nil
}

// checkLink checks a change of a link before it goes to the controller. It connects to the source of a new link, and of any if the
// request only validates. It adds the id of a new source to the change.
func (c *call) checkLink(r *wire.IncrementalAlterConfigsRequestResources, validateOnly bool) error {
	switch {
	case kafka.ResourceType(r.ResourceType) != kafka.ResourceLink:
		return nil
	case !c.allowed(OpAlterConfigs, ResCluster, clusterName):
		return kafka.ClusterAuthorizationFailed.Errorf("a change of a link needs ALTER_CONFIGS on the cluster")
	case c.t.o.Links == nil:
		return kafka.InvalidRequest.Errorf("links are changed through a broker, which checks the source")
	}
	trial := &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{*r}, ValidateOnly: true}
	result := forward(c, trial, refuseIncrementalConfigs).(*wire.IncrementalAlterConfigsResponse).Responses[0]
	if result.ErrorCode != kafka.None {
		if result.ErrorMessage == nil {
			return result.ErrorCode
		}
		return result.ErrorCode.Errorf("%s", *result.ErrorMessage)
	}
	old := c.t.o.Image().Link(r.ResourceName) // as new as the controller's answer
	wanted := controller.AlteredLinkConfigs(old, r.Configs)
	if err := cmp.Or(c.checkGrants(old), c.checkGrants(wanted)); err != nil {
		return err
	}
	if linkproto.Syncs(wanted, linkproto.SyncACLs) && !linkproto.Syncs(old, linkproto.SyncACLs) && c.t.o.Authorizer == nil {
		return kafka.InvalidConfig.Errorf("%s has %s, but in this cluster %s", linkproto.SyncKey, linkproto.SyncACLs, noAuthorizer)
	}
	connection := func(o wire.IncrementalAlterConfigsRequestConfigs) bool { return !strings.HasPrefix(o.Name, "link.") }
	switch {
	case wanted[kafka.LinkServers] == "": // it is deleted
		return nil
	case old != nil && !validateOnly && !slices.ContainsFunc(r.Configs, connection):
		return nil
	case old != nil && !validateOnly: // the source may be away
		return c.t.o.Links.CheckSettings(r.ResourceName, wanted)
	}
	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	id, err := c.t.o.Links.Check(ctx, r.ResourceName, wanted)
	if _, given := wanted[kafka.LinkClusterID]; err == nil && !given && old == nil {
		r.Configs = append(slices.Clip(r.Configs), wire.IncrementalAlterConfigsRequestConfigs{Name: kafka.LinkClusterID, Value: &id})
	}
	return cmp.Or(err, c.checkGrants(c.t.o.Image().Link(r.ResourceName))) // a slow source gives others time to create the link
}

// ofLink resolves the keys of a link, with those that exclude topics, and without the marks of rules.
func (c *call) ofLink(name string) []config.Entry {
	own := config.Layer{Source: config.SourceTopic, Values: maps.Clone(c.image.Link(name))}
	maps.DeleteFunc(own.Values, func(key, _ string) bool {
		return strings.HasPrefix(key, metadata.LinkRuleMark) || strings.HasPrefix(key, kafka.LinkSourceID) ||
			strings.HasPrefix(key, linkproto.OwnGroupKey)
	})
	declare := func(key string) config.Key { // one of a later release may be a secret
		return config.Key{Name: key, Type: config.String, Sensitive: !strings.HasPrefix(key, kafka.LinkLeft)}
	}
	return onlySet(append(c.t.o.LinkConfigs.ResolveAll(nil, own), c.t.o.LinkConfigs.ResolveUndeclared(declare, own)...))
}

// describingConfigs answers DescribeConfigs at once, unless it asks about the state of a link: that may wait for the source.
func describingConfigs(c *call, request *wire.DescribeConfigsRequest, respond func(wire.Message)) {
	response := describeConfigs(c, request).(*wire.DescribeConfigsResponse)
	linkRequests := make(map[int]*wire.DescribeConfigsRequestLink)
	for i, r := range request.Resources {
		described := kafka.ResourceType(r.ResourceType) == kafka.ResourceLink && response.Results[i].ErrorCode == kafka.None
		if described && r.Link != nil && c.t.o.Links != nil {
			linkRequests[i] = r.Link
		}
	}
	if len(linkRequests) == 0 {
		respond(response)
		return
	}
	ctx, cancel := context.WithCancel(c.Context)
	c.OnClose(cancel)
	c.Context = ctx
	go func() {
		defer cancel()
		for _, i := range slices.Sorted(maps.Keys(linkRequests)) {
			result := &response.Results[i]
			result.Link = new(wire.NewDescribeConfigsResponseLink())
			if err := c.describeLink(result.ResourceName, linkRequests[i], result.Link); err != nil {
				result.ErrorCode, result.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
			}
		}
		respond(response)
	}()
}

// describeLink fills in the state of a link, and what the request asks of its source.
func (c *call) describeLink(name string, requested *wire.DescribeConfigsRequestLink, state *wire.DescribeConfigsResponseLink) (err error) {
	links := c.t.o.Links
	state.Coordinator, state.Writers = link.Coordinator(c.image, name), links.Writers(name, time.Now())
	if (requested.Commit || len(requested.Reads) > 0) && !c.allowed(OpAlterConfigs, ResCluster, clusterName) {
		return kafka.ClusterAuthorizationFailed.Errorf("this use of a link needs ALTER_CONFIGS on the cluster")
	}
	report := links.Reports()[name]
	if requested.Commit {
		if report, err = links.Commit(c.Context, name, requested.Topics); err != nil {
			return err
		}
	}
	if report != nil {
		state.Trouble, state.LinkedTopics, state.CopiedGroups = report.Problem, report.Topics, report.Groups
		if notes := report.Notes(); len(notes) > 0 && c.shows(OpDescribe, ResCluster, clusterName) { // they name ACLs and users
			state.Source = &wire.DescribeConfigsResponseSource{Notes: notes}
		}
		if !report.Ended.IsZero() {
			state.RoundMs = time.Since(report.Ended).Milliseconds()
		}
	}
	if !c.seesAllLinked() {
		c.hideNames(name, state)
	}
	if requested.Source {
		// A caller that reads records needs only the offsets. The rest has the source's ACLs and users, which need DESCRIBE here, too.
		reads := len(requested.Reads) > 0
		denied := !reads && !c.allowed(OpDescribe, ResCluster, clusterName)
		if state.Source, err = links.View(c.Context, name, c.viewedTopics(name, requested.Topics), reads || denied); err != nil {
			return err
		}
		if denied {
			state.Source.Notes = append(state.Source.Notes, linkproto.GroupsHidden)
		} else if !reads {
			return links.NoteUncopied(c.Context, name, state.Source)
		}
	}
	if len(requested.Reads) == 0 {
		return nil
	}
	if len(requested.Reads) > maxReads {
		return kafka.InvalidRequest.Errorf("the request has %d reads; at most %d are allowed", len(requested.Reads), maxReads)
	}
	for _, r := range requested.Reads {
		if !c.allowed(OpRead, ResTopic, r.Topic) {
			return kafka.TopicAuthorizationFailed.Errorf("reading %s at the source needs READ on it here", r.Topic)
		}
	}
	state.ReadResults, err = links.Read(c.Context, name, requested.Reads)
	return err
}

// seesAllLinked reports whether the caller may see all topics and groups of a link and of its source.
func (c *call) seesAllLinked() bool {
	return c.shows(OpDescribe, ResCluster, clusterName) || c.shows(OpAlterConfigs, ResCluster, clusterName)
}

// hidesTopic reports whether any other caller may not see a topic. That includes all topics that only the source has, since the ACLs of
// this cluster say nothing about them.
func (c *call) hidesTopic(topic string) bool {
	return c.image.Topic(topic) == nil || !c.shows(OpDescribe, ResTopic, topic)
}

// viewedTopics returns the topics about which the source is asked for the caller. Nil stands for all linked topics.
func (c *call) viewedTopics(link string, requested []string) []string {
	topics := append([]string{}, requested...)
	switch {
	case c.seesAllLinked() && len(requested) == 0:
		return nil
	case c.seesAllLinked():
		return requested
	case len(requested) == 0:
		for t := range c.image.LinkedTopics(link) {
			topics = append(topics, t.Name)
		}
	}
	return slices.DeleteFunc(topics, c.hidesTopic)
}

// hideNames removes the topics and groups that the caller may not describe from the state of a link.
func (c *call) hideNames(name string, state *wire.DescribeConfigsResponseLink) {
	hidden := c.hidesTopic
	noted := false
	state.LinkedTopics = slices.DeleteFunc(slices.Clone(state.LinkedTopics), func(t wire.DescribeConfigsResponseLinkedTopics) bool {
		hide := hidden(t.Name)
		noted = noted || hide && t.Note != ""
		return hide
	})
	state.CopiedGroups = slices.DeleteFunc(slices.Clone(state.CopiedGroups), func(g wire.DescribeConfigsResponseCopiedGroups) bool {
		return !c.shows(OpDescribe, ResGroup, g.GroupID) || slices.ContainsFunc(g.Topics, hidden)
	})
	state.Writers = slices.DeleteFunc(state.Writers, func(w wire.DescribeConfigsResponseWriters) bool { return hidden(w.Topic) })
	state.Source = &wire.DescribeConfigsResponseSource{Notes: []string{linkproto.Unverified + linkproto.NamesHidden}}
	if noted && linkproto.IsStandby(c.image.Link(name)) {
		state.Source.Notes = append(state.Source.Notes,
			linkproto.Unready+"the link reports problems with topics whose names need DESCRIBE on this cluster")
	}
}

// visibleEnd returns the end of a partition as the caller sees it. Only replicas and links see an opened record.
func (c *call) visibleEnd(replicaID int32, topic string, partition int32, end int64) int64 {
	if replicaID != kafka.NoNode || linkproto.IsLink(c.Header.ClientID) {
		return end
	}
	return c.t.o.Replicas.ClientEnd(topic, partition, end)
}
