package restproxy

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// A Kafka principal is served by a Proxy of its own, whose clients have its credentials. So the brokers and the registry authorize
// each request, no route can fall back to the proxy's principal, and a consumer instance exists only for its creator.

// poolTenants prepares the proxies of principals. They share the limits, and the cache of schemas, which all users may read.
func (p *Proxy) poolTenants() error {
	var shared *schemas
	if own := p.cfg.Registry; own != nil {
		base, _ := own.OptValue(sr.HTTPClient).(*http.Client)
		client, err := sr.NewClient(append(slices.Clone(own.Opts()), sr.HTTPClient(tenancy.HTTPClient(base, tenancy.CallerOf)))...)
		if err != nil {
			return err
		}
		shared = newSchemas(client, &p.cfg)
	}
	p.tenants.Open = func(t *tenancy.Tenant) (*Proxy, error) {
		own := &Proxy{cfg: p.cfg, schemas: shared, memory: p.memory, instances: p.instances}
		own.cfg.Kafka = t.Options()
		if err := own.open(); err != nil {
			return nil, err
		}
		own.streams, own.endStreams = context.WithCancel(p.streams)
		return own, nil
	}
	p.tenants.Busy = (*Proxy).hasConsumers
	p.tenants.Discard = func(own *Proxy) { own.Close() }
	return nil
}

// entrance checks the host and the origin of a request, and hands it to the proxy of its caller.
func (p *Proxy) entrance() http.Handler {
	entry := httpserver.Config{Name: "REST proxy", Hosts: p.cfg.hosts(), HostKey: "host.name", Refuse: func(w http.ResponseWriter, r *http.Request, why httpserver.Refusal) {
		p.respond(w, r, nil, errorCode(why.Status).with("%s", why.Message))
	}}
	return entry.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := tenancy.CallerOf(r.Context())
		if caller == nil || r.URL.Path == "/" { // the probe uses no client
			p.api.ServeHTTP(w, r)
			return
		}
		own, release, err := p.tenants.Acquire(r.Context(), caller)
		if err != nil {
			p.respond(w, r, nil, err)
			return
		}
		defer release()
		own.api.ServeHTTP(w, r)
	}))
}

// bufferedBytes returns what a record takes of the proxy's memory while a producer has it. A single producer bounds its own buffer,
// but the buffers of many principals need a common bound.
func bufferedBytes(ctx context.Context, r *kgo.Record) int64 {
	if tenancy.CallerOf(ctx) == nil {
		return 0
	}
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return int64(n)
}

// audit logs denials and administrative changes. Producing and consuming are not changes in this sense.
func (p *Proxy) audit(c *call, status int) {
	administers := isV3(c.Request) && c.Method != http.MethodGet && c.Method != http.MethodHead && !strings.Contains(c.Pattern, "/records")
	if !administers && status != http.StatusForbidden {
		return
	}
	resource := c.resource
	for _, kind := range []string{"group", "topic", "broker"} {
		if name := c.PathValue(kind); name != "" && resource == "" {
			resource = kind + ":" + name
		}
	}
	httpserver.Audit(p.cfg.Log, c.Request, "REST proxy", cmp.Or(resource, "cluster"), status)
}
