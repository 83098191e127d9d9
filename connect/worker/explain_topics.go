package worker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/rest"
)

// topicsTimeout bounds the request for a sink's topics. It is shorter than the time for which another worker waits for an explanation.
const topicsTimeout = 2 * time.Second

// explainMissingTopics says which topics of a running sink do not exist. The tasks of such a sink are RUNNING, as in Kafka Connect, and the
// cluster gets no finding, because a sink is often created before its topics.
func (a *api) explainMissingTopics(out *rest.Explanation) {
	class, props, err := a.class(out.Connector)
	if err != nil || class.Sink == nil {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, topicsTimeout)
	defer cancel()
	client, err := a.scanClient(props, "connect-explain")
	if err != nil {
		return
	}
	defer client.Close()
	if pattern := strings.TrimSpace(props["topics.regex"]); pattern != "" {
		if matching, err := (verifyKafka{admin: kadm.NewClient(client), sinkProps: props}).Topics(ctx); err == nil && len(matching) == 0 {
			waitsForTopic(out, "No topic that the sink may describe matches topics.regex")
		}
		return
	}
	names := topicsOf(props)
	topics, _ := live.Describe(ctx, client, names...) // the tasks report a cluster that is unavailable
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition) })
	switch clause := "There is no topic " + strings.Join(missing, ", "); len(missing) {
	case 0:
	case len(names):
		waitsForTopic(out, clause)
	default:
		out.Progress = append(out.Progress, clause+", so the sink reads only its other topics.")
	}
}

func waitsForTopic(out *rest.Explanation, clause string) {
	out.Summary = "It waits for a topic, and reads nothing."
	out.Findings = append(out.Findings, clause+". Correct the sink's configuration, or create the topic, which the sink then finds by itself.")
}
