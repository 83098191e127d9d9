//go:build unix

package up

import (
	"context"
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/console/ui"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/server"
)

// insideFetch is how many bytes a query in the console of `up` fetches at a time. A round trip costs next to nothing there, and producers
// would wait while the process copies a large response.
const insideFetch = 256 << 10

// consoleService returns the function that starts the console of `up`. It is a client of the other services as well.
func consoleService(all *servicePorts, d *servicePort) func(context.Context) (hostedService, error) {
	return func(context.Context) (hostedService, error) {
		cfg := console.Config{Kafka: all.clientOf("console"), Login: all.security != nil, Hosts: []string{d.host}, UI: ui.Files, Log: all.log}
		if schemas := all.byFlag["registry"]; schemas != nil {
			cfg.Registry = all.security.service(schemas)
		}
		if connectors := all.byFlag["connect"]; connectors != nil {
			worker := all.security.service(connectors)
			worker.Name = "connect"
			cfg.Connect = append(cfg.Connect, *worker)
		}
		if all.java != nil {
			cfg.Connect = append(cfg.Connect, console.Service{Name: javaName, URL: all.java.URL()})
		}
		if all.backup != nil {
			cfg.Backup = all.backup.location
		}
		if all.observers != nil {
			cfg.Nodes = &console.Service{URL: strings.Join(all.observers, ",")}
			if all.security != nil {
				cfg.Nodes.User, cfg.Nodes.Password = nodeUser, all.security.own
			}
		}
		return console.New(cfg)
	}
}

// service is how the console reaches another service. Each request has its caller's credentials.
func (s *nodeSecurity) service(d *servicePort) *console.Service {
	o := &console.Service{URL: d.URL()}
	if s != nil {
		o.Client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.trusted}, IdleConnTimeout: time.Minute}}
	}
	return o
}

// registryService returns the function that starts the registry of `up`.
func registryService(all *servicePorts, d *servicePort) func(context.Context) (hostedService, error) {
	return func(context.Context) (hostedService, error) {
		r, err := registry.New(registry.Config{Kafka: all.clientOf("registry"), URL: d.URL(), Version: server.Version(), Log: all.log})
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second) // not the first client's, who may go away
		defer cancel()
		if err := r.Start(ctx); err != nil {
			return nil, err
		}
		return all.reporting(r, d.gate), nil
	}
}

// restProxyService returns the function that starts the REST proxy of `up`.
func restProxyService(all *servicePorts, _ *servicePort) func(context.Context) (hostedService, error) {
	return func(context.Context) (hostedService, error) {
		cfg := restproxy.Config{Kafka: all.clientOf("rest-proxy"), Log: all.log}
		if schemas := all.byFlag["registry"]; schemas != nil {
			options := []sr.ClientOpt{sr.URLs(schemas.URL())}
			if reached := all.security.service(schemas); reached.Client != nil {
				options = append(options, sr.HTTPClient(reached.Client))
			}
			var err error
			if cfg.Registry, err = sr.NewClient(options...); err != nil {
				return nil, err
			}
		}
		return restproxy.New(cfg)
	}
}

// openGate returns what applies the cluster's users and ACLs to a service; nil without security.
func (all *servicePorts) openGate(service string) *tenancy.Gate {
	if all.security == nil {
		return nil
	}
	c := tenancy.Config{Own: all.clientOf(service), Listener: append(all.transport(), optionsOf(service)...),
		PlainUsers: all.security.superUsers(), SuperUsers: map[string]bool{}, Store: stores[service].topic, Standalone: true, Log: all.log}
	for _, user := range c.PlainUsers {
		c.SuperUsers["User:"+user] = true
	}
	return tenancy.New(c)
}

// clientOf returns the options of a service's own Kafka client. Services are named by their flags.
func (all *servicePorts) clientOf(service string) []kgo.Opt {
	if service == "registry" && all.security != nil {
		return slices.Concat(all.transport(), optionsOf(service), []kgo.Opt{kgo.SASL(all.security.login(registryUser))})
	}
	return append(all.clientOptions(), optionsOf(service)...)
}

// optionsOf returns the options that a service's clients have whatever their principal.
func optionsOf(service string) []kgo.Opt {
	options := []kgo.Opt{kgo.ClientID("millrace-" + service)}
	if service == "console" {
		options = append(options, kgo.FetchMaxBytes(insideFetch))
	}
	return options
}
