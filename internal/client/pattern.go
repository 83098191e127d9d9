package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// ByPattern returns the options of a consumer of the topics whose whole names match a pattern of Java. The caller then calls
// Follow. The consumer must have allow.auto.create.topics=false, or it creates a topic again that was deleted.
func ByPattern(pattern *javaregex.Expression) []kgo.Opt {
	if text, ok := pattern.RE2(); ok {
		return []kgo.Opt{kgo.ConsumeRegex(), kgo.ConsumeTopics(text)}
	}
	return nil
}

// Follow keeps the topics of a consumer up to date for a pattern that RE2, and so kgo, cannot express, and does nothing for other patterns. As
// kgo does, it lists the topics every metadata.max.age.ms and leaves out internal ones. A name on which the match runs out of
// time is reported to warn, is not read, and is tried again with the next list. stop returns when Follow has ended.
func Follow(cl *kgo.Client, pattern *javaregex.Expression, warn func(error)) (stop func()) {
	if _, ok := pattern.RE2(); ok {
		return func() {}
	}
	ctx, cancel := context.WithCancel(cl.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f := newFollower(pattern, warn)
		every := cl.OptValue(kgo.MetadataMaxAge).(time.Duration)
		for {
			wait := min(every, time.Second)
			// An error here is the cluster's, and the consumer reports those itself.
			if added, gone, err := f.list(ctx, cl); err == nil {
				cl.PurgeTopicsFromConsuming(gone...)
				cl.AddConsumeTopics(added...)
				wait = every
			}
			if retry.Sleep(ctx, wait) != nil {
				return
			}
		}
	}()
	return func() { cancel(); <-done }
}

// Matching returns a function that lists the topics of a pattern by the rules of Follow, for a consumer without a group. A topic
// that is missing from one response stays in the list, so that the consumer keeps its positions.
func Matching(pattern *javaregex.Expression, warn func(error)) func(context.Context, *kgo.Client) ([]string, error) {
	f := newFollower(pattern, warn)
	return func(ctx context.Context, cl *kgo.Client) ([]string, error) {
		_, _, err := f.list(ctx, cl)
		return slices.Sorted(maps.Keys(f.seen)), err
	}
}

// follower decides which topics a consumer starts and stops reading.
type follower struct {
	pattern *javaregex.Expression
	warn    func(error)
	// seen has the topics that are read, each with the time since which it is missing from the lists; zero if it is not.
	seen map[string]time.Time
}

func newFollower(pattern *javaregex.Expression, warn func(error)) *follower {
	return &follower{pattern: pattern, warn: warn, seen: map[string]time.Time{}}
}

// list asks the cluster for its topics.
func (f *follower) list(ctx context.Context, cl *kgo.Client) (added, gone []string, err error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
	if err != nil {
		return nil, nil, err
	}
	added, gone = f.step(response.Topics, time.Now(), cl.OptValue(kgo.ConsiderMissingTopicDeletedAfter).(time.Duration))
	return added, gone, nil
}

// step takes one list. grace is how long a topic is missing before it counts as deleted: a broker with old metadata may not know it yet.
func (f *follower) step(topics []kmsg.MetadataResponseTopic, now time.Time, grace time.Duration) (added, gone []string) {
	missing := maps.Clone(f.seen)
	for _, t := range topics {
		if t.Topic == nil || t.IsInternal {
			continue
		}
		name := *t.Topic
		if _, read := f.seen[name]; !read {
			matches, err := f.pattern.Match(name)
			if err != nil {
				f.warn(fmt.Errorf("the topic %s is not read: %w", name, err))
			}
			if !matches {
				continue
			}
			added = append(added, name)
		}
		f.seen[name] = time.Time{}
		delete(missing, name)
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if since := missing[name]; since.IsZero() {
			f.seen[name] = now
		} else if now.Sub(since) >= grace {
			gone = append(gone, name)
			delete(f.seen, name)
		}
	}
	return added, gone
}
