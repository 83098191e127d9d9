package tenancytest

import (
	"net/http"

	"github.com/millrace-io/millrace/internal/services/registry"
)

// Registry runs a schema registry behind a gate, and returns its URL.
func (c *Cluster) Registry() string {
	return c.Serve(func(address string) http.Handler {
		r, err := registry.New(registry.Config{Kafka: c.As("admin"), URL: address})
		c.Must(err)
		c.Must(r.Start(c.t.Context()))
		c.t.Cleanup(func() { r.Close() })
		gate := c.GateConfig()
		gate.Store = r.Topic()
		return c.Guard(gate, r.Handler())
	})
}
