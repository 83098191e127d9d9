package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
)

var (
	invalidRecords = desc("millrace_user_invalid_records_total", "Records that violate a topic's contract or schema validation. The action is "+
		"`rejected` or `reported`. A topic's users after the first 16 count as `(other)`.", "topic", "user", "action")
	uncheckedRecords = desc("millrace_contract_unchecked_records_total", "Records that a contract in the mode `report` has stored without "+
		"validating them, because their schema was not loaded yet or their batch was too large.", "topic")
)

func collectSchemas(out chan<- prometheus.Metric, schemas *schemacheck.Validator) {
	for _, s := range schemas.Statuses() {
		if s.Mode == contract.Report {
			out <- prometheus.MustNewConstMetric(uncheckedRecords, prometheus.CounterValue, float64(s.Unchecked), s.Topic)
		}
		for _, u := range s.Users {
			out <- prometheus.MustNewConstMetric(invalidRecords, prometheus.CounterValue, float64(u.Rejected), s.Topic, u.User, "rejected")
			out <- prometheus.MustNewConstMetric(invalidRecords, prometheus.CounterValue, float64(u.Reported), s.Topic, u.User, "reported")
		}
	}
}
