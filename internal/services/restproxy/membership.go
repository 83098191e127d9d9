package restproxy

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/work"
)

// patterns limits the memory of all subscription patterns. They are long-lived, so they do not share the pool of a broker's requests.
var patterns = work.NewPatterns()

// subscription is the topics for which an instance is a member of its group.
type subscription struct {
	topics  []string
	pattern string
	matcher *regexp.Regexp // of the pattern; nil without one
	release func()         // returns the memory of the pattern
}

// foreign reports whether a partition is outside the subscription.
func (m *subscription) foreign(s cursor.Partition) bool {
	if m.matcher != nil {
		return !m.matcher.MatchString(s.Topic)
	}
	return !slices.Contains(m.topics, s.Topic)
}

// resolve returns the topics of the subscription, in order.
func (m *subscription) resolve(ctx context.Context, admin *kadm.Client) ([]string, error) {
	if m.matcher == nil {
		return m.topics, nil
	}
	all, err := admin.ListTopics(ctx)
	return slices.DeleteFunc(all.Names(), func(name string) bool { return !m.matcher.MatchString(name) }), err
}

// subscribe joins the group for topics, or for those that a pattern matches. As in Java, repeating a subscription changes nothing.
func (i *instance) subscribe(topics []string, pattern string) (err error) {
	i.work.Lock()
	defer i.work.Unlock()
	switch {
	case i.stage == removed:
		return noInstance()
	case i.consumer != nil && i.joined == nil:
		return errMixed
	case i.joined != nil && i.joined.pattern == pattern && slices.Equal(i.joined.topics, topics):
		return nil
	}
	m, options := &subscription{topics: topics, pattern: pattern, release: func() {}}, []kgo.Opt{kgo.ConsumeTopics(topics...)}
	if pattern != "" {
		pattern = "^(?:" + pattern + ")$" // Java matches whole names
		if m.matcher, m.release, err = patterns.Compile(pattern); errors.Is(err, work.ErrBusy) {
			return errBusy.with("topic_pattern: %v", err)
		} else if err != nil {
			return errUnprocessable.with("topic_pattern: %v", err)
		}
		options = []kgo.Opt{kgo.ConsumeTopics(pattern), kgo.ConsumeRegex()}
	}
	i.quit(true)
	if err = i.open(); err == nil {
		err = i.join(m, options)
	}
	if err != nil {
		m.release()
		i.leave(false)
	}
	return err
}

// join starts a membership. The caller holds i.work.
func (i *instance) join(m *subscription, options []kgo.Opt) error {
	if err := i.evictChanged(m); err != nil {
		return err
	}
	options = slices.Concat(i.options(), options, []kgo.Opt{kgo.ConsumerGroup(i.group)})
	err := i.consumer.Join(live.Membership{
		Open: func(more ...kgo.Opt) (*kgo.Client, error) { return newClient(options, more) },
		Filter: func(c *kgo.Client, assigned []cursor.Partition) ([]cursor.Partition, error) {
			if !slices.ContainsFunc(assigned, m.foreign) {
				return assigned, nil
			}
			// An earlier instance with this static id had another subscription.
			return slices.DeleteFunc(assigned, m.foreign), i.evict(context.Background(), staticID(c))
		},
	})
	if err == nil {
		i.show(i.consumer, m)
	}
	return err
}

// staticID returns group.instance.id, or "".
func staticID(c *kgo.Client) string {
	id, _ := c.OptValue(kgo.InstanceID).(string)
	return id
}

// evictChanged evicts the member of a classic group that has the instance's static id and other topics than m. It asks the coordinator,
// because that member may be of an earlier instance or process. The caller holds i.work.
func (i *instance) evictChanged(m *subscription) error {
	id := staticID(i.consumer.Client())
	if id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var described kadm.DescribedGroups
	err := kafkaerr.Settled(ctx, func() (err error) {
		described, err = i.proxy.groupAdmin().DescribeGroups(ctx, i.group)
		return cmp.Or(err, described.Error())
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	for _, old := range described[i.group].Members {
		joined, known := old.Join.AsConsumer()
		if !known || old.InstanceID == nil || *old.InstanceID != id {
			continue
		}
		topics, err := m.resolve(ctx, i.proxy.admin)
		if err != nil || slices.Equal(topics, slices.Sorted(slices.Values(joined.Topics))) {
			return err
		}
		return i.evict(ctx, id)
	}
	return nil
}

// evict removes a static member from the group, unless id is empty. The coordinator takes a static member's new client for a restart,
// and returns its old partitions whatever it subscribes to.
func (i *instance) evict(ctx context.Context, id string) error {
	if id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	left, err := i.proxy.groupAdmin().LeaveGroup(ctx, kadm.LeaveGroup(i.group).InstanceIDs(id).Reason("the subscription changed"))
	err = cmp.Or(err, left.Error())
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound) {
		return nil
	}
	return err
}

// quit makes the last automatic commit, and leaves the group. read says whether the client has read what was handed out.
// The caller holds i.work.
func (i *instance) quit(read bool) {
	if i.consumer == nil {
		return
	}
	if read {
		i.mark()
	}
	i.warn(i.consumer.Notices())
	i.consumer.AutoCommit(context.Background())
	if i.joined != nil {
		i.consumer.Leave()
		i.joined.release()
		i.show(i.consumer, nil)
	}
}
