package checklist

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// ready returns the evidence of a cluster that passes.
func ready() *evidence {
	passing := func() finding.Checks {
		return finding.Checks{
			finding.CheckTLS: nil, finding.CheckAuthentication: nil, finding.CheckAuthorizer: nil, finding.CheckReplication: nil,
			finding.CheckSnapshots: nil, finding.CheckFileAccess: nil, finding.CheckPasswords: nil, finding.CheckCredentials: nil,
			finding.CheckCertificates: nil, finding.CheckDurability: nil, finding.CheckCoverage: nil, finding.CheckExclusions: nil,
		}
	}
	r := &health.Report{Status: new(health.Status), ControllerReported: true, Nodes: map[int32]finding.NodeReport{}}
	r.Services = []finding.Service{{Name: "connect/a", State: finding.Reporting}, {Name: "backup/b", State: finding.Reporting}}
	for id := range int32(3) {
		r.Status.Nodes = append(r.Status.Nodes, health.Node{ID: id, Roles: []string{"broker"}, Voter: true})
		r.Metadata.Brokers = append(r.Metadata.Brokers, kadm.BrokerDetail{NodeID: id, Host: fmt.Sprint("host", id), Rack: new(fmt.Sprint("zone", id))})
		r.Nodes[id] = finding.NodeReport{Checks: passing()}
	}
	r.Nodes[0] = finding.NodeReport{Active: true, Checks: passing(), Services: r.Services, ServiceChecks: []finding.ServiceChecks{
		{Service: "connect/a", Checks: passing()}, {Service: "connect/a", Checks: passing()}, {Service: "backup/b", Checks: passing()},
	}}
	return &evidence{Report: r}
}

// deviations lists the automatic items that have not passed: ID if it has failed, ID? without evidence, and ID~ if a person decides.
func deviations(e *evidence) (all []string) {
	for _, r := range e.results() {
		switch {
		case r.Outcome == OutcomeFailed:
			all = append(all, r.ID)
		case r.Outcome == OutcomeNotChecked:
			all = append(all, r.ID+"?")
		case r.Outcome == OutcomeManual && len(r.Details) > 0:
			all = append(all, r.ID+"~")
		}
	}
	return all
}

func TestEachCheckNoticesItsMistake(t *testing.T) {
	type change = func(*evidence)
	node := func(c finding.Check) change { return func(e *evidence) { e.Nodes[2].Checks.Fail(c, "wrong") } }
	worker := func(c finding.Check) change {
		return func(e *evidence) { e.Nodes[0].ServiceChecks[1].Checks.Fail(c, "wrong") }
	}
	topic := func(key, value string) change {
		return func(e *evidence) {
			e.topics = map[string]configs.Described{"t": {Entries: configs.Entries{{Name: key, Value: &value}}}}
		}
	}
	allow := func(principal string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) change {
		on := access.Resource{Kind: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
		return func(e *evidence) {
			e.acls = []access.Rule{{Resource: on, Principal: principal, Operation: op, Permission: kmsg.ACLPermissionTypeAllow}}
		}
	}
	found := func(code finding.Code, muted time.Time) change {
		return func(e *evidence) {
			e.Findings = []finding.Finding{{Code: code, Severity: code.Kind().Severity, Muted: muted}}
		}
	}
	placed := func(minISR string, replicas ...int32) change {
		return func(e *evidence) {
			topic(minInSyncKey, minISR)(e)
			e.Metadata.Brokers = append(e.Metadata.Brokers, kadm.BrokerDetail{NodeID: 3, Rack: new("zone0")})
			e.Metadata.Topics = kadm.TopicDetails{"t": {Partitions: kadm.PartitionDetails{0: {Replicas: replicas}}}}
		}
	}
	inRacks := func(names ...string) change {
		return func(e *evidence) {
			for i := range names {
				e.Metadata.Brokers[i].Rack = &names[i]
			}
		}
	}
	backups := func(gaps ...[]string) change {
		return func(e *evidence) {
			controller := e.Nodes[0]
			controller.ServiceChecks = controller.ServiceChecks[:2]
			for i, gap := range gaps {
				controller.ServiceChecks = append(controller.ServiceChecks, finding.ServiceChecks{
					Service: fmt.Sprintf("backup/%c", 'b'+i), Checks: finding.Checks{
						finding.CheckCertificates: nil, finding.CheckCoverage: gap, finding.CheckExclusions: {"logs"}}})
			}
			e.Nodes[0] = controller
		}
	}
	var noticed []string
	for i, c := range []struct {
		want string
		change
	}{
		{"", func(*evidence) {}},
		{"nodes", func(e *evidence) { e.Status.Nodes[0].Voter = false }},
		{"nodes", func(e *evidence) { e.Status.Nodes[0].Roles = nil }},
		{"racks", func(e *evidence) { e.Metadata.Brokers[0].Rack = nil }},
		{"racks~", func(e *evidence) { e.Metadata.Brokers = kadm.BrokerDetails{{}} }},
		{"replication-defaults", node(finding.CheckReplication)},
		{"snapshots~", node(finding.CheckSnapshots)},
		{"tls", node(finding.CheckTLS)},
		{"authentication", node(finding.CheckAuthentication)},
		{"authorizer", node(finding.CheckAuthorizer)},
		{"service-tls", worker(finding.CheckTLS)},
		{"service-authentication", worker(finding.CheckAuthentication)},
		{"connect-files", worker(finding.CheckFileAccess)},
		{"connect-passwords", worker(finding.CheckPasswords)},
		{"connect-credentials~", worker(finding.CheckCredentials)},
		{"certificates?", worker(finding.CheckCertificates)},
		{"topic-replicas", topic(minInSyncKey, "1")},
		{"topic-replicas", func(e *evidence) {
			e.Metadata.Topics = kadm.TopicDetails{"t": {Partitions: kadm.PartitionDetails{1: {Replicas: []int32{1, 2}}}}}
		}},
		{"durability", topic(durabilityKey, "cache")},
		{"durability", topic(uncleanKey, "true")},
		{"wildcard-acls", allow("User:*", kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "*")},
		{"wildcard-acls", allow("User:ANONYMOUS", kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, access.ClusterName)},
		{"", allow("User:*", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*")},
		{"wildcard-acls~", allow("User:*", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "news")},
		{"", allow("User:backup", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*")},
		{"certificates", found(finding.AccessCertificateExpires, time.Now())},
		{"health", found(finding.DiskFull, time.Time{})},
		{"health backup", found(finding.BackupStalled, time.Time{})},
		{"backup", func(e *evidence) { e.Services = nil }},

		// These clusters obey the letter of an item, but not its purpose.
		{"nodes~", func(e *evidence) { e.Metadata.Brokers[1].Host = "host0" }},
		{"nodes", found(finding.QuorumNoMargin, time.Now())},
		{"", placed("2", 0, 1, 2)},
		{"topic-replicas", placed("3", 0, 1, 2)},
		{"durability", node(finding.CheckDurability)},
		{"racks", placed("2", 0, 1, 3)},
		{"racks", inRacks("a", "a", "b")},
		{"racks~", inRacks("a", "a", "a")},
		{"wildcard-acls", allow("User:*", kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "payments")},
		{"wildcard-acls", func(e *evidence) {
			allow("User:*", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "pay.")(e)
			e.acls[0].Pattern = kmsg.ACLResourcePatternTypePrefixed
		}},
		{"health~", found(finding.DiskFull, time.Now())},
		{"backup", backups([]string{"t"})},
		{"backup~", backups([]string{"t"}, []string{"u"})},
		{"", backups([]string{"t"}, nil)},

		{"", func(e *evidence) { e.Services[0] = finding.Service{Name: "backup/moved", State: finding.Stopped} }},
		{"wildcard-acls?", func(e *evidence) { e.aclsErr = kerr.ClusterAuthorizationFailed }},
		{"topic-replicas? durability? racks?", func(e *evidence) { e.topics = map[string]configs.Described{"t": {Err: kerr.TopicAuthorizationFailed}} }},
		{"replication-defaults? durability? snapshots? tls? authentication? authorizer? certificates?", func(e *evidence) { delete(e.Nodes, 1) }},
		{"certificates? service-tls? service-authentication?", func(e *evidence) { e.Services[0].Name = "registry/silent" }},
		{"certificates? service-tls? service-authentication? connect-files? connect-passwords? connect-credentials?",
			func(e *evidence) { e.Nodes[0].ServiceChecks[1].Checks = nil }},
	} {
		e := ready()
		c.change(e)
		if got := strings.Join(deviations(e), " "); got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
		noticed = append(noticed, strings.TrimSuffix(c.want, "~"))
	}
	for _, s := range sections {
		for _, it := range s.items {
			if it.check != nil && !slices.Contains(noticed, it.id) {
				t.Errorf("no case violates %s", it.id)
			}
		}
	}
}
