package nodetest_test

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestAForcedPromotionCountsTheGroupsOfALostSource(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.StopNode(1)
	done, err := standby.open().Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	if err != nil || done.Groups != 1 || done.GroupsUnknown || !mentions(done.Findings, "are missing here") {
		t.Errorf("got %+v, %v", done, err)
	}
}

// A request that times out, as one about a silent source does, closes its connection. That can fail the next request too.
func TestAForcedPromotionCountsTheGroupsAfterABrokenConnection(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.StopNode(1)
	var broken atomic.Bool
	client := standby.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := standby.Dialer()(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &breaksAtFirstStatusRequest{Conn: conn, broken: &broken}, nil
	}))
	link, err := links.Open(t.Context(), client, "far")
	standby.succeeds(nil, err)
	done, err := link.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	if err != nil || done.Groups != 1 || !broken.Load() {
		t.Errorf("got %+v, %v; a connection broke: %t", done, err, broken.Load())
	}
}

// The report of a link is only in its coordinator's memory, whereas the offsets are stored.
func TestAForcedPromotionSaysThatItCannotCountTheGroupsAfterARestart(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.StopNode(1)
	standby.Restart()
	standby.hasCommitted("app", "orders", 0, "1m")
	done, err := standby.open().Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	if err != nil || !done.GroupsUnknown || !mentions(done.Findings, "groups are not counted") {
		t.Errorf("got %+v, %v", done, err)
	}
}

// breaksAtFirstStatusRequest closes the connection instead of sending the first request for the state of a link that does not involve the source.
type breaksAtFirstStatusRequest struct {
	net.Conn
	broken *atomic.Bool // shared by the connections of a client
}

func (c *breaksAtFirstStatusRequest) Write(frame []byte) (int, error) {
	const version = 4
	status := wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{{
		ResourceType:      int8(kafka.ResourceLink),
		ResourceName:      "far",
		ConfigurationKeys: []string{kafka.LinkPaused},
		Link:              &wire.DescribeConfigsRequestLink{},
	}}}
	describes := kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.DescribeConfigs
	if describes && strings.HasSuffix(string(frame), string(status.AppendTo(nil, version))) && !c.broken.Swap(true) {
		return len(frame), c.Close()
	}
	return c.Conn.Write(frame)
}
