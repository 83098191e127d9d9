package api

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// creations are the topics that clients asked for in Metadata requests and that the controller is creating. Clients repeat
// such requests while the controller cannot be reached; so only one request at a time asks the controller for a topic, and
// at most creationLimit of them are under way. A topic that is over the limit is asked for when a client comes back.
type creations struct {
	mu       sync.Mutex
	topics   map[string]chan struct{} // closed when the controller has answered
	requests int
}

const creationLimit = 64

// begin returns in mine the topics that no request has asked the controller for yet. If there are any, the caller asks for them and then calls
// end with them. The channels are closed when the topics exist or were refused, whichever request asked for them.
func (c *creations) begin(topics []string) (mine []string, ended []chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	done := make(chan struct{})
	for _, name := range topics {
		if other, ok := c.topics[name]; ok {
			ended = append(ended, other)
		} else if c.requests < creationLimit {
			mine = append(mine, name)
		}
	}
	if len(mine) == 0 {
		return nil, ended
	}
	if c.topics == nil {
		c.topics = make(map[string]chan struct{})
	}
	for _, name := range mine {
		c.topics[name] = done
	}
	c.requests++
	return mine, append(ended, done)
}

func (c *creations) end(mine []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.topics[mine[0]])
	for _, name := range mine {
		delete(c.topics, name)
	}
	c.requests--
}

// autoCreateWait is how long a request waits for an automatically created topic. Creation takes a few milliseconds, unless there is no
// controller.
const autoCreateWait = time.Second

// autoCreate asks the controller to create topics, and waits a limited time for them. The call's metadata image is then one that has them.
func (c *call) autoCreate(topics []string) {
	mine, ended := c.t.creating.begin(topics)
	if len(mine) > 0 {
		request := make([]wire.CreateTopicsRequestTopics, len(mine))
		partitions, replicas := c.t.ownDefault("num.partitions"), c.t.ownDefault(controller.DefaultFactorKey)
		for i, name := range mine {
			request[i] = wire.CreateTopicsRequestTopics{Name: name, NumPartitions: partitions, ReplicationFactor: int16(replicas)}
		}
		c.requestTopicCreation(request, func(string, string) {})
	}
	limit := time.NewTimer(autoCreateWait)
	defer limit.Stop()
	for _, done := range ended {
		select {
		case <-done:
		case <-limit.C:
			return
		case <-c.Done():
			return
		}
	}
	c.image = c.t.o.Image()
}

// ownDefault returns the number that this broker's file sets for a key, or -1, which leaves it to the controller's file.
func (t *Table) ownDefault(key string) int32 {
	if n, err := config.ParseInt32(t.o.Static[key]); err == nil {
		return n
	}
	return -1
}

// requestTopicCreation asks the controller for topics that creations.begin has returned, and does not wait for it. It calls refused for each topic that
// the controller did not create.
func (c *call) requestTopicCreation(topics []wire.CreateTopicsRequestTopics, refused func(topic, why string)) {
	request := wire.NewCreateTopicsRequest()
	request.TimeoutMs, request.Topics = 30_000, topics
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	caller, t := c.caller(), c.t
	go func() {
		defer t.creating.end(names)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		t.awaitBrokers(ctx, request, t.voters())
		response, err := t.o.Forwarder.Forward(ctx, caller, request, 7)
		if err != nil {
			t.noise.Log(t.o.Log, slog.LevelWarn, "topics could not be created automatically for a client; check that the active "+
				"controller is reachable", "err", err)
			for _, name := range names {
				refused(name, err.Error())
			}
			return
		}
		for _, one := range response.(*wire.CreateTopicsResponse).Topics {
			switch one.ErrorCode {
			case kafka.None:
				t.o.Log.Info("created a topic automatically for a client (auto.create.topics.enable)",
					"topic", one.Name, "client", caller.Host, "client id", caller.LoggedClientID())
			case kafka.TopicAlreadyExists:
			default:
				t.noise.Log(t.o.Log, slog.LevelWarn, "a topic could not be created automatically for a client; check the topic name, "+
					"num.partitions and default.replication.factor", "topic", one.Name, "err", one.ErrorCode)
				why := one.ErrorCode.String()
				if one.ErrorMessage != nil && *one.ErrorMessage != "" {
					why = *one.ErrorMessage
				}
				refused(one.Name, why)
			}
		}
	}()
}
