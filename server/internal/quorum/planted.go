package quorum

import "github.com/millrace-io/millrace/internal/system/planted"

// has reports whether one of the deliberate bugs for testing the simulator is enabled. It is always false without the
// build tag "planted".
func (b PlantedBugs) has(rule PlantedBugs) bool { return planted.Enabled && b&rule != 0 }
