package bundle

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// This file has the lists of the texts that a bundle may hold. What is not listed is left out, so a new setting, label or code is safe
// until someone has looked at it.

func setOf[T comparable](members ...T) map[T]bool {
	set := make(map[T]bool, len(members))
	for _, m := range members {
		set[m] = true
	}
	return set
}

// allowedLabels are the labels of metrics.
var allowedLabels = setOf(strings.Fields(`ack_type address code consumergroup current_state delivery group id kafka link listener log_directory muted
	partition protocol request result server severity state status topic version`)...)

// allowedTexts are the settings whose value is shown although it is no number and no boolean. None can hold a URL or credentials.
var allowedTexts = setOf(strings.Fields(`
	advertised.listeners audit.topic authorizer.class.name balance.broker balance.mode broker.rack cleanup.policy compression.type
	contract.mode controller.listener.names controller.quorum.bootstrap.servers controller.quorum.voters cordoned.log.dirs durability
	follower.replication.throttled.replicas group.consumer.assignors group.consumer.migration.policy group.coordinator.rebalance.protocols
	group.share.assignors group.streams.assignors http.listeners inter.broker.listener.name leader.replication.throttled.replicas link
	listener.security.protocol.map listeners log.cleanup.policy log.dir log.dirs log.durability log.message.timestamp.type
	message.timestamp.type metadata.log.dir process.roles proxy.protocol.listeners remote.log.storage.manager.class.name
	replica.selector.class rsm.config.segment.format rsm.config.storage.backend.class rsm.config.storage.s3.region
	rsm.config.storage.s3.storage.class sasl.enabled.mechanisms sasl.mechanism.controller.protocol sasl.mechanism.inter.broker.protocol
	security.inter.broker.protocol ssl.cipher.suites ssl.client.auth ssl.enabled.protocols ssl.endpoint.identification.algorithm
	ssl.keystore.type ssl.truststore.type`)...)

// allowedSentences are the codes of the findings whose message is made of names, numbers and the errors of a node's own disks and sockets. The
// others may quote a connector, another system or a line of the log, and those may quote a record. Those about a group that is stuck or behind
// quote a client id, and a coordinator that cannot load its log may quote the key of a record.
var allowedSentences = setOf(
	finding.NodeDown, finding.NodeUnreachable, finding.NodeAddressShared, finding.NodeStartStalled, finding.NodeMetadataStalled,
	finding.NodeMemoryUsedUp, finding.ClusterMixedReleases, finding.ServiceSilent,
	finding.QuorumNoLeader, finding.QuorumVoterLost, finding.QuorumNoMargin, finding.BalanceBlocked, finding.BalanceOff,
	finding.PartitionNoLeader, finding.PartitionBelowMinISR, finding.PartitionUnderReplicated, finding.PartitionUncleanElection,
	finding.PartitionStalled, finding.PartitionCompactionStalled, finding.PartitionCompactionLate, finding.PartitionTransactionHangs,
	finding.ReplicaStalled, finding.ReplicaDamaged, finding.ReplicaRecordsCut, finding.TierHole, finding.TierNotConfigured,
	finding.DiskFailed, finding.DiskFull, finding.DiskNearlyFull, finding.DiskStalled, finding.DiskSlow, finding.DiskSaturated, finding.DiskDamageFound,
	finding.DiskWorkStalled, finding.GroupLosingRecords, finding.GroupLocksExpire,
	finding.AccessNoLogin, finding.AccessCertificateExpires,
	finding.SettingsReplicationFactor, finding.SettingsOffsetsReplicas, finding.SettingsMinISR, finding.TopicSingleReplica,
)

// settings is the content of settings.json.
type settings struct {
	Settings []setting `json:"settings"`
	// Unknown counts the keys that the node does not declare. Their names are left out too: a line that has slipped out of a password
	// or a key in a properties file becomes such a name.
	Unknown int `json:"unknown"`
}

type setting struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

func settingsOf(entries configs.Entries) settings {
	s := settings{Settings: []setting{}}
	for _, e := range entries.Sorted() {
		if e.ConfigType == kmsg.ConfigTypeUnknown && !allowedTexts[e.Name] {
			s.Unknown++
			continue
		}
		s.Settings = append(s.Settings, setting{e.Name, allowedValue(e), e.Source.String()})
	}
	return s
}

func allowedValue(e configs.Entry) *string {
	unset := e.Value == nil && (!e.IsSensitive || e.Source == kmsg.ConfigSourceDefaultConfig)
	switch {
	case unset:
		return nil
	case e.IsSensitive || redact.IsSecret(e.Name):
	case *e.Value == "" || allowedTexts[e.Name] && !strings.Contains(*e.Value, "://") || isPlain(e):
		return e.Value
	case allowedTexts[e.Name] && !strings.ContainsAny(*e.Value, "@?=;"): // listeners
		return e.Value
	}
	return new(redact.Hidden)
}

// isPlain reports whether a setting is declared as a number or a boolean, and is one.
func isPlain(e configs.Entry) bool {
	switch value := strings.TrimSpace(*e.Value); e.ConfigType {
	case kmsg.ConfigTypeBoolean:
		return strings.EqualFold(value, "true") || strings.EqualFold(value, "false")
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeShort, kmsg.ConfigTypeLong, kmsg.ConfigTypeDouble:
		_, err := strconv.ParseFloat(value, 64)
		return err == nil
	}
	return false
}

// findings is the content of findings.json.
type findings struct {
	Findings []found   `json:"findings"`
	Services []service `json:"services"`
}

type found struct {
	Code     finding.Code     `json:"code"`
	Severity finding.Severity `json:"severity"`
	Subject  string           `json:"subject"`
	Count    int              `json:"count"`
	Text     string           `json:"text"`
	Since    time.Time        `json:"since,omitzero"`
	Muted    time.Time        `json:"mutedUntil,omitzero"`
}

type service struct {
	Name      string               `json:"name"`
	State     finding.ServiceState `json:"state"`
	LastHeard time.Time            `json:"lastHeard,omitzero"`
	Processes int                  `json:"processes"`
}

func findingsOf(r *health.Report) findings {
	all := findings{Findings: []found{}, Services: []service{}}
	for _, f := range r.Findings {
		text := redact.Hidden
		if allowedSentences[f.Code] {
			text = redact.Text(f.Text)
		}
		all.Findings = append(all.Findings, found{f.Code, f.Severity, allowedSubject(f.Subject), f.Count, text, f.Since, f.Muted})
	}
	for _, s := range r.Services {
		all.Services = append(all.Services, service{redact.Text(s.Name), s.State, s.LastHeard, s.Processes})
	}
	return all
}

// allowedSubject keeps only the host of a name that is an address, such as the location of a backup.
func allowedSubject(subject string) string {
	parts := strings.Split(subject, "/")
	for i, part := range parts {
		name, err := url.PathUnescape(part)
		if err != nil {
			name = redact.Hidden
		}
		parts[i] = redact.Text(name)
	}
	return finding.Subject(parts...)
}
