package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/krusty"
)

// The tests of this file run Helm, and skip if it is not installed. They need no cluster.

const testClusterID = "4L6g3nShT-eMCtK--X86sw"

func chartForHelm(t *testing.T) string {
	t.Helper()
	_, missing := exec.LookPath("helm")
	needs(t, "helm", missing == nil)
	t.Parallel()
	files, err := currentChart()
	return packChart(t, files, err)
}

// helmTemplate renders a chart with a file of values, and returns the objects or Helm's message.
func helmTemplate(t *testing.T, chart, values string, flags ...string) (map[string]*manifest, error) {
	t.Helper()
	helm := exec.Command("helm", append([]string{"template", "millrace", chart, "--namespace=streams", "--kube-version=1.34.0",
		"--set=clusterId=" + testClusterID, "--values=" + chartTestFile(t, "values.yaml", values)}, flags...)...)
	var message strings.Builder
	helm.Stderr = &message
	out, err := helm.Output()
	if err != nil {
		return nil, errors.New(message.String())
	}
	return decodeManifests(t, out), nil
}

func decodeManifests(t *testing.T, text []byte) map[string]*manifest {
	t.Helper()
	objects := make(map[string]*manifest)
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		m := new(manifest)
		if err := decoder.Decode(&m.fields); err == io.EOF {
			return objects
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		id := strings.ReplaceAll(m.json("kind")+"/"+m.json("metadata/name"), `"`, "")
		if objects[id] != nil {
			t.Fatalf("%s is there twice", id)
		}
		if m.fields != nil {
			objects[id] = m
		}
	}
}

// kustomizeAsUser renders directories as docs/operate/kubernetes.md says, and takes the hashes out of the names of the ConfigMaps.
func kustomizeAsUser(t *testing.T, resources, components string) map[string]*manifest {
	t.Helper()
	tree, err := copyManifests(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	list := func(dirs string) string {
		return regexp.MustCompile(`[^ ,]+`).ReplaceAllString(dirs, "../"+manifestsDir+"/$0")
	}
	text := fmt.Appendf(nil, `{namespace: streams, resources: [%s], components: [%s], images: [{name: millrace, newTag: 1.4.0}],
  configMapGenerator: [{name: millrace-cluster, behavior: merge, literals: [id=%s]}]}`, list(resources), list(components), testClusterID)
	if err := tree.WriteFile("/user/kustomization.yaml", text); err != nil {
		t.Fatal(err)
	}
	rendered, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(tree, "/user")
	if err == nil {
		text, err = rendered.AsYaml()
	}
	if err != nil {
		t.Fatal(err)
	}
	return decodeManifests(t, hashedName.ReplaceAll(text, []byte("$1")))
}

// takeChecksum removes the annotation that the chart has in place of kustomize's hashes, and returns it.
func (m *manifest) takeChecksum() any {
	metadata, key := m.locate("spec/template/metadata/annotations")
	annotations, _ := metadata[key].(map[string]any)
	sum := annotations["checksum/config"]
	if delete(annotations, "checksum/config"); len(annotations) == 0 {
		delete(metadata, key)
	}
	return sum
}

func TestChartEqualsKustomize(t *testing.T) {
	chart := chartForHelm(t)
	const java = "connectJava.enabled=true,connectJava.image=kafka-connect"
	const more = "brokers.enabled=true,outside.enabled=true,monitoring.enabled=true,mirror.enabled=true,restProxy.enabled=true"
	for _, c := range []struct{ set, resources, components string }{
		{"", ".", ""},
		{"registry.enabled=false,connect.enabled=false,console.enabled=false", "nodes", ""},
		{"brokers.enabled=true", ".", "brokers"},
		{"monitoring.enabled=true,console.enabled=false", "nodes, registry, connect", "monitoring"},
		{more + ",outside.enabled=false", "., mirror, rest-proxy", "brokers, monitoring"},
		{"tls.enabled=true,apply.serviceRights=true", "secure, secure-guests, secure-apply", ""},
		{"tls.enabled=true,brokers.enabled=true", "secure, secure-guests", "brokers"},
		{"tls.enabled=true,outside.enabled=true", "secure, secure-guests", "outside"},
		{"tls.enabled=true,tls.logins=true," + more, "secure, secure-http, mirror", "brokers, outside, monitoring"},
		{"tls.enabled=true,scram.enabled=true," + java, "secure, secure-guests, secure-connect-java", "scram"},
		{"tls.enabled=true,tls.logins=true,scram.enabled=true,apply.serviceRights=true," + java + "," + more,
			"secure, secure-http, secure-http-apply, secure-http-connect-java, mirror", "brokers, scram-outside, monitoring"},
		{"tls.enabled=true,tls.logins=true,tls.kafkaUsers=true,scram.enabled=true,apply.serviceRights=true,restProxy.enabled=true",
			"secure, secure-teams, secure-teams-apply", "scram"},
	} {
		got, err := helmTemplate(t, chart, "", "--set="+c.set)
		if err != nil {
			t.Fatalf("%s: %v", c.set, err)
		}
		want := kustomizeAsUser(t, c.resources, c.components)
		if a, b := slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)); !slices.Equal(a, b) {
			t.Fatalf("%s: the chart has\n%v\nand kustomize\n%v", c.set, a, b)
		}
		for id, m := range got {
			m.takeChecksum()
			a, _ := marshalYAML(m.fields)
			if b, _ := marshalYAML(want[id].fields); a != b {
				t.Errorf("%s: the chart has\n%s\nand kustomize\n%s", c.set, a, b)
			}
		}
		t.Logf("%d equal objects with %q", len(got), c.set)
	}
}

func TestChartValuesReachTheirPlaces(t *testing.T) {
	objects, err := helmTemplate(t, chartForHelm(t), `
image: {repository: registry.example.com/m, tag: 20261224, pullSecrets: [{name: pull}]}
storage: {size: 2Ti, className: "yes"}
tls: {enabled: true, secret: mine}
brokers: {enabled: true, replicas: 0}
outside: {enabled: true, ports: [31000, 31001, 31002, 31003, 31004, 31005, 31006, 31007, 31008, 31009, 31010]}
monitoring: {enabled: true, labels: {release: stack}}
registry: {enabled: false}
mirror: {enabled: true, properties: "  clusters=a,b\n{{ text }}: #"}
console: {podAnnotations: {a: "1"}, settings: {name: "C:\\ \"é\"\n{{ .Values }}", a: [x, 1, true], b: {c: 604800000, d: 0.5}, listeners: ""}}
nodes:
  resources: {limits: {memory: 8Gi}, requests: {cpu: null}}
  volumes: [{name: more, emptyDir: {}}]
  podAnnotations: {prometheus.io/scrape: "false"}
  podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null, seccompProfile: null}
  nodeSelector: {disk: ssd}
`)
	if err != nil {
		t.Fatal(err)
	}
	const nodes, brokers, pod = "StatefulSet/millrace", "StatefulSet/millrace-broker", "spec/template/spec/"
	objects[nodes].takeChecksum()
	objects["Deployment/millrace-console"].takeChecksum()
	for _, c := range [][3]string{
		{nodes, pod + "containers/0/image", `"registry.example.com/m:20261224"`},
		{"Deployment/millrace-connect", pod + "imagePullSecrets", `[{"name":"pull"}]`},
		{brokers, "spec/volumeClaimTemplates/0/spec", `{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"2Ti"}},"storageClassName":"yes"}`},
		{brokers, "spec/replicas", "0"},
		{brokers, pod + "volumes/tls/secret", `{"secretName":"mine"}`},
		{brokers, pod + "volumes/more/emptyDir", `{}`},
		{nodes, pod + "containers/0/resources", `{"limits":{"memory":"8Gi"},"requests":{"memory":"2Gi"}}`},
		{nodes, pod + "securityContext", `{"fsGroupChangePolicy":"OnRootMismatch","runAsNonRoot":true}`},
		{nodes, pod + "nodeSelector", `{"disk":"ssd"}`},
		{nodes, "spec/template/metadata/annotations", `{"prometheus.io/port":"9644","prometheus.io/scrape":"false"}`},
		{"Deployment/millrace-console", "spec/template/metadata/annotations", `{"a":"1"}`},
		{"Service/millrace-outside-10", "spec/ports/0/nodePort", "31010"},
		{"ConfigMap/millrace-outside", "data/OUTSIDE_PORT_10", `"31010"`},
		{"PrometheusRule/millrace", "metadata/labels", `{"app.kubernetes.io/name":"millrace","release":"stack"}`},
		{"ConfigMap/millrace-mirror", "data/mm2.properties", `"  clusters=a,b\n{{ text }}: #"`},
		{"Service/millrace-registry", "kind", "no object"},
	} {
		if got := objects[c[0]].json(c[1]); got != c[2] {
			t.Errorf("%s has %s at %s; want %s", c[0], got, c[1], c[2])
		}
	}
	data, key := objects["ConfigMap/millrace-console"].locate("data/console.properties")
	file := data[key].(string)
	const end = "\nconnect.url=http://millrace-connect:8083\na=x,1,true\nb.c=604800000\nb.d=0.5\nlisteners=\n" + `name=C:\\ "é"\n{{ .Values }}` + "\n"
	if !strings.HasSuffix(file, end) || strings.Count(file, "listeners=") != 1 || strings.Contains(file, "schema.registry") {
		t.Errorf("the console has the file\n%s", file)
	}
}

func TestChartReplacesThePodsWhoseSettingsChange(t *testing.T) {
	chart := chartForHelm(t)
	sums := func(set string) map[string]any {
		objects, err := helmTemplate(t, chart, "{tls: {enabled: true}, brokers: {enabled: true}, outside: {enabled: true}}", "--set="+set)
		if err != nil {
			t.Fatal(err)
		}
		all := make(map[string]any)
		for id, m := range objects {
			all[id] = m.takeChecksum()
		}
		return all
	}
	before := sums("")
	for set, want := range map[string]string{
		"nodes.settings.log.retention.hours=24":         "StatefulSet/millrace StatefulSet/millrace-broker",
		"outside.ports={31000,31001,31002,31003,31004}": "StatefulSet/millrace StatefulSet/millrace-broker",
		"connect.settings.offset.flush.interval.ms=1":   "Deployment/millrace-connect",
		"brokers.replicas=1,monitoring.enabled=true":    "",
	} {
		var changed []string
		for id, sum := range sums(set) {
			if sum != before[id] {
				changed = append(changed, id)
			}
		}
		if slices.Sort(changed); strings.Join(changed, " ") != want {
			t.Errorf("%s replaces the pods of %v; want %s", set, changed, want)
		}
	}
}

func TestChartRefusesByName(t *testing.T) {
	chart := chartForHelm(t)
	const outside = "tls.enabled=true,outside.enabled=true,"
	for set, want := range map[string]string{
		"clusterId=":                                        "millrace storage random-uuid",
		"clusterID=x":                                       "clusterID",
		"storage.sise=1Ti":                                  "sise",
		"storage.size=500GB":                                "size",
		"nodes.replicas=5":                                  "replicas",
		"nodes.resources.limit.memory=1Gi":                  "limit",
		"brokers.replicas=many":                             "replicas",
		"tls.enabled=no":                                    "enabled",
		"outside.enabled=true":                              "outside.enabled needs tls.enabled",
		"scram.enabled=true":                                "scram.enabled needs tls.enabled",
		"apply.serviceRights=true":                          "apply.serviceRights needs tls.enabled",
		"scram.outsideProtocol=PLAINTEXT":                   "outsideProtocol",
		"connectJava.enabled=true":                          "connectJava.image is required",
		"tls.logins=true":                                   "tls.logins needs tls.enabled",
		"tls.enabled=true,restProxy.enabled=true":           "needs tls.logins",
		"nodes.settings.a b=1":                              `"a b", which is not the name of a setting`,
		`nodes.settings.a.b=1,nodes.settings.a\.b=2`:        "a.b twice",
		outside + "outside.ports=null":                      "outside.ports has no value",
		outside + "outside.ports={1,2,1}":                   "ports",
		outside + "outside.bootstrapPort=30010":             "which is outside.bootstrapPort",
		outside + "nodes.settings.listeners=A://:1":         "nodes.settings has listeners",
		outside + "brokers.enabled=true,brokers.replicas=3": "outside.ports has 5 ports for 6",
	} {
		if _, err := helmTemplate(t, chart, "", "--set="+set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want an error with %q", set, err, want)
		}
	}
	_, err := helmTemplate(t, chart, "nodes: {settings: {log.flush.interval.ms: 9223372036854775807}}")
	if err == nil || !strings.Contains(err.Error(), "log.flush.interval.ms that Helm rounds") {
		t.Errorf("with a number of 63 bits: %v", err)
	}
}

func TestChartPassesLint(t *testing.T) {
	lint := exec.Command("helm", "lint", "--strict", "--kube-version=1.34.0", "--set=clusterId="+testClusterID, chartForHelm(t))
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestOnlyTheBackupGetsItsSecrets(t *testing.T) {
	objects, err := helmTemplate(t, chartForHelm(t), `
tls: {enabled: true, guestsSecret: shared}
brokers: {enabled: true}
backup: {enabled: true, url: "s3://b/p?region=r", flags: [--keep=30d], keySecret: own-key, tlsSecret: own-tls, restoreSecret: own-admin}
`)
	if err != nil {
		t.Fatal(err)
	}
	const backup = "Deployment/millrace-backup"
	for id, m := range objects {
		if id != backup && strings.Contains(m.json("spec"), "own-") {
			t.Errorf("%s has a Secret of the backup", id)
		}
	}
	for place, want := range map[string]string{
		"containers/0/args":                     `["backup","run","--metrics=:9646","--keep=30d"]`,
		"containers/0/env/0/value":              `"s3://b/p?region=r"`, // the manual's patch names this place
		"containers/0/envFrom/0/secretRef/name": `"own-key"`,
		"volumes/backup-tls/secret/secretName":  `"own-tls"`,
		"volumes/index/emptyDir":                `{}`,
		"volumes/restore-tls/secret/secretName": `"own-admin"`,
	} {
		if got := objects[backup].json("spec/template/spec/" + place); got != want {
			t.Errorf("the backup has %s at %s; want %s", got, place, want)
		}
	}
}

func TestChartRefusesABackupThatCannotWork(t *testing.T) {
	chart := chartForHelm(t)
	for set, want := range map[string]string{
		"backup.url=":                        "needs backup.url",
		"backup.url=/backup":                 "backup.volumeMounts",
		"backup.replicas=2":                  "0 or 1",
		"backup.serviceAccountName=millrace": "account of the nodes",
	} {
		_, err := helmTemplate(t, chart, `backup: {enabled: true, url: "s3://b/p"}`, "--set="+set)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want an error with %q", set, err, want)
		}
	}
}

// `helm template` looks nothing up, so a template of the test passes the objects of the cluster.
func TestChartKeepsTheIDOfItsVolumes(t *testing.T) {
	chartForHelm(t)
	files, err := currentChart()
	call := `{{ include "millrace.refuseOtherId" (list "OLD" .Values.global.claims (default dict .Values.global.nodes)) }}`
	chart := packChart(t, append(slices.Clone(files), entry{name: "templates/call.yaml", data: []byte(call)}), err)
	const claims = "claims: [{metadata: {name: data-millrace-1}}]"
	for cluster, want := range map[string]string{
		claims: "--set clusterId=OLD",
		claims + ", nodes: {status: {readyReplicas: 1}}": "never changes",
		claims + ", nodes: {status: {replicas: 3}}":      "<nil>",
		"claims: [{metadata: {name: data-postgres-0}}]":  "<nil>",
	} {
		objects, err := helmTemplate(t, chart, "global: {"+cluster+"}")
		wantText(t, cluster, fmt.Sprint(err), want)
		if err == nil {
			wantText(t, "the ConfigMap", objects["ConfigMap/millrace-cluster"].json("metadata"), `"helm.sh/resource-policy":"keep"`)
		}
	}
}
