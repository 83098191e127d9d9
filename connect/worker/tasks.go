package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/group"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// task runs a task of a connector until it fails or has to stop.
func (r *run) task(class plugin.Connector, c connect.Config, props map[string]string) error {
	w := r.w
	common, err := plugin.Common(props)
	if err != nil {
		return permanentError{err}
	}
	spec := task.Spec{
		Connector: r.unit.Connector, Task: r.unit.Task, Config: c, Events: &r.events, Stats: &r.stats, Started: r.running,
		Health:        &task.Health{Loans: w.memory.NewLoans()},
		Log:           r.secrets.log(w.log).With("connector", r.unit.Connector, "task", r.unit.Task),
		FlushInterval: keyFlushInterval.Get(w.settings), FlushTimeout: w.stopTimeout(), MaxBytes: w.share(),
		Errors: errorsOf(common), Losses: task.NewLosses(w.ledgerOf(r.unit.Connector).record),
	}
	defer spec.Health.Loans.Close()
	defer r.watch(spec.Health)()
	defer r.storeLosses(spec.Losses)()
	defaults, err := w.defaultsFor(r.attemptCtx, r.unit.Connector, props, false)
	if err != nil {
		return err
	}
	steps, err := buildChain(&spec, w.plugins, props, defaults)
	if errors.Is(err, connect.ErrRetriable) {
		return err
	} else if err != nil {
		return permanentError{err}
	}
	defer func() {
		if err := plugin.CloseChain(steps); err != nil {
			// Verdict: harmless.
			spec.Log.Warn("closing a transform failed", "err", err)
		}
	}()
	r.stats.Steps.Store(new(spec.Steps))
	spec.Topic = func(_ context.Context, topic string) error {
		if keyTopicTracking.Get(w.settings) {
			w.statuses.AddTopic(r.unit.Connector, topic, r.unit.Task, time.Now().UnixMilli())
		}
		return nil
	}
	if class.Source != nil {
		return r.classifySizeError(r.source(class.Source, spec, common, props), props)
	}
	return r.sink(class.Sink, spec, common, props)
}

// share returns how many bytes a task may have in flight: an equal part of the memory of the worker, between 1 and 32 MiB.
func (w *Worker) share() int64 {
	w.runsMu.Lock()
	n := int64(len(w.runs))
	w.runsMu.Unlock()
	return min(max(keyMemory.Get(w.settings)/max(n, 1), 1<<20), 32<<20)
}

func (r *run) source(class *connect.Source, spec task.Spec, common connect.Config, props map[string]string) error {
	if topic := plugin.OffsetsTopic.Get(common); topic != "" && topic != keyOffsetTopic.Get(r.w.settings) { // written by another worker, or before this was refused
		r.events.Add("offsets.storage.topic does not act: the positions are where the worker keeps them", "topic", topic)
	}
	owner := live.Owner{Notify: spec.Notify, Limit: r.w.clients.limit(props)}
	s := &task.Source{Spec: spec, Class: *class, Offsets: r.w.offsets.Of(r.unit.Connector)}
	if rules, err := creationRules(props); err != nil {
		return permanentError{err}
	} else if len(rules) > 0 && keyTopicCreation.Get(r.w.settings) {
		var keyedTopics sync.Map // the producer creates a deleted topic again, without a record at hand
		owner.Create = func(ctx context.Context, topic string) error {
			keyed, _ := keyedTopics.Load(topic)
			return r.create(ctx, rules, topic, keyed == true, props)
		}
		s.Create = func(ctx context.Context, topic string, keyed bool) error {
			keyedTopics.Store(topic, keyed)
			return owner.Create(ctx, topic)
		}
		if slices.ContainsFunc(rules, func(rule topicCreation) bool { return rule.keyed }) {
			s.Compacted = func(ctx context.Context, topic string) bool { return r.isCompacted(ctx, topic, props) }
		}
	}
	if r.w.shared && keyExactlyOnce.Get(r.w.settings) == "enabled" {
		return r.exact(s, common, props)
	}
	producer, release, err := r.w.clients.producer(under(props, "producer.override."))
	if err != nil {
		return err // not permanent: a key store may be in the middle of its renewal
	}
	defer release()
	s.Producer = producer.For(owner)
	spec.Health.Producer.Store(&producer.stall)
	if err := r.w.readOffsets(r.attemptCtx); err != nil {
		return err
	}
	if r.lease != nil {
		s.Owned = r.owned
		s.Offsets = r.w.offsets.Of(r.unit.Connector).ForTask(store.Owner{Owned: r.owned, Lost: group.ErrLost, Sync: r.w.readOffsets})
	}
	return s.Run(r.sourceContext(&s.Spec, props), r.control)
}

// owned returns nil if no other worker can have got the run's task yet, and waits while that is unknown.
func (r *run) owned(ctx context.Context) error {
	err := r.lease.Await(ctx)
	if err == nil && r.abandoned.Load() {
		return errors.New("the task did not stop within task.shutdown.graceful.timeout.ms, so it may run on another worker")
	}
	return err
}

// readOffsets catches up with what other workers have stored.
func (w *Worker) readOffsets(ctx context.Context) error {
	if !w.shared {
		return nil
	}
	if err := w.topics.Sync(ctx, keyOffsetTopic.Get(w.settings)); err != nil {
		return fmt.Errorf("reading the positions: %w", err)
	}
	return nil
}

func (r *run) sink(class *connect.Sink, spec task.Spec, common connect.Config, props map[string]string) error {
	a := &api{r.w}
	if predecessor := plugin.Predecessor.Get(common); predecessor != "" {
		if err := a.checkPredecessor(r.attemptCtx, r.unit.Connector, predecessor, props); err != nil {
			return err
		}
	}
	if topic := strings.TrimSpace(plugin.DeadTopic.Get(common)); topic != "" {
		create := func(ctx context.Context, topic string) error { return r.createQueue(ctx, topic, common, props) }
		if err := create(r.attemptCtx, topic); err != nil {
			return err
		}
		producer, release, err := r.w.clients.producer(under(props, "producer.override."))
		if err != nil {
			return err
		}
		defer release()
		spec.Health.Producer.Store(&producer.stall)
		spec.Errors.DeadLetters = &task.DeadLetters{Topic: topic, Headers: plugin.DeadHeaders.Get(common), Hide: r.secrets.hide,
			Writer: producer.For(live.Owner{Notify: spec.Notify, Create: create, Limit: r.w.clients.limit(props)})}
	}
	limit, err := r.w.clients.maxPoll(under(props, "consumer.override."))
	if err != nil {
		return permanentError{err}
	}
	s := &task.Sink{Spec: spec, Class: *class, Consumer: r.w.clients.consumer(r.unit.Connector, r.unit.Task, props), MaxPoll: limit,
		Group: groupOf(r.unit.Connector, props), RebalanceTimeout: 30 * time.Second,
		FirstIDs: r.w.firstIDs(props), Starts: r.w.starts(), ByID: plugin.TopicsIdentity.Get(common) == "id"}
	s.Errors.Approved = r.approvedSkips()
	s.KeySchemas = r.w.keySchemas(r.unit.Connector)
	if jdbc.KeepingOf(class.Class, props).Upserts {
		s.Gap, s.PausedTopics = r.w.gapsOf(r.unit.Connector).record, r.w.ledgerOf(r.unit.Connector).pausedTopics
	}
	known := jdbc.Worker{Feeds: a.feeds, History: r.topicHistory(props), Subscription: subscription{a, r.unit.Connector, props},
		CommitDone: s.CommitDone}
	if class.Class == jdbc.Sink.Class || class.Class == jdbc.DebeziumSink.Class {
		known.ConvertsKeys = leaveKeysToSink(spec.Steps)
		baselines := r.w.baselinesOf(r.unit.Connector, props)
		if err := baselines.forgetOutdated(r.attemptCtx); err != nil {
			return err
		}
		known.Baselines = baselines
	}
	return s.Run(jdbc.WithWorker(r.attemptCtx, known), r.control)
}

// createQueue creates the dead-letter queue of a sink if it is not there.
func (r *run) createQueue(ctx context.Context, topic string, common connect.Config, props map[string]string) error {
	admin, err := r.w.clients.admin(under(props, "admin.override."))
	if err != nil {
		return err
	}
	defer admin.Close()
	err = ensureTopic(ctx, admin, topic, 1, plugin.DeadReplicas.Get(common), nil)
	if errors.Is(err, kerr.InvalidReplicationFactor) && props[plugin.DeadReplicas.Info().Name] == "" { // Kafka's default is 3
		err = ensureTopic(ctx, admin, topic, 1, -1, nil)
	}
	if err != nil {
		return fmt.Errorf("Could not initialize dead letter queue with topic=%s: %w", topic, err)
	}
	return nil
}

// topicCreation has the settings topic.creation.NAME.*, with which the topics of a source are created (KIP-158).
type topicCreation struct {
	include, exclude []*javaregex.Expression
	keyed            bool // the group includes a topic only if its first record has a key
	partitions       int32
	replicas         int16
	config           map[string]*string
}

func creationRules(props map[string]string) ([]topicCreation, error) {
	const prefix = "topic.creation."
	var names []string
	for name := range strings.SplitSeq(props[prefix+"groups"], ",") {
		if name = strings.TrimSpace(name); name != "" && name != "default" {
			names = append(names, name)
		}
	}
	if props[prefix+"default.partitions"] == "" && props[prefix+"default.replication.factor"] == "" && len(names) == 0 {
		return nil, nil
	}
	base := topicCreation{partitions: -1, replicas: -1}
	var rules []topicCreation
	for _, name := range append([]string{"default"}, names...) {
		rule := topicCreation{partitions: base.partitions, replicas: base.replicas, config: map[string]*string{}}
		for key, value := range under(props, prefix+name+".") {
			value := strings.TrimSpace(value)
			var err error
			switch key {
			case "partitions", "replication.factor":
				var n int64
				if n, err = strconv.ParseInt(value, 10, 32); err == nil && (n == 0 || n < -1) {
					err = fmt.Errorf("it is -1, for the broker's default, or 1 and more")
				}
				if key == "partitions" {
					rule.partitions = int32(n)
				} else {
					rule.replicas = int16(n)
				}
			case "keyed":
				if rule.keyed, err = strconv.ParseBool(value); err != nil {
					err = errors.New("it is true or false")
				} else if rule.keyed && name == "default" {
					err = errors.New("the default group includes all other topics; name a group in topic.creation.groups")
				}
			case "include", "exclude":
				for text := range strings.SplitSeq(value, ",") {
					var p *javaregex.Expression
					if p, err = expression.Parse(strings.TrimSpace(text)); err != nil {
						break
					}
					if key == "include" {
						rule.include = append(rule.include, p)
					} else {
						rule.exclude = append(rule.exclude, p)
					}
				}
			default:
				rule.config[key] = &value
			}
			if err != nil {
				return nil, fmt.Errorf("%s%s.%s is %q: %w", prefix, name, key, value, err)
			}
		}
		if name == "default" {
			rule.include, rule.exclude = nil, nil
			base = rule
			continue
		}
		rules = append(rules, rule)
	}
	return append(rules, base), nil
}

func matchesAny(all []*javaregex.Expression, topic string) (bool, error) {
	for _, e := range all {
		if matches, err := e.Match(topic); matches || err != nil {
			return matches, err
		}
	}
	return false, nil
}

// ruleFor returns the first rule that includes a topic, or the last one, which is the default.
func ruleFor(rules []topicCreation, topic string, keyed bool) (topicCreation, error) {
	for _, rule := range rules {
		if rule.keyed && !keyed {
			continue
		}
		included, inErr := matchesAny(rule.include, topic)
		excluded, exErr := matchesAny(rule.exclude, topic)
		if err := errors.Join(inErr, exErr); err != nil || included && !excluded {
			return rule, err
		}
	}
	return rules[len(rules)-1], nil
}

// isCompacted reports false if it cannot tell. A topic that then refuses a record fails the task, whose next run asks again.
func (r *run) isCompacted(ctx context.Context, topic string, props map[string]string) bool {
	admin, err := r.w.clients.admin(under(props, "admin.override."))
	if err != nil {
		return false
	}
	defer admin.Close()
	described, _ := admin.DescribeTopicConfigs(ctx, topic)
	one, _ := described.On(topic, nil)
	return slices.ContainsFunc(one.Configs, func(c kadm.Config) bool {
		return c.Key == "cleanup.policy" && strings.Contains(c.MaybeValue(), "compact")
	})
}

func (r *run) create(ctx context.Context, rules []topicCreation, topic string, keyed bool, props map[string]string) error {
	rule, err := ruleFor(rules, topic, keyed)
	if err != nil {
		return err
	}
	admin, err := r.w.clients.admin(under(props, "admin.override."))
	if err != nil {
		return err
	}
	defer admin.Close()
	return ensureTopic(ctx, admin, topic, rule.partitions, rule.replicas, rule.config)
}
