package rest

import (
	"net/http"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// class is the kind of permission that a route needs when the worker enforces Kafka's ACLs. A connector has the ACLs of the group connect-NAME.
//
// Configuring any connector needs Write on the config topic (see Store), because a configuration can read config providers and files, and connect
// to any address, so it has the whole authority of the worker.
type class int

const (
	writingStore class = iota
	validating         // as writingStore, but it changes nothing
	readingStore
	public
	signed // the handler verifies the signature of another worker
	authenticated
	describing
	operating
	monitoring
	logging
)

// Store is the name of the worker's config.storage.topic. It is "" for a standalone worker without one, where Alter on the cluster is required
// instead.
type Store string

// Permission returns the permission that an operation on the config topic needs.
func (s Store) Permission(operation int8) tenancy.Permission {
	if s == "" {
		return tenancy.OnCluster(acl.Alter)
	}
	return tenancy.OnTopic(operation, string(s))
}

// Operating returns the permission to pause and restart a connector. It is not Read, which many users have on all groups.
func Operating(connector string) tenancy.Permission {
	return tenancy.OnGroup(acl.AlterConfigs, "connect-"+connector)
}

// anyOf returns the permissions for a class of routes. The caller needs any one of them.
func (s *server) anyOf(needs class, connector string) []tenancy.Permission {
	read, write := s.store.Permission(acl.Read), s.store.Permission(acl.Write)
	switch needs {
	case describing:
		return []tenancy.Permission{tenancy.OnGroup(acl.Describe, "connect-"+connector), Operating(connector), read, write}
	case operating:
		return []tenancy.Permission{Operating(connector), write}
	case readingStore:
		return []tenancy.Permission{read, write}
	case logging:
		return []tenancy.Permission{tenancy.OnCluster(acl.Alter)}
	}
	return []tenancy.Permission{write}
}

// authorize runs before the body is read.
func (s *server) authorize(r *request, needs class) (err error) {
	caller := tenancy.CallerOf(r.Context())
	switch needs {
	case public, signed:
		return nil
	case monitoring:
		return tenancy.RequireMonitoring(r.Request)
	case authenticated:
	default:
		if err := caller.Require(r.Context(), s.anyOf(needs, r.connector)...); err != nil {
			return err
		}
	}
	r.permissions, err = caller.Permissions(r.Context())
	return err
}

// admit applies the limits for other machines. It runs after the body is read, which a forwarding worker has signed.
func (s *server) admit(r *request, needs class) error {
	r.remote = httpserver.IsAnonymousRemote(r.Request) && !s.w.IsForwarded(r.Request, r.body)
	isProbe := needs == public || r.URL.Path == "/" // many health checks ask for the version
	isScrape := r.URL.Path == "/metrics"            // Prometheus runs in another container
	if !r.remote || isProbe || isScrape || needs == signed {
		return nil
	}
	return s.w.CheckRemote(needs == logging)
}

// validateFor validates a configuration that the caller may use. A validation opens files too.
func (s *server) validateFor(r *request, config map[string]string) (plugin.Infos, error) {
	if r.remote || httpserver.IsRelayedAnonymous(r.Request) {
		if err := s.w.CheckRemoteConfig(config); err != nil {
			return plugin.Infos{}, err
		}
	}
	return s.w.Validate(r.Context(), config)
}

func (s *server) audit(r *request, needs class, status int) {
	if status != http.StatusForbidden && (r.Method == http.MethodGet || r.Method == http.MethodHead || needs == validating) {
		return
	}
	resource := "worker"
	if r.connector != "" {
		resource = "connector:" + r.connector
	}
	httpserver.Audit(s.log, r.Request, "connect", resource, status)
}
