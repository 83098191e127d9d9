package command

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// Topic looks up a topic. The error for an unknown topic suggests the most similar name, and wraps UNKNOWN_TOPIC_OR_PARTITION.
func (c *Cluster) Topic(ctx context.Context, name string) (kadm.TopicDetail, error) {
	all, err := c.Admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return kadm.TopicDetail{}, kafkaerr.Explain(err)
	}
	detail, ok := all[name]
	switch {
	case ok && detail.Err == nil:
		return detail, nil
	case ok && !errors.Is(detail.Err, kerr.UnknownTopicOrPartition): // the client's cache has that of a topic that was just deleted
		return detail, fmt.Errorf("topic %s: %w", name, kafkaerr.Explain(detail.Err))
	}
	if err := access.HiddenTopic(ctx, c.Client, name); err != nil {
		return detail, err
	}
	delete(all, name)
	return detail, &UnknownTopic{name, config.Nearest(name, maps.Keys(all)), c.From.Suggest("topic", "list")}
}

// UnknownTopic is the error of a topic that does not exist.
type UnknownTopic struct{ name, near, list string }

func (u *UnknownTopic) Error() string {
	if u.near != "" {
		return fmt.Sprintf("there is no topic %q; did you mean %s?", u.name, u.near)
	}
	return fmt.Sprintf("there is no topic %q; %s shows what there is", u.name, u.list)
}

func (u *UnknownTopic) Unwrap() error { return kerr.UnknownTopicOrPartition }
