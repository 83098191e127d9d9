// Package monitoring tests the alerts and the dashboard of deploy/monitoring against a running node, against promtool, and against
// their copies in docs/operate and deploy/kubernetes/monitoring.
//
// The tests with promtool skip if it is not installed; Debian's package prometheus has it. After a change of alerts.yml,
// `go test ./monitoring -run TestRule -update` writes the PrometheusRule.
package monitoring
