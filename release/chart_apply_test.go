package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// secureValues returns the values that the manual installs.
func secureValues(t *testing.T) string {
	_, rest, found := strings.Cut(string(must(os.ReadFile("../docs/operate/kubernetes.md"))), "# values.yaml\n")
	if !found {
		t.Fatal("the page has no values.yaml")
	}
	values, _, _ := strings.Cut(rest, "```")
	return values
}

// declared returns the resources that the chart gives to `millrace apply`, and the checksum that replaces its pod.
func declared(t *testing.T, chart, set string) (map[string]*manifest, string) {
	objects, err := helmTemplate(t, chart, secureValues(t), "--set="+set)
	if err != nil {
		t.Fatal(err)
	}
	var all []byte
	for _, file := range objects["ConfigMap/millrace-apply-resources"].fields["data"].(map[string]any) {
		all = fmt.Appendf(all, "\n---\n%s", strings.TrimPrefix(file.(string), "---\n"))
	}
	return decodeManifests(t, all), fmt.Sprint(objects["Deployment/millrace-apply"].takeChecksum())
}

func TestChartDeclaresResources(t *testing.T) {
	chart := chartForHelm(t)
	_, before := declared(t, chart, "")
	resources, after := declared(t, chart, "apply.topics.007.config.cleanup.policy=compact,"+
		"apply.users.old.state=absent,apply.users.old.authentication.password=tea")
	if before == after {
		t.Error("a new topic does not replace the pod, so --wait would not wait for the topic")
	}
	for _, c := range [][3]string{
		{"KafkaTopic/orders", "spec", `{"config":{"retention.ms":"604800000"},"partitions":12}`},
		{"KafkaTopic/007", "spec/config", `{"cleanup.policy":"compact"}`},
		{"KafkaUser/shop", "spec/authentication/password", `"${dir:/etc/millrace-passwords:shop}"`},
		{"KafkaUser/old", "spec/authentication", `{}`},
		{"Schema/orders-value", "apiVersion", `"millrace.io/v1"`},
		{"KafkaConnector/clicks", "spec/class", `"DatagenConnector"`},
	} {
		if got := resources[c[0]].json(c[1]); got != c[2] {
			t.Errorf("%s has %s at %s; want %s", c[0], got, c[1], c[2])
		}
	}
}

func TestChartGrantsRightsOnlyToWhatRuns(t *testing.T) {
	chart := chartForHelm(t)
	const backup = "backup.enabled=true,backup.url=s3://b/p"
	for set, want := range map[string]string{
		"":     "KafkaUser/guests",
		backup: "KafkaUser/backup KafkaUser/guests",
		backup + ",apply.users.guests.state=absent":                                           "KafkaUser/backup",
		backup + ",apply.serviceRights=false":                                                 "",
		"registry.enabled=false,connect.enabled=false,console.enabled=false,apply.replicas=0": "",
	} {
		resources, _ := declared(t, chart, set)
		maps.DeleteFunc(resources, func(_ string, m *manifest) bool { return !strings.Contains(m.json("spec"), `"*"`) })
		if got := strings.Join(slices.Sorted(maps.Keys(resources)), " "); got != want {
			t.Errorf("%s grants rights to %q; want %q", set, got, want)
		}
	}
}

func TestChartRefusesResourcesThatCannotAct(t *testing.T) {
	chart := chartForHelm(t)
	for set, want := range map[string]string{
		"apply.users.admin.authorization.type=simple":        "no ACL limits it",
		"nodes.settings.super.users=User:a; User:shop":       "no ACL limits it",
		"apply.users.guests.quotas.producerByteRate=1":       "needs authorization",
		"nodes.settings.allow.everyone.if.no.acl.found=true": "locks out",
		"apply.replicas=2":                             "0 or 1",
		"registry.enabled=false":                       "apply.schemas needs",
		"connect.enabled=false":                        "apply.connectors needs",
		"scram.enabled=false":                          "needs scram.enabled",
		"apply.users.shop.authentication.type=tls":     "leave authentication out",
		"apply.users.shop.authentication.password=tea": "apply.passwordsSecret",
	} {
		_, err := helmTemplate(t, chart, secureValues(t), "--set="+set)
		wantText(t, set, fmt.Sprint(err), want)
	}
	_, err := helmTemplate(t, chart, "apply: {users: {ada: {}}}")
	wantText(t, "a user without TLS", fmt.Sprint(err), "apply.users needs tls.enabled")
}

// An upgrade with the values of an earlier release must change no ACL.
func TestChartGrantsNothingUnasked(t *testing.T) {
	objects := must(helmTemplate(t, chartForHelm(t), "{tls: {enabled: true}, backup: {enabled: true, url: 's3://b/p'}}"))
	if objects["Deployment/millrace-apply"] != nil {
		t.Error("the chart starts millrace-apply")
	}
}
