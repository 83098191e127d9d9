package api

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// Without default.replication.factor, the replication factor of a new topic depends on the number of brokers (controller.DefaultFactor).

// brokersPoll is how often a request that waits for brokers to register checks the metadata.
const brokersPoll = 50 * time.Millisecond

// awaitBrokers delays the creation of topics with the default replication factor while the other voters of a new cluster have yet to
// register as brokers, because the topics would keep too few replicas. A voter may never become a broker. So only a cluster without
// topics counts as new, the wait ends brokersWait after this listener began to serve, and it leaves half of the request's timeout.
func (t *Table) awaitBrokers(ctx context.Context, request *wire.CreateTopicsRequest, voters []int32) {
	usesDefault := func(t wire.CreateTopicsRequestTopics) bool {
		return t.ReplicationFactor == -1 && len(t.Assignments) == 0
	}
	if t.ownDefault(controller.DefaultFactorKey) != -1 || t.o.Image().NumTopics() > 0 || !slices.ContainsFunc(request.Topics, usesDefault) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(brokersWait-time.Since(t.opened), time.Duration(request.TimeoutMs)*time.Millisecond/2))
	defer cancel()
	poll := time.NewTicker(brokersPoll)
	defer poll.Stop()
	for ctx.Err() == nil {
		if _, more := internalReplicas(t.o.Image(), controller.MaxDefaultFactor, voters, t.o.NodeID); !more {
			return
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
		}
	}
}

// withEffectiveFactor replaces the declared default of default.replication.factor with the factor that a new topic would get. Clients,
// among them Debezium and a restore, read the setting and expect that a topic can have that many replicas.
func (c *call) withEffectiveFactor(entries []config.Entry) []config.Entry {
	for i := range entries {
		if e := &entries[i]; e.Key.Name == controller.DefaultFactorKey && e.Source == config.SourceDefault {
			e.Value = new(strconv.Itoa(int(controller.DefaultFactor(c.image, nil))))
			e.Synonyms = []config.SynonymEntry{{Name: e.Key.Name, Value: e.Value, Source: e.Source}}
		}
	}
	return entries
}
