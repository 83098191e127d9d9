package mirror

import (
	"context"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// Almost every job of the mirror needs a flow's settings and clients of its source and target. This file bundles them as a session, which
// the connectors, the copiers and the commands open when they start and close when they finish.

// session is a flow with clients of both its clusters.
type session struct {
	Flow
	log            *slog.Logger
	source, target *clusterClients
	serviceTopics  *serviceTopicCache // what was read from the topics of Connect clusters and schema registries
	excluder       excluder           // removes the topics that the flow's mode must not copy
	onTheWay       bool               // a promotion uses the flow, and the target is only on the way to the promoted region
	joins          []string           // the groups that a promotion takes for one application, whatever their descent
}

// excluder removes the topics that a flow's mode must not copy from the metadata of its source. A session calls it last, and never
// concurrently.
type excluder interface {
	exclude(ctx context.Context, s *session, source *clusterMetadata) error
}

// opener returns a session for a flow, which the caller closes.
type opener func(Flow) (*session, error)

// with calls do with a session that ends when it returns.
func (open opener) with(f Flow, do func(*session) error) error {
	s, err := open(f)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// newSession opens the clients of both clusters. options returns the client options for a side ("source" or "target"), a cluster alias and
// a role ("consumer", "producer" or "admin").
func newSession(f Flow, log *slog.Logger, topicCache *cache, modeExcluder excluder,
	options func(side, alias, role string) ([]kgo.Opt, error)) (*session, error) {
	open := func(side, alias string) (*clusterClients, error) {
		return newClusterClients(alias, func(role string) ([]kgo.Opt, error) {
			opts, err := options(side, alias, role)
			return slices.Concat(opts, topicCache.timeouts(f, log)), err
		})
	}
	source, err := open("source", f.Source)
	if err != nil {
		return nil, err
	}
	target, err := open("target", f.Target)
	if err != nil {
		source.Close()
		return nil, err
	}
	source.cache, target.cache = topicCache, topicCache
	return &session{Flow: f, log: log.With("flow", f.String()), source: source, target: target, serviceTopics: newServiceTopicCache(),
		excluder: modeExcluder}, nil
}

func (s *session) Close() {
	s.source.Close()
	s.target.Close()
}

// syncs returns the cluster that has the flow's offset syncs, and their topic.
func (s *session) syncs() (*clusterClients, string) {
	if keySyncsLocation.Get(s.config) == "target" {
		return s.target, s.policy.offsetSyncs(s.Source)
	}
	return s.source, s.policy.offsetSyncs(s.Target)
}

func (s *session) readIndex(ctx context.Context) (offsetmap.Index, error) {
	return s.target.index(ctx, s.indexTopic())
}
