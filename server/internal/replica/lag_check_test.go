package replica

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// hungPeers never answer. The channel gets the timeout of the first request, which asks for no wait.
type hungPeers chan time.Duration

func (p hungPeers) Fetch(ctx context.Context, _ int32, _, _ int, _ *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	deadline, _ := ctx.Deadline()
	select {
	case p <- time.Until(deadline):
	default:
	}
	<-ctx.Done()
	return nil, nil, ctx.Err()
}

func TestTimeoutsOfReplicationMoveTogether(t *testing.T) {
	for setting, seconds := range map[string]struct{ silence, response time.Duration }{
		"defaults":                         {3, 5},
		"broker.session.timeout.ms=500":    {3, 5},
		"broker.session.timeout.ms=18000":  {27, 27},
		"broker.session.timeout.ms=120000": {30, 30},
		"replica.lag.time.max.ms=2000":     {2, 5},
		"replica.lag.time.max.ms=120000":   {12, 12},
		"replica.fetch.wait.max.ms=4000":   {8, 8},
		"replica.socket.timeout.ms=30000":  {3, 30},
		"replica.socket.timeout.ms=4000":   {3, 4},
	} {
		t.Run(setting, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				key, value, _ := strings.Cut(setting, "=")
				settings := map[string]string{key: value, "log.reserve.bytes": "0"}
				c, err := ParseBrokerConfig(func(key string) string { return settings[key] })
				check(t, "the settings", err, nil)
				peers := make(hungPeers, 1)
				n := newNode(t, vfs.NewMem(), func(o *Options) { o.Broker, o.Peers = c, peers }).load()
				defer n.close()
				proposed := n.noteProposals()
				n.apply(&wire.TopicRecord{Name: "t", TopicID: idT}, partitionRecord(idT, 0, 0, 1, 2), partitionRecord(idT, 1, 0, 2, 1))
				check(t, "the timeout of a fetch", <-peers, seconds.response*time.Second)
				time.Sleep(seconds.silence*time.Second - lagCheckInterval)
				check(t, "shortly before the limit of silence", proposed(), "map[]")
				time.Sleep(3 * lagCheckInterval)
				check(t, "shortly after it", proposed(), "map[0:1]")
			})
		})
	}
}
