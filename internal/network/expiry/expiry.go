// Package expiry finds the certificates and CAs of a process that expire soon.
package expiry

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Stores are the keystore and the truststore of one listener or client. Either may be empty.
type Stores struct {
	Owner   string              // completes "the certificate of …"
	Chain   []*x509.Certificate // its own certificate first
	Trusted []*x509.Certificate
}

// Problem is a certificate that should be replaced.
type Problem struct {
	Text string
	use  use
	end  time.Time
}

// use says how likely it is that connections depend on a certificate.
type use int

const (
	possible use = iota // one of several trusted CAs
	likely
)

// unusedAfter is how long after its expiry a CA that nobody has replaced counts as unused. Public bundles keep such CAs for years.
const unusedAfter = 30 * 24 * time.Hour

// Problems returns the problems of some stores, the most urgent first.
func Problems(all []Stores, now time.Time) (problems []Problem) {
	for _, s := range all {
		if len(s.Chain) > 0 {
			if first, soon := finding.FirstToExpire(s.Chain, now); soon {
				what := "the certificate of " + s.Owner
				if first != s.Chain[0] {
					what = fmt.Sprintf("the issuer %q in the keystore of %s", first.Subject, s.Owner)
				}
				problems = append(problems, problem(what, first, likely, now))
			}
		}
		for _, ca := range s.Trusted {
			if _, soon := finding.FirstToExpire([]*x509.Certificate{ca}, now); !soon || s.hasRenewed(ca) {
				continue
			}
			what := fmt.Sprintf("the CA %q in the truststore of %s", ca.Subject, s.Owner)
			if s.needs(ca) {
				problems = append(problems, problem(what, ca, likely, now))
			} else if now.Sub(ca.NotAfter) < unusedAfter {
				problems = append(problems, problem(what, ca, possible, now))
			}
		}
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return cmp.Or(cmp.Compare(b.use, a.use), a.end.Compare(b.end)) })
	return problems
}

func problem(what string, c *x509.Certificate, u use, now time.Time) Problem {
	state := "is valid until"
	if now.After(c.NotAfter) {
		state = "expired on"
	}
	return Problem{fmt.Sprintf("%s %s %s", what, state, c.NotAfter.Format(time.DateOnly)), u, c.NotAfter}
}

// hasRenewed reports whether the truststore has a later certificate for the same CA.
func (s Stores) hasRenewed(ca *x509.Certificate) bool {
	return slices.ContainsFunc(s.Trusted, func(c *x509.Certificate) bool {
		same := bytes.Equal(c.RawSubject, ca.RawSubject) && bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
		return same && c.NotAfter.After(ca.NotAfter)
	})
}

// needs reports whether a CA is known to be in use: no other trusted CA outlasts it, or of those that have signed the chain, none does.
func (s Stores) needs(ca *x509.Certificate) bool {
	later := slices.DeleteFunc(slices.Clone(s.Trusted), func(c *x509.Certificate) bool { return !c.NotAfter.After(ca.NotAfter) })
	return len(later) == 0 || s.signedBy(ca) && !slices.ContainsFunc(later, s.signedBy)
}

func (s Stores) signedBy(ca *x509.Certificate) bool {
	return slices.ContainsFunc(s.Chain, func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawIssuer, ca.RawSubject) && ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
	})
}

// Report adds the most urgent problem of a subject's stores to a round. It is a note, because settings can name a store that no
// connection uses. The production checklist fails on it.
func Report(r *finding.Round, subject string, all ...Stores) {
	if problems := Problems(all, time.Now()); len(problems) > 0 {
		r.Note(finding.AccessCertificateExpires, subject, problems[0].Text)
	}
}
