package restproxy

import (
	"cmp"
	"context"
	"errors"
	"math"
	"regexp"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/work"
)

// patterns are those of all subscriptions. They last, so they share no memory with the requests of a broker.
var patterns = work.NewPatterns()

// membership is an instance's place in its group. Its client gets partitions and fetches none: kgo passes over the seeks of a member
// at times, and forgets its positions in each rebalance.
type membership struct {
	topics  []string
	pattern string
	matcher *regexp.Regexp // of the pattern; nil without one
	release func()         // returns the memory of the pattern
	reader  *live.Reader
	stop    context.CancelFunc
	running sync.WaitGroup
	failure error // for the next request without records; guarded by instance.mu

	onCommit commitCallback
}

// commitCallback is the argument of kgo.AutoCommitCallback.
type commitCallback = func(*kgo.Client, *kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse, error)

// foreign reports whether a partition is outside the subscription.
func (m *membership) foreign(s spot) bool {
	if m.matcher != nil {
		return !m.matcher.MatchString(s.Topic)
	}
	return !slices.Contains(m.topics, s.Topic)
}

// resolve returns the topics of the subscription, in order.
func (m *membership) resolve(ctx context.Context, admin *kadm.Client) ([]string, error) {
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
	case i.removed:
		return noInstance()
	case i.reader != nil && i.joined == nil:
		return errMixed
	case i.joined != nil && i.joined.pattern == pattern && slices.Equal(i.joined.topics, topics):
		return nil
	}
	m, options := &membership{topics: topics, pattern: pattern, release: func() {}}, []kgo.Opt{kgo.ConsumeTopics(topics...)}
	if pattern != "" {
		pattern = "^(?:" + pattern + ")$" // Java matches whole names
		if m.matcher, m.release, err = patterns.Compile(pattern); errors.Is(err, work.ErrBusy) {
			return errBusy.with("topic_pattern: %v", err)
		} else if err != nil {
			return errUnprocessable.with("topic_pattern: %v", err)
		}
		options = []kgo.Opt{kgo.ConsumeTopics(pattern), kgo.ConsumeRegex()}
	}
	i.mark()
	i.quit()
	if err = i.openReader(); err == nil {
		err = i.join(m, options)
	}
	if err != nil {
		m.release()
		i.leave(false)
	}
	return err
}

// join starts a membership. The caller holds i.work.
func (i *instance) join(m *membership, options []kgo.Opt) (err error) {
	if err := i.evictChanged(m); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	lost := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		as := i.committer()
		i.mu.Lock()
		defer i.mu.Unlock()
		i.lose(spotsOf(partitions), as)
	}
	options = append(options, kgo.ConsumerGroup(i.group),
		kgo.AutoCommitMarks(), kgo.AutoCommitInterval(math.MaxInt64), // the instance commits
		kgo.OnPartitionsAssigned(func(_ context.Context, c *kgo.Client, partitions map[string][]int32) {
			gained := spotsOf(partitions)
			if slices.ContainsFunc(gained, m.foreign) { // an earlier instance with this static id had another subscription
				gained = slices.DeleteFunc(gained, m.foreign)
				i.fail(m, i.evict(ctx, staticID(c)))
			}
			i.mu.Lock()
			i.gain(gained)
			i.mu.Unlock()
			limited, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			i.meet(limited, c.GetConsumeTopics()) // its first partition of a topic may be one that is added later
			i.place(limited)                      // the next request for records tries again
		}),
		kgo.OnPartitionsRevoked(func(ctx context.Context, c *kgo.Client, partitions map[string][]int32) {
			i.commitDue(ctx)
			lost(ctx, c, partitions)
		}),
		kgo.OnPartitionsLost(lost))
	i.mu.Lock() // the callbacks wait for i.joined
	defer i.mu.Unlock()
	if m.reader, err = i.newReader(true, options...); err != nil {
		stop()
		return err
	}
	i.joined, m.stop = m, stop
	m.onCommit, _ = m.reader.Client().OptValue(kgo.AutoCommitCallback).(commitCallback)
	m.running.Go(func() { i.attend(ctx, m) })
	return nil
}

// staticID returns group.instance.id, or "".
func staticID(c *kgo.Client) string {
	id, _ := c.OptValue(kgo.InstanceID).(string)
	return id
}

// evictChanged evicts the member of a classic group that has the instance's static id and other topics than m. It asks the coordinator,
// because that member may be of an earlier instance or process. The caller holds i.work.
func (i *instance) evictChanged(m *membership) error {
	id := staticID(i.reader.Client())
	if id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	var described kadm.DescribedGroups
	err := faults.Settled(ctx, func() (err error) {
		described, err = i.proxy.admin.DescribeGroups(ctx, i.group)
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
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	left, err := i.proxy.admin.LeaveGroup(ctx, kadm.LeaveGroup(i.group).InstanceIDs(id).Reason("the subscription changed"))
	err = cmp.Or(err, left.Error())
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound) {
		return nil
	}
	return err
}

// attend collects the errors of the group and makes the automatic commits, until ctx ends.
func (i *instance) attend(ctx context.Context, m *membership) {
	for ; ctx.Err() == nil; i.commitDue(ctx) {
		interval, cancel := context.WithTimeout(ctx, i.commitInterval())
		for interval.Err() == nil {
			polled := m.reader.Poll(interval, 0)
			for _, n := range polled.Notices {
				if n.Kind == live.Failing {
					i.warn(n)
				}
			}
			i.fail(m, fetchError(polled.Errors))
		}
		cancel()
	}
}

// fail keeps an error of the membership for the next request. It ignores nil.
func (i *instance) fail(m *membership, err error) {
	if err != nil {
		i.mu.Lock()
		defer i.mu.Unlock()
		m.failure = err
		i.interrupt()
	}
}

// groupError returns the last error of the membership, once.
func (i *instance) groupError() (err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.joined != nil {
		err, i.joined.failure = i.joined.failure, nil
	}
	return err
}

// quit commits what is due, and leaves the group. The caller holds i.work.
func (i *instance) quit() {
	i.commitDue(context.Background())
	m := i.joined
	if m == nil {
		return
	}
	m.stop()
	m.running.Wait()
	m.reader.Close() // which revokes the partitions
	m.release()
	i.mu.Lock()
	defer i.mu.Unlock()
	i.joined = nil
	for _, p := range i.positions {
		p.stored, p.revoked = -1, groups.Committer{} // as in Java, another subscription begins at the group's offsets
	}
}

func spotsOf(partitions map[string][]int32) (all []spot) {
	for topic, numbers := range partitions {
		for _, n := range numbers {
			all = append(all, spot{topic, n})
		}
	}
	return all
}
