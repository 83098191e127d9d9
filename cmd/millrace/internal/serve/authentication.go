//go:build unix

package serve

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// authentication has the settings with which a service authenticates its callers.
type authentication struct {
	login    *httpserver.Login // nil without authentication; with the method KAFKA, openGate sets it
	kafka    *tenancy.Config   // nil unless authentication.method is KAFKA
	settings dial.Properties   // the whole file, which names the service's keystores and truststores
}

// readAuthentication reads the authentication.* settings from p, and returns those that have no effect with the chosen method. own has the
// properties of the service's Kafka client. healthPath is the path of the service's health check, which needs no authentication with the
// method KAFKA. variables are the environment variables that may name a JAAS file.
func (a *authentication) readAuthentication(p, own dial.Properties, healthPath string, variables ...string) (inert []string, err error) {
	a.settings = p
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(p)), func(key string) bool { return p[key] == "" })
	if !tenancy.Enabled(p) {
		a.login, err = httpserver.ReadLogin(p, variables...)
		return slices.DeleteFunc(keys, func(key string) bool { return !tenancy.IsKey(key) }), err
	}
	if err := refuseWithKafka(p, "Kafka's users have no roles", "authentication.roles", "read.only.roles"); err != nil {
		return nil, err
	}
	c, err := tenancy.ReadConfig(p, own, healthPath)
	a.kafka = &c
	return slices.DeleteFunc(keys, func(key string) bool { return key != httpserver.AuthenticationFile && key != "authentication.realm" }), err
}

// required reports whether the service identifies its callers.
func (a *authentication) required() bool { return a.login != nil || a.kafka != nil }

// skipped returns the paths of authentication.skip.paths.
func (a *authentication) skipped() []string {
	if a.login == nil {
		return nil
	}
	return a.login.Skip
}

// refuseWithKafka returns an error if one of the keys is set together with authentication.method=KAFKA.
func refuseWithKafka(p dial.Properties, reason string, keys ...string) error {
	for _, key := range keys {
		if tenancy.Enabled(p) && strings.TrimSpace(p[key]) != "" {
			return fmt.Errorf("%s cannot be combined with authentication.method=KAFKA: %s", key, reason)
		}
	}
	return nil
}

// refuseCertificates refuses mTLS authentication in a service that connects to Kafka as its caller, because that needs the caller's password or
// token.
func refuseCertificates(p dial.Properties) error {
	return refuseWithKafka(p, "this service connects as its caller, which needs a password or a token", tenancy.CertificatesKey)
}

// openGate enables authentication.method=KAFKA. It starts the tenancy.Gate that authenticates callers, and waits until the gate has read
// the ACLs. With other methods it returns nil.
//
// store is the topic in which the service keeps its state, such as the registry's schemas topic, or "" if it has none. Only a principal
// that may write to that topic may forward a request on behalf of another caller.
func (a *authentication) openGate(ctx context.Context, listeners []*httpserver.Address, store string, log command.Logger) (*tenancy.Gate, error) {
	if a.kafka == nil {
		return nil, nil
	}
	if err := tenancy.CheckListeners(listeners); err != nil {
		return nil, err
	}
	a.kafka.Store, a.kafka.Log = store, log
	gate := tenancy.New(*a.kafka)
	a.login = gate.Login()
	if err := gate.Start(ctx); err != nil && ctx.Err() == nil { // after a signal, the service shuts down in its usual way
		gate.Close()
		return nil, fmt.Errorf("authentication.method=KAFKA: %w", err)
	}
	return gate, nil
}
