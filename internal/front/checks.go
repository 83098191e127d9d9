package front

import (
	"crypto/tls"

	"github.com/millrace-io/millrace/internal/finding"
)

// Checks evaluates the production checklist for the listeners of a service. authenticates says that the service itself identifies its
// callers; otherwise a listener must require a client certificate.
func Checks(listeners []*Address, authenticates bool) finding.Checks {
	checks := finding.Checks{finding.CheckTLS: nil, finding.CheckAuthentication: nil}
	for _, a := range listeners {
		if a.TLS == nil {
			checks.Fail(finding.CheckTLS, "the listener %s://%s does not use TLS", a.Scheme, a.Host)
		}
		if mutual := a.TLS != nil && a.TLS.ClientAuth == tls.RequireAnyClientCert; !authenticates && !mutual {
			checks.Fail(finding.CheckAuthentication, "the listener %s://%s accepts unauthenticated requests", a.Scheme, a.Host)
		}
	}
	return checks
}
