// Package monitoring tests the alerts and the dashboard of deploy/monitoring against a running node, and against promtool.
//
// The tests with promtool skip if it is not installed; Debian's package prometheus has it. `go generate ./internal/finding` writes the
// alerts.
package monitoring
