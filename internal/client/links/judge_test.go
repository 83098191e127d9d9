package links

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
)

func TestEqualEndsAreEnoughOnlyIfTheLogsWereCompared(t *testing.T) {
	for name, c := range map[string]struct {
		here   Partition
		blocks bool
	}{
		"it runs":                     {Partition{State: Copying, End: new(int64(5)), SourceEnd: new(int64(5))}, false},
		"the source has not answered": {Partition{State: Copying, End: new(int64(5))}, true},
		"it is being cut":             {Partition{State: Waiting, End: new(int64(5)), SourceEnd: new(int64(5))}, true},
		"both logs are empty":         {Partition{State: Copying, End: new(int64(0))}, false},
	} {
		theirs := []wire.DescribeConfigsResponseSourcePartitions{{EndOffset: *c.here.End, StableOffset: *c.here.End}}
		source := &sourceView{topics: map[string]*sourceTopic{"t": {SourcePartitions: theirs}}}
		var all findings
		judgeEnds(&all, localTopic{name: "t"}, Topic{Partitions: []Partition{c.here}}, source, source)
		if blocks := len(all) == 1 && all[0].Blocks; blocks != c.blocks {
			t.Errorf("%s: found %+v", name, all)
		}
	}
}

func TestAGroupThatIsLeftAloneBlocksIfGroupsCannotBeListed(t *testing.T) {
	away := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the broker is away") }
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:0"), kgo.Dialer(away), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	l, all := Link{Settings: map[string]string{kafka.LinkGroups: "app"}, client: client}, findings{}
	e := &evidence{chosen: localTopics{{name: "t"}}, round: new(report)}
	e.round.CopiedGroups = []wire.DescribeConfigsResponseCopiedGroups{{GroupID: "app", Topics: []string{"t"}, Note: leftAlone}}
	e.offsets = l.localOffsets(t.Context(), &sourceView{DescribeConfigsResponseSource: new(wire.DescribeConfigsResponseSource)})
	if l.judgeRound(&all, e); len(blocking(all)) != 1 {
		t.Errorf("got %v", all)
	}
}
