package checklist

import (
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// With these, a cluster loses one node without losing records or availability.
const minReplicas, minInSync = 3, 2

func checkNodeCount(e *evidence, v *evaluation) {
	if !e.listsNodes(v) || e.StatusErr != nil {
		return
	}
	var brokers, voters int64
	for _, n := range e.Status.Nodes {
		if slices.Contains(n.Roles, "broker") {
			brokers++
		}
		if n.Voter {
			voters++
		}
	}
	if brokers < minReplicas {
		v.fail("the cluster has %s", amount.Of(brokers, "broker"))
	}
	if voters == 0 {
		v.miss("the cluster does not describe its metadata quorum")
	} else if voters < minReplicas {
		v.fail("the metadata quorum has %s", amount.Of(voters, "voter"))
	}
	e.failOn(v, finding.QuorumVoterLost, finding.Warning)
	e.failOn(v, finding.QuorumNoMargin, finding.Warning)
	onHost := make(map[string][]int32)
	for _, b := range e.Metadata.Brokers {
		onHost[b.Host] = append(onHost[b.Host], b.NodeID)
	}
	for host, ids := range onHost {
		if len(ids) > 1 { // a load balancer looks the same
			v.needsReview("%s advertise the same host, %s; check that they run on different machines", nodesNamed(ids), host)
		}
	}
}

// eachTopic calls visit with the value of a setting for each topic that has it.
func (e *evidence) eachTopic(v *evaluation, key string, visit func(topic, value string)) {
	v.scope = "checked the " + amount.Of(int64(len(e.topics)), "topic") + " that this user may describe"
	if e.topicsErr != nil {
		v.miss("the settings of topics cannot be read: %v", e.topicsErr)
	}
	for name, d := range e.topics {
		switch value := d.Value(key); {
		case errors.Is(d.Err, kerr.UnknownTopicOrPartition): // it was just deleted
		case d.Err != nil:
			v.miss("the settings of the topic %s cannot be read: %v", name, d.Err)
		case value != nil:
			visit(name, *value)
		}
	}
}

// replicationFactor returns the fewest replicas that a partition of a topic has.
func replicationFactor(t kadm.TopicDetail) int64 {
	fewest := int64(math.MaxInt64)
	for _, p := range t.Partitions {
		fewest = min(fewest, int64(len(p.Replicas)))
	}
	return fewest
}

func checkTopicReplicas(e *evidence, v *evaluation) {
	for name, t := range e.Metadata.Topics {
		if factor := replicationFactor(t); factor < minReplicas {
			v.fail("the topic %s has %s", name, amount.Of(factor, "replica"))
		}
	}
	e.eachTopic(v, minInSyncKey, func(topic, value string) {
		n, _ := config.ParseInt64(value)
		switch factor := replicationFactor(e.Metadata.Topics[topic]); {
		case n < minInSync:
			v.fail("the topic %s has %s=%d", topic, minInSyncKey, n)
		case n >= factor && factor >= minReplicas:
			v.fail("the topic %s has %d replicas and %s=%d, so writes fail while one broker is down", topic, factor, minInSyncKey, n)
		}
	})
}

func checkDurability(e *evidence, v *evaluation) {
	onNodes(finding.CheckDurability)(e, v)
	e.eachTopic(v, durabilityKey, func(topic, value string) {
		if value != "disk" {
			v.fail("the topic %s has %s=%s", topic, durabilityKey, value)
		}
	})
	e.eachTopic(v, uncleanKey, func(topic, value string) {
		if config.IsTrue(value) {
			v.fail("the topic %s has %s=true", topic, uncleanKey)
		}
	})
}

// harmless are the operations that neither reveal records nor change anything.
var harmless = []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationIdempotentWrite}

func checkWildcards(e *evidence, v *evaluation) {
	if e.aclsErr != nil {
		v.miss("the ACLs cannot be read: %v", e.aclsErr)
	}
	for _, r := range e.acls {
		everyone := r.Principal == acl.AnyUser || r.Principal == "User:ANONYMOUS"
		oneName := r.Kind != kmsg.ACLResourceTypeCluster && r.Name != acl.Wildcard && r.Pattern == kmsg.ACLResourcePatternTypeLiteral
		switch {
		case !everyone || r.Permission != kmsg.ACLPermissionTypeAllow || slices.Contains(harmless, r.Operation):
		case oneName && (r.Operation == kmsg.ACLOperationRead || r.Operation == kmsg.ACLOperationWrite):
			v.needsReview("check that the ACL %q is intended", r)
		default:
			v.fail("there is the ACL %q", r)
		}
	}
	e.failOn(v, finding.AccessWildcardACL, finding.Warning)
}

func checkCertificates(e *evidence, v *evaluation) {
	onNodes(finding.CheckCertificates)(e, v)
	e.readServices(v, allServices, finding.CheckCertificates, func(_, unreadable string) { v.miss("%s", unreadable) })
	e.failOn(v, finding.AccessCertificateExpires, finding.Note)
	e.failOn(v, finding.NodeTLSUnusable, finding.Warning)
	v.missing = append(v.missing, e.unreadable...)
	for _, p := range expiry.Problems(e.ownStores, e.now) {
		v.fail("%s", p.Text)
	}
}

func checkServiceAuthentication(e *evidence, v *evaluation) {
	onServices(httpServices, finding.CheckAuthentication)(e, v)
	e.failOn(v, finding.ConnectUnsignedRequests, finding.Warning)
}

func checkHealth(e *evidence, v *evaluation) {
	for _, f := range e.Findings {
		switch {
		case !f.Muted.IsZero() && f.Severity == finding.Error:
			v.needsReview("the error %s is muted", f.Code)
		case !f.Muted.IsZero():
		case f.Severity == finding.Unknown:
			v.miss("the cluster has the finding %s", f.Code)
		case f.Severity >= finding.Warning:
			v.fail("the cluster has the %s %s", f.Severity, f.Code)
		}
	}
}

func checkBackup(e *evidence, v *evaluation) {
	has := func(state finding.ServiceState) bool {
		return slices.ContainsFunc(e.Services, func(s finding.Service) bool {
			return finding.ServiceKind(s.Name) == finding.BackupKind && s.State == state
		})
	}
	switch {
	case has(finding.Reporting):
		checkCoverage(e, v)
	case !e.ControllerReported || has(finding.Awaited):
		v.miss("no active controller has reported whether a backup runs")
	default:
		v.fail("no backup reports to the cluster")
	}
	e.failOn(v, finding.BackupKind+".", finding.Warning)
}

// checkCoverage passes if one backup has all topics that it does not exclude explicitly. Reports name only some of the missing topics, so
// they cannot show that several partial backups complement each other.
func checkCoverage(e *evidence, v *evaluation) {
	e.readServices(v, []string{finding.BackupKind}, finding.CheckExclusions, func(backup, text string) {
		v.exceptions = append(v.exceptions, backup+": "+text)
	})
	gaps := make(map[string][]string)
	backups := e.readServices(v, []string{finding.BackupKind}, finding.CheckCoverage, func(backup, text string) {
		gaps[backup] = append(gaps[backup], text)
	})
	if len(gaps) < len(backups) {
		return
	}
	for backup, texts := range gaps {
		if len(backups) == 1 {
			v.fail("%s: %s", backup, strings.Join(texts, "; "))
		} else {
			v.needsReview("check that another backup complements %s: %s", backup, strings.Join(texts, "; "))
		}
	}
}
