package registry

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/live"
)

// The schemas topic may be replicated from another cluster by a cluster link (docs/move/linking.md). That cluster's registry then writes
// the topic, and this registry is read-only until the topic is promoted.

const (
	// linkKey is the setting of a topic that names its link.
	linkKey = "link"
	// linkKnownFor is how long the name of the link is cached.
	linkKnownFor = time.Second
)

// knownLink is the cached name of the topic's link, or "" for none, with the time of the lookup.
type knownLink struct {
	name string
	at   time.Time
}

// link returns the name of the link that copies the topic, or "". While the brokers do not answer, it returns the cached name.
func (j *journal) link(ctx context.Context) string {
	if known := j.linked.Load(); time.Since(known.at) < linkKnownFor {
		return known.name
	}
	return j.linkNow(ctx)
}

func (j *journal) linkNow(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, linkKnownFor)
	defer cancel()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: j.topic, ConfigNames: []string{linkKey}},
	}
	name := j.linked.Load().name
	if response, err := request.RequestWith(ctx, j.client); err == nil && len(response.Resources) == 1 && response.Resources[0].ErrorCode == 0 {
		name = ""
		for _, c := range response.Resources[0].Configs {
			if c.Name == linkKey && c.Value != nil {
				name = *c.Value
			}
		}
	}
	j.linked.Store(&knownLink{name, time.Now()})
	return name
}

// refuseWrites answers change requests while the topic is linked. Requests that would write nothing succeed, because serializers register
// schemas that already exist.
func (r *Registry) refuseWrites(batch []*change, link string) {
	for _, c := range batch {
		records, err := c.decide(r.now())
		if err == nil && len(records) > 0 {
			err = errNotPermitted.with("The registry is in read-only mode: its topic %s is a copy. `millrace link promote %s %[1]s` ends that",
				r.cfg.Topic, link)
		}
		c.done <- err
	}
}

// replaced reports whether the log differs from the one that was applied, because a link has truncated, emptied or replaced it.
func (j *journal) replaced(ctx context.Context, polled live.Polled) bool {
	other := slices.ContainsFunc(polled.Errors, func(e kgo.FetchError) bool {
		_, truncated := errors.AsType[*kgo.ErrDataLoss](e.Err)
		return truncated || errors.Is(e.Err, kerr.UnknownTopicID)
	})
	if records := polled.Fetches.RecordIter(); !records.Done() && records.Next().Offset < j.position() {
		other = true
	}
	return other && j.linkNow(ctx) != ""
}

// rewind reads the topic again from its start. Requests see the old schemas until the first records are applied.
func (j *journal) rewind() {
	j.log.Info("a cluster link has replaced records of the schemas topic; reading it again", "topic", j.topic)
	j.client.PurgeTopicsFromClient(j.topic)
	j.beginAgain(false)
	j.reader.Assign(fromStart(j.topic))
}
