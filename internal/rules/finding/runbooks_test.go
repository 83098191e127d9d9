package finding

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	// runbookURL is where an alert's link leads. The person on call may have no checkout.
	runbookURL = "https://github.com/millrace-io/millrace/blob/main/docs/runbooks/"

	// nodeDownRunbook is also that of the alerts for nodes that cannot report anything.
	nodeDownRunbook = "broker-down.md"
)

// runbooks has the codes that each page of docs/runbooks deals with.
var runbooks = map[string][]Code{
	nodeDownRunbook:          {"node.down", "partition.under_replicated", "partition.below_min_isr", "quorum.no_margin"},
	"node-does-not-start.md": {"node.start_stalled", "node.metadata_stalled"},
	"partition-offline.md":   {"partition.no_leader", "partition.unclean_election"},
	"quorum-lost.md":         {"quorum.no_leader", "quorum.voter_lost"},
	"disk-full.md":           {"disk.full", "disk.nearly_full"},
	"disk-failure.md": {
		"disk.failed", "disk.stalled", "disk.damage_found", "replica.damaged", "replica.differs", "partition.stalled", "coordinator.stalled",
	},
	"slow-cluster.md":        {"node.connection_limit", "node.slow", "node.flapping", "disk.slow", "disk.saturated"},
	"consumer-lag.md":        {"group.behind", "group.falling_behind", "group.stuck", "group.rebalancing", "group.losing_records"},
	"hanging-transaction.md": {"partition.transaction_hangs"},
	"connector-failed.md": {
		"connector.failed", "connector.stalled", "connector.view_stale", "capture.slot_grows", "capture.slot_at_risk", "capture.log_at_risk",
	},
	"service-down.md": {"service.silent", "service.start_stalled", "registry.stalled"},
	"copy-stalled.md": {
		"backup.stalled", "backup.unrestorable", "link.stalled", "link.stopped", "mirror.stalled", "mirror.topics_hidden",
		"tier.hole", "tier.not_configured", "tier.upload_stalled",
	},
}

// runbookOf returns the page for a code, or "".
func runbookOf(code Code) string {
	if code == "" {
		return nodeDownRunbook
	}
	for page, codes := range runbooks {
		if slices.Contains(codes, code) {
			return page
		}
	}
	return ""
}

func TestEveryCriticalAlertHasARunbook(t *testing.T) {
	for _, a := range allAlerts() {
		if a.severity == "critical" && runbookOf(a.code) == "" {
			t.Errorf("%s is critical: add %s to a runbook", a.name, a.code)
		}
	}
	for page, codes := range runbooks {
		if _, err := os.Stat("../../../docs/runbooks/" + page); err != nil {
			t.Error(err)
		}
		for _, code := range codes {
			if !code.Known() {
				t.Errorf("%s has the unknown code %s", page, code)
			}
		}
	}
}

// A misspelled name in the route for Alertmanager would page nobody.
func TestTheAlertsThatPageExist(t *testing.T) {
	text, err := os.ReadFile("../../../docs/runbooks/README.md")
	if err != nil {
		t.Fatal(err)
	}
	route := regexp.MustCompile(`"Millrace\((.*)\)"`).FindStringSubmatch(string(text))
	if route == nil {
		t.Fatal("the page has no route")
	}
	for name := range strings.SplitSeq(route[1], "|") {
		name = "Millrace" + name
		if !slices.ContainsFunc(allAlerts(), func(a alert) bool { return a.name == name && a.severity == "critical" }) {
			t.Errorf("%s is no critical alert", name)
		}
		if !strings.Contains(string(text), "`"+name+"`") {
			t.Errorf("the page does not say why %s pages", name)
		}
	}
}
