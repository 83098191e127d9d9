package quorum

import "github.com/millrace-io/millrace/internal/planted"

// has reports whether a rule is broken. Without the build tag "planted" none is.
func (b PlantedBugs) has(rule PlantedBugs) bool { return planted.Enabled && b&rule != 0 }
