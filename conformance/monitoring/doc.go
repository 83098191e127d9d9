// Package monitoring tests the alerts and the dashboard of deploy/monitoring against a running node, and against promtool. It also tests
// the series of Strimzi's dashboards, and that the HTTP services are ready when they answer.
//
// The tests with promtool skip if it is not installed; Debian's package prometheus has it. `go generate ./internal/rules/finding` writes the
// alerts.
package monitoring
