package httpserver

import (
	"crypto/tls"
	"slices"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Checks evaluates the production checklist for the listeners of a service. authenticates says that the service itself identifies its
// callers, except on the paths of skip. Otherwise a listener must require a client certificate.
func Checks(listeners []*Address, authenticates bool, skip []string) finding.Checks {
	checks := finding.Checks{finding.CheckTLS: nil, finding.CheckAuthentication: nil}
	for _, a := range listeners {
		if a.TLS == nil {
			checks.Fail(finding.CheckTLS, "the listener %s://%s does not use TLS", a.Scheme, a.Host)
		}
		switch {
		case a.TLS != nil && a.TLS.ClientAuth == tls.RequireAnyClientCert:
		case !authenticates:
			checks.Fail(finding.CheckAuthentication, "the listener %s://%s accepts unauthenticated requests", a.Scheme, a.Host)
		case slices.Contains(skip, "/*"):
			checks.Fail(finding.CheckAuthentication, "the listener %s://%s skips authentication for all paths", a.Scheme, a.Host)
		}
	}
	return checks
}
