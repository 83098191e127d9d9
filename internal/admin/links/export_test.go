package links

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// CheckLeftAlone returns what blocks a promotion if the link has left a group alone, and reports no pending offsets.
func CheckLeftAlone(ctx context.Context, client *kgo.Client) []Finding {
	l, all := Link{Settings: map[string]string{kafka.LinkGroups: "app"}, client: client}, findings{}
	e := &evidence{chosen: localTopics{{name: "t"}}, round: new(report)}
	e.round.CopiedGroups = []wire.DescribeConfigsResponseCopiedGroups{{GroupID: "app", Topics: []string{"t"}, Note: linkproto.LeftAlone}}
	e.offsets, _ = l.localOffsets(ctx, &sourceView{DescribeConfigsResponseSource: new(wire.DescribeConfigsResponseSource)})
	l.checkRound(&all, e)
	return blocking(all)
}

// ComparisonTimeout returns how long Assess would wait for the source now.
func (l *Link) ComparisonTimeout(ctx context.Context) time.Duration { return l.comparisonTimeout(ctx) }
