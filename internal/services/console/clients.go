package console

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/admin/usage"
)

func (c *Console) clientRoutes() []route {
	return []route{jsonRoute("GET /api/clients", viewCluster, c.listClients)}
}

// clientsView is the answer of GET /api/clients.
type clientsView struct {
	Supported bool           `json:"supported"` // false for Apache Kafka and earlier releases
	Clients   []usage.Client `json:"clients"`
	Since     time.Time      `json:"since,omitzero"`
	Now       time.Time      `json:"now"` // ages are taken from this, since the clock of a browser may be wrong
	Gaps      []string       `json:"gaps"`
}

// listClients leaves out the topics that the user may not see.
func (c *Console) listClients(r *call) (any, error) {
	view := clientsView{Clients: []usage.Client{}, Now: time.Now(), Gaps: []string{}}
	census, err := c.clients.get(r.ctx, c.refreshes, func(ctx context.Context) (*usage.Census, error) { return usage.Clients(ctx, c.client) })
	if errors.Is(err, usage.ErrUnsupported) {
		return view, nil
	}
	if err != nil {
		return nil, err
	}
	view.Supported = true
	view.Since = census.Since
	view.Gaps = append(view.Gaps, census.Gaps...)
	for _, one := range census.Clients {
		one.Topics = visible(r, viewTopic, one.Topics, func(t usage.ClientTopic) string { return t.Topic })
		view.Clients = append(view.Clients, one)
	}
	return view, nil
}
