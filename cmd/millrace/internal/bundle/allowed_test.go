package bundle

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

func TestOnlyListedTextsPass(t *testing.T) {
	const location = "s3://id:PLANTED@bucket/x"
	report := &health.Report{
		Findings: []finding.Finding{
			{Code: finding.ConnectorFailed, Severity: finding.Error, Text: "cannot convert PLANTED", Remedy: "PLANTED"},
			{Code: finding.NodeErrorLogged, Severity: finding.Warning, Text: "PLANTED"},
			{Code: finding.GroupStuck, Severity: finding.Warning, Text: "The client PLANTED at 10.0.0.1 has committed nothing"},
			{Code: finding.GroupBehind, Severity: finding.Warning, Text: "The client PLANTED at 10.0.0.1 has committed nothing"},
			{Code: finding.CoordinatorStalled, Severity: finding.Error,
				Text: `record at offset 7: the transactional id "PLANTED": unknown transaction state 9`},
			{Code: "of.a_later_release", Severity: finding.Warning, Text: "PLANTED"},
			{Code: finding.ServiceSilent, Severity: finding.Error, Subject: finding.Subject("service", "backup/"+location), Text: "SHOWN " + location},
		},
		Services: []finding.Service{{Name: "backup/" + location}},
	}
	// The broker may be of another make, and call nothing sensitive.
	entries := configs.Entries{
		{Name: "sasl.jaas.config", Value: new("PLANTED"), ConfigType: kmsg.ConfigTypePassword},
		{Name: "a.later.text", Value: new("PLANTED"), ConfigType: kmsg.ConfigTypeString},
		{Name: "a.later.number", Value: new("PLANTED"), ConfigType: kmsg.ConfigTypeLong},
		{Name: "listeners", Value: new("SSL://ada:PLANTED@host:9092"), ConfigType: kmsg.ConfigTypeList},
		{Name: "PLANTED", Value: new("1")},
		{Name: "advertised.listeners", Value: new("SSL://SHOWN:9092"), ConfigType: kmsg.ConfigTypeList},
		{Name: "controller.quorum.voters", Value: new("1@SHOWN:9093"), ConfigType: kmsg.ConfigTypeList},
	}
	var text strings.Builder
	for _, file := range []any{findingsOf(report), settingsOf(entries)} {
		if err := json.NewEncoder(&text).Encode(file); err != nil {
			t.Fatal(err)
		}
	}
	page := strings.NewReader("a{topic=\"SHOWN\"} 1\na{key=\"PLANTED\"} 2\nb{url=\"PLANTED\"} 3\n")
	if dropped, err := metrics.Filter(&text, page, func(label string) bool { return allowedLabels[label] }); dropped != 2 || err != nil {
		t.Errorf("%d samples were dropped: %v", dropped, err)
	}
	if strings.Contains(text.String(), "PLANTED") || strings.Count(text.String(), "SHOWN") != 4 {
		t.Errorf("passed:\n%s", &text)
	}
}
