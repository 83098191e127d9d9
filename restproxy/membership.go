package restproxy

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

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
	release func() // returns the memory of the pattern
	reader  *live.Reader
	stop    context.CancelFunc
	running sync.WaitGroup
	failure error // for the next request without records; guarded by instance.mu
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
		if _, m.release, err = patterns.Compile(pattern); errors.Is(err, work.ErrBusy) {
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
			i.mu.Lock()
			i.gain(spotsOf(partitions))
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
	m.running.Go(func() { i.attend(ctx, m) })
	return nil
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
			if err := fetchError(polled.Errors); err != nil {
				i.mu.Lock()
				m.failure = err
				i.interrupt()
				i.mu.Unlock()
			}
		}
		cancel()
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
