package access

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// activationTag is the private tag of DescribeAcls and CreateAcls that tells active ACLs from inactive ones (acl.Entry.NeedsActivation).
// Its fields are booleans, which are left out if they are false.
const activationTag = 20000

func setActivationTag(tags *kmsg.Tags) { tags.Set(activationTag, []byte{1}) }

func hasActivationTag(tags *kmsg.Tags) (found bool) {
	tags.Each(func(tag uint32, _ []byte) { found = found || tag == activationTag })
	return found
}

// activateIfKafka clears Inactive in the allows of an Apache Kafka that matches networks, which has no tag to mark them as active.
func activateIfKafka(ctx context.Context, to kmsg.Requestor, rules []Rule) error {
	if !slices.ContainsFunc(rules, Rule.awaitsActivation) {
		return nil
	}
	features, err := ProbeFeatures(ctx, to)
	if err != nil || features.IsMillrace || features.MetadataVersion < acl.NetworksVersion {
		return kafkaerr.Explain(err)
	}
	for i, r := range rules {
		if r.awaitsActivation() {
			rules[i].Inactive = false
		}
	}
	return nil
}

func (r Rule) awaitsActivation() bool { return r.Inactive && acl.CheckHost(r.Host) == nil }

// IgnoredDenies returns those of the rules that deny a network, if they apply in the cluster source and have no effect in target.
func IgnoredDenies(ctx context.Context, source, target kmsg.Requestor, rules []Rule) ([]Rule, error) {
	denies := slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool {
		return r.Permission != kmsg.ACLPermissionTypeDeny || !acl.IsNetwork(r.Host) || acl.CheckHost(r.Host) != nil
	})
	if len(denies) == 0 {
		return nil, nil
	}
	if features, err := ProbeFeatures(ctx, target); err != nil || features.matchesNetworks() {
		return nil, kafkaerr.Explain(err)
	}
	if features, err := ProbeFeatures(ctx, source); err != nil || !features.matchesNetworks() {
		return nil, kafkaerr.Explain(err)
	}
	return denies, nil
}

// networksLevel is the lowest millrace.version of a node that matches networks. Release 0.10.0 has acl.NetworksVersion, but ignores them.
const networksLevel = 9

func (f Features) matchesNetworks() bool {
	if f.IsMillrace {
		return f.millraceLevel >= networksLevel
	}
	return f.MetadataVersion >= acl.NetworksVersion
}

// Features say what a cluster does with ACLs and credentials.
type Features struct {
	IsMillrace      bool
	MetadataVersion int16 // 0 with ZooKeeper
	millraceLevel   int16
}

// ProbeFeatures asks a node for its features.
func ProbeFeatures(ctx context.Context, to kmsg.Requestor) (features Features, _ error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace-feature-probe", "1" // other clients do not see millrace.version
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return features, err
	}
	for _, f := range response.SupportedFeatures {
		if f.Name == "millrace.version" {
			features.IsMillrace, features.millraceLevel = true, f.MaxVersion
		}
	}
	for _, f := range response.FinalizedFeatures {
		if f.Name == "metadata.version" {
			features.MetadataVersion = f.MaxVersionLevel
		}
	}
	return features, nil
}
