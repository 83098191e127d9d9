package checklist

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/network/expiry"
)

// The settings of topics that the checklist reads.
const (
	minInSyncKey  = "min.insync.replicas"
	durabilityKey = "durability"
	uncleanKey    = "unclean.leader.election.enable"
)

// gatherTimeout bounds the requests beyond those of the health report.
const gatherTimeout = 20 * time.Second

// evidence is what the checks read. They send no requests.
type evidence struct {
	*health.Report
	now time.Time

	topics    map[string]configs.Described
	topicsErr error
	acls      []access.Rule
	aclsErr   error

	ownStores  []expiry.Stores
	unreadable []string // of the client's own stores
}

func gather(ctx context.Context, client *kgo.Client, report *health.Report, settings map[string]string) *evidence {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	e, broker := &evidence{Report: report, now: time.Now()}, health.AnyBroker{Client: client}
	e.acls, e.aclsErr = access.Rules(ctx, broker, nil)
	query := configs.Query{Kind: configs.Topic, Keys: []string{minInSyncKey, durabilityKey, uncleanKey}}
	e.topics, e.topicsErr = query.Describe(ctx, broker, report.Metadata.Topics.Names()...)
	e.ownStores, e.unreadable = expiry.Read("this client", settings)
	return e
}
