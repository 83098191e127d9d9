package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// clientKind is the purpose of a Kafka client. Its value is the prefix of the client's properties.
type clientKind string

const (
	producer clientKind = "producer"
	consumer clientKind = "consumer"
	admin    clientKind = "admin"
)

// clients creates the Kafka clients of tasks, and shares them between tasks.
type clients struct {
	w  *Worker
	mu sync.Mutex
	// producers are shared by tasks with the same properties: 1,000 tasks must not need 1,000 clients.
	producers map[string]*sharedProducer
	logged    sync.Map // the ignored properties that have already been logged
	traffic   clientTraffic
}

type sharedProducer struct {
	*live.Writer
	stall task.Stall
	users int
}

// fetchBytes is the default of fetch.max.bytes, unless a task's share of the worker's memory is less.
const fetchBytes = 16 << 20

// The defaults for the clients of tasks. A record waits for its cluster as long as it takes. Unlike in Kafka Connect, a sink does not get the
// records of aborted transactions.
var (
	producerDefaults = client.Properties{"delivery.timeout.ms": "2147483647", "buffer.memory": "67108864", "max.request.size": "1073741824"}
	consumerDefaults = client.Properties{"auto.offset.reset": "earliest", "allow.auto.create.topics": "false", "isolation.level": "read_committed"}
)

// options returns the options of a Kafka client from the worker's properties and the connector's overrides. It validates the overrides,
// because the connector may be older than the override policy. more translates properties in addition to those that each client of the kind
// has.
func (c *clients) options(k clientKind, override map[string]string, clientID string, more ...translation) ([]kgo.Opt, error) {
	if err := c.w.overrides.Check(override); err != nil {
		return nil, permanentError{err}
	}
	own := client.Properties(override).Over(under(c.w.props, string(k)+"."))
	c.check(k, own)
	props := own.Over(c.w.inherited())
	delete(props, "interceptor.classes") // the check of a new connector refuses it
	if props["client.id"] == "" {
		props["client.id"] = clientID
	}
	if k == consumer && props["fetch.max.bytes"] == "" {
		props["fetch.max.bytes"] = strconv.FormatInt(min(c.w.share(), fetchBytes), 10)
	}
	all := []kgo.Opt{kgo.WithHooks(c.traffic.of(k))}
	for _, translate := range slices.Concat([]translation{c.w.config.Client}, map[clientKind][]translation{producer: {writer}, consumer: {reader}}[k], more) {
		own, err := translate(props)
		if err != nil && !c.w.inherits() && !hasCredentials(props) {
			return nil, fmt.Errorf("%w (connectors do not get the worker's credentials: set %s.override.sasl.jaas.config, or %s=true in the worker's file)",
				err, k, keyInherit.Info().Name)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, own...)
	}
	return append(all, c.w.config.Kafka...), nil
}

type translation = func(map[string]string) ([]kgo.Opt, error)

// check logs once which properties have no effect, mistyped ones among them. None is an error here: a stored connector keeps running.
func (c *clients) check(k clientKind, own client.Properties) {
	maps.DeleteFunc(own, func(key, _ string) bool { return strings.HasPrefix(key, "listeners") }) // admin.listeners is the worker's
	without, err := own.Check(map[clientKind]client.Role{producer: client.Producing, consumer: client.Consuming, admin: client.Connecting}[k])
	if err != nil {
		// Verdict: harmless.
		c.warn(k, "a property of a client has no effect", "err", err.Error())
	}
	if own["interceptor.classes"] != "" && !slices.Contains(without, "interceptor.classes") {
		without = append(without, "interceptor.classes")
	}
	without = slices.DeleteFunc(without, func(key string) bool { return k == consumer && (key == "group.id" || key == "max.poll.records") }) // the task reads them
	if len(without) > 0 {
		// Verdict: harmless.
		c.warn(k, "properties of a client have no effect", "properties", strings.Join(without, ", "))
	}
}

// warn logs something about the clients of a kind once.
func (c *clients) warn(k clientKind, what, name, text string) {
	if _, logged := c.logged.LoadOrStore(string(k)+text, true); !logged {
		c.w.log.Warn(what, "client", string(k), name, text)
	}
}

func reader(props map[string]string) ([]kgo.Opt, error) {
	opts, err := client.Properties(props).Over(consumerDefaults).Consumer()
	return append(opts, kgo.MaxConcurrentFetches(1)), err
}

// writer returns the options of a producer. A batch is as large as its topic takes, unless max.request.size is less.
func writer(props map[string]string) ([]kgo.Opt, error) {
	p := client.Properties(props).Over(producerDefaults)
	opts, err := p.Writer()
	if err != nil {
		return nil, err
	}
	batch, err := largestBatch(props)
	return append(opts, kgo.BrokerMaxWriteBytes(largestRequest), kgo.ProducerBatchMaxBytes(batch)), err
}

// largestRequest bounds a request of a producer.
const largestRequest = 100 << 20

// largestBatch returns the size of a batch that the properties of a producer allow.
func largestBatch(props map[string]string) (int32, error) {
	producerConfig, err := client.Properties(props).Over(producerDefaults).ProducerConfig()
	return int32(min(max(producerConfig.RequestSize, 512), largestRequest)), err
}

// limit returns what asks for max.message.bytes of a topic, with the login of a connector's admin client.
func (c *clients) limit(props map[string]string) func(context.Context, string) int32 {
	return func(ctx context.Context, topic string) int32 {
		opts, err := c.options(admin, under(props, "admin.override."), "connect-admin")
		if err != nil {
			return 0
		}
		cluster, err := transport.NewClient(opts...)
		if err != nil {
			return 0
		}
		defer cluster.Close()
		return live.Limit(ctx, cluster, topic)
	}
}

// producer returns a producer for these properties, and a function that gives it back.
func (c *clients) producer(override map[string]string) (*sharedProducer, func(), error) {
	var id strings.Builder
	for _, key := range slices.Sorted(maps.Keys(override)) {
		fmt.Fprintf(&id, "%q=%q ", key, override[key])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.producers[id.String()]
	if p == nil {
		opts, err := c.options(producer, override, "connect-producer")
		if err != nil {
			return nil, nil, err
		}
		p = &sharedProducer{}
		p.Writer, err = live.NewWriter(live.WriterConfig{Options: append(opts, kgo.WithHooks(&p.stall)), Create: true, Wait: true})
		if err != nil {
			return nil, nil, err
		}
		if c.producers == nil {
			c.producers = map[string]*sharedProducer{}
		}
		c.producers[id.String()] = p
	}
	p.users++
	return p, sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if p.users--; p.users == 0 {
			delete(c.producers, id.String())
			go p.Close()
		}
	}), nil
}

// consumer returns what makes the client of a sink's task.
func (c *clients) consumer(connector string, n int, props map[string]string) func(more ...kgo.Opt) (*kgo.Client, error) {
	return func(more ...kgo.Opt) (*kgo.Client, error) {
		opts, err := c.options(consumer, under(props, "consumer.override."), fmt.Sprintf("connector-consumer-%s-%d", connector, n),
			func(all map[string]string) ([]kgo.Opt, error) { return member(all, groupOf(connector, props)) })
		if err != nil {
			return nil, err
		}
		if regex := strings.TrimSpace(props["topics.regex"]); regex != "" {
			return c.byPattern(connector, regex, append(opts, more...))
		}
		opts = append(opts, kgo.ConsumeTopics(topicsOf(props)...))
		return transport.NewClient(append(opts, more...)...)
	}
}

// patternInterval is the default of metadata.max.age.ms with topics.regex. With Kafka's 5 minutes, a new table would be missing from
// a sink for that long.
const patternInterval = 10 * time.Second

// byPattern returns a consumer of the topics that match topics.regex.
func (c *clients) byPattern(connector, regex string, opts []kgo.Opt) (*kgo.Client, error) {
	pattern, err := expression.Parse(regex)
	if err != nil {
		return nil, permanentError{err}
	}
	made, err := transport.NewClient(slices.Concat([]kgo.Opt{kgo.MetadataMaxAge(patternInterval)}, opts, client.ByPattern(pattern))...)
	if err == nil { // Follow ends when the client is closed
		client.Follow(made, pattern, func(err error) {
			// Verdict: harmless.
			c.w.log.Warn("cannot list the topics that match topics.regex",
				"connector", connector, "err", err)
		})
	}
	return made, err
}

// member returns the options of a member of a sink's group.
func member(props client.Properties, group string) ([]kgo.Opt, error) {
	if commit := props["enable.auto.commit"]; commit != "" && !strings.EqualFold(commit, "false") {
		return nil, permanentError{fmt.Errorf("enable.auto.commit is %q, but a sink commits what it has stored: leave it out", commit)}
	}
	defaults := client.Properties{}
	if !strings.EqualFold(props["group.protocol"], "consumer") {
		defaults["partition.assignment.strategy"] = "CooperativeStickyAssignor"
	}
	own := props.Over(defaults)
	own["enable.auto.commit"] = "false"
	reset, err := own.Over(consumerDefaults).Reset()
	if err != nil {
		return nil, err
	}
	opts, err := own.Member(group)
	return append(opts, task.Reset(reset)...), err
}

// maxPoll returns how many records a sink gets at most in one Put.
func (c *clients) maxPoll(override map[string]string) (int, error) {
	return client.Properties(override).Over(under(c.w.props, "consumer.")).MaxPollRecords()
}

// groupOf returns the consumer group of a sink.
func groupOf(connector string, props map[string]string) string {
	if group := props["consumer.override.group.id"]; group != "" {
		return group
	}
	return "connect-" + connector
}

func topicsOf(props map[string]string) (topics []string) {
	for topic := range strings.SplitSeq(props["topics"], ",") {
		if topic = strings.TrimSpace(topic); topic != "" && !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// admin returns a client for requests about topics and groups.
func (c *clients) admin(override map[string]string) (*kadm.Client, error) {
	opts, err := c.options(admin, override, "connect-admin")
	if err != nil {
		return nil, err
	}
	made, err := transport.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	return kadm.NewClient(made), nil
}

// describer returns a client for requests about topics, with the credentials of a producer.
func (c *clients) describer(override map[string]string) (*kgo.Client, error) {
	opts, err := c.options(producer, override, "connect-producer")
	if err != nil {
		return nil, err
	}
	return transport.NewClient(opts...)
}

// ensureTopic creates a topic if it is not there.
func ensureTopic(ctx context.Context, admin *kadm.Client, topic string, partitions int32, replicas int16, config map[string]*string) error {
	_, err := admin.CreateTopic(ctx, partitions, replicas, config, topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) { // a login that may only write gets this for an existing topic, too
		if topics, listErr := admin.ListTopics(ctx, topic); listErr == nil && topics.Has(topic) && topics[topic].Err == nil {
			return nil
		}
	}
	return err
}
