package finding

import (
	"fmt"
	"slices"
)

// Check names a rule of the production checklist that a node or a service evaluates itself, because clients cannot read its settings.
// A violation is not a finding: a development cluster has many, so they raise no alert, and only the checklist shows them.
type Check string

// The checks of a node. A service with an HTTP listener evaluates the first two as well.
const (
	CheckTLS            Check = "tls"
	CheckAuthentication Check = "authentication"
	CheckAuthorizer     Check = "authorizer"
	CheckReplication    Check = "replication"
	CheckDurability     Check = "durability"
	CheckSnapshots      Check = "snapshots"
)

// The checks of a Connect worker.
const (
	CheckFileAccess  Check = "file-access"
	CheckPasswords   Check = "passwords"
	CheckCredentials Check = "credentials"
)

// The checks of a backup.
const (
	// CheckCoverage names the topics that a backup lacks, although no exclusion matches them.
	CheckCoverage Check = "coverage"
	// CheckExclusions names the topics that --exclude matches. That is a declared intent, so the checklist only shows them.
	CheckExclusions Check = "exclusions"
)

// CheckCertificates says that a process monitors all its keystores and truststores for AccessCertificateExpires. Its violations are the stores
// that cannot be read.
const CheckCertificates Check = "certificates"

// Checks has the violations of each check that a process has evaluated, as sentences. A check that is absent was not evaluated, as by
// release 0.6.0.
type Checks map[Check][]string

// Fail adds a violation.
func (c Checks) Fail(check Check, format string, args ...any) {
	c[check] = append(c[check], fmt.Sprintf(format, args...))
}

// ServiceChecks are the checks of one process of a service.
type ServiceChecks struct {
	Service string `json:"service"`
	Checks  Checks `json:"checks"`
}

// The bounds of the checks in a service's report.
const (
	maxChecks         = 32
	maxViolations     = 6
	maxViolationBytes = 300
)

// Abridge returns at most limit sentences. If there are more, the last one counts the rest.
func Abridge(sentences []string, limit int) []string {
	if len(sentences) <= limit {
		return sentences
	}
	return append(slices.Clone(sentences[:limit-1]), fmt.Sprintf("and %d more", len(sentences)-limit+1))
}

// bounded returns a copy that fits into a report, and is safe to print.
func (c Checks) bounded() Checks {
	if len(c) == 0 {
		return nil
	}
	short := make(Checks, len(c))
	for check, violations := range c {
		short[check] = nil
		for _, text := range Abridge(violations, maxViolations) {
			short[check] = append(short[check], oneLine(text, maxViolationBytes))
		}
	}
	return short
}
