package manifest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func read(text string) (*Set, error) {
	set, _, err := Source{Paths: []string{Stdin}, Input: strings.NewReader(text)}.Read()
	return set, err
}

func sample(t testing.TB) string {
	text, err := os.ReadFile("testdata/shop.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func describe(s *Set) string {
	var b strings.Builder
	for _, t := range s.Topics {
		fmt.Fprintf(&b, "topic %s at %s: %d x %d\n", t.Name, t.Location(), t.Partitions, t.Replicas)
		for _, key := range slices.Sorted(maps.Keys(t.Config)) {
			if value := t.Config[key]; value != nil {
				key += "=" + *value
			}
			fmt.Fprintln(&b, " ", key)
		}
	}
	for _, u := range s.Users {
		fmt.Fprintln(&b, "user", u.Name, u.Authentication, u.Password, u.Quotas)
		for _, r := range u.Rules {
			fmt.Fprintln(&b, " ", r)
		}
	}
	for _, c := range s.Connectors {
		fmt.Fprintln(&b, "connector", c.State, c.Restarts, c.Config)
	}
	for _, c := range s.Schemas {
		fmt.Fprintf(&b, "schema %s %s %q %v %v\n", c.Subject, c.Schema.Type, c.Compatibility, c.Normalize, c.Schema.References)
	}
	for _, c := range s.Skipped {
		fmt.Fprintf(&b, "skipped %s %s: %s\n", c.Kind, c.Name, c.Why)
	}
	return b.String()
}

func TestEveryFieldIsRead(t *testing.T) {
	const want = `topic Orders_EU at stdin:2: 6 x 1
  cleanup.policy=compact,delete
  min.cleanable.dirty.ratio=0.50
  retention.bytes
  retention.ms=604800000
  segment.bytes=1048576
user billing scram-sha-512 &{${env:BILLING_PASSWORD}} map[consumer_byte_rate:2.097152e+06 controller_mutation_rate:2.5 producer_byte_rate:1.048576e+06 request_percentage:55]
  allow User:billing read topic:Orders_*
  allow User:billing describe-configs topic:Orders_*
  deny User:billing read topic:Orders_* --host 10.0.0.7
  deny User:billing describe-configs topic:Orders_* --host 10.0.0.7
  allow User:billing idempotent-write cluster
  allow User:billing all txn:*
  allow User:billing read group:billing
connector paused 3 map[batch.size:100 connector.class:FileStreamSource file:${file:/etc/worker.properties:path} name:lines tasks.max:2 topic:lines]
schema items AVRO "" false []
schema orders-value AVRO "FULL" true [{Item items 0}]
skipped KafkaTopic by-hand: strimzi.io/managed is false
skipped KafkaConnect workers: apply does not manage this kind
`
	text := sample(t)
	wide := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for saved, text := range map[string]string{"plain": text, "Windows": "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), "UTF-16": string(wide),
		"a comment in Latin-1": text + "\n# caf\xe9\n"} {
		set, err := read(text)
		if err != nil {
			t.Fatalf("%s: %v", saved, err)
		}
		if got := describe(set); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", saved, got, want)
		}
	}
}

func TestAChoiceOfClusters(t *testing.T) {
	set, _, err := Source{Paths: []string{"testdata/shop.yaml"}, Clusters: []string{"workers"}}.Read()
	if err != nil {
		t.Fatal(err)
	}
	if got := describe(set); len(set.Users) != 1 || len(set.Connectors) != 1 || !strings.Contains(got, "skipped KafkaTopic orders: it is for another") {
		t.Error(got)
	}
}

// document has its spec in line 4.
func document(kind, spec string) string {
	version := strimziV1
	if kind == KindSchema {
		version = millraceV1
	}
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: a}\nspec: %s\n", version, kind, spec)
}

func TestEarlierVersionsOfStrimziAreRead(t *testing.T) {
	text := document(KindUser, "{authorization: {type: simple, acls: [{resource: {type: topic, name: a}, operation: Read}]}}")
	for _, version := range []string{"v1alpha1", "v1beta1", "v1beta2"} {
		if set, err := read(strings.Replace(text, "v1", version, 1)); err != nil || len(set.Users[0].Rules) != 1 {
			t.Errorf("%s: got %v, %v", version, set, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	topic, user := func(spec string) string { return document(KindTopic, spec) }, func(spec string) string { return document(KindUser, spec) }
	connector := func(spec string) string { return document(KindConnector, "{class: C, "+spec+"}") }
	acl := func(rule string) string { return user("{authorization: {type: simple, acls: [" + rule + "]}}") }
	metadata := func(name, more string) string {
		return strings.Replace(topic("{}"), "name: a", "name: "+name+", "+more, 1)
	}
	bomb := "a0: &a0 [x, x, x, x, x, x, x, x, x]\n"
	for i := 1; i < 40; i++ {
		bomb += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i, strings.Repeat(fmt.Sprintf("*a%d,", i-1), 9))
	}
	for _, c := range []struct{ text, want string }{
		{"# nothing\n", "the input has no resource"},
		{"- a\n", "stdin:1: the document must be a mapping"},
		{"metadata: {}\n", "stdin:1: kind is missing"},
		{"a:\n\tb: c\n", "stdin:2: invalid YAML: found character that cannot start any token; indent with spaces"},
		{"a: b # \xe9\nc: \xe9\n", "stdin:2: the text is not UTF-8"},
		{"a: |\n  # \xe9\n", "stdin:1: the text is not UTF-8"},
		{"a\x00:\x00", "stdin:1: the text is not UTF-8"},
		{bomb, "the aliases expand to more than 64"},
		{"a: &a [*a]\n", "or one contains itself"},
		{strings.Repeat("#", maxBytes+1), "stdin: the input is larger than 16"},
		{"[" + strings.Repeat("a,", maxEntries), "more than 500,000 lines and list entries"},
		{topic("{}") + topic("{}"), "stdin:5: the document has apiVersion twice; a line with ---"},
		{topic("{}") + "---\n" + topic("{}"), "stdin:6: topic a is also declared at stdin:1"},
		{document("KafkaTopics", "{}"), "stdin:2: kind is KafkaTopics; did you mean KafkaTopic?"},
		{document("ＫａｆｋａＴｏｐｉｃ", "{}"), "the kinds are KafkaTopic"},
		{strings.Replace(topic("{}"), "v1", "v2", 1), "stdin:1: apiVersion is kafka.strimzi.io/v2; for a KafkaTopic it is"},
		{metadata("a", "spec: {}"), "stdin:3: metadata.spec is not a field"},
		{metadata("a", "annotations: {strimzi.io/restart: x}"), "strimzi.io/restart is not supported"},
		{metadata("a", "labels: {strimzi.io/cluster: x}") + "---\n" + metadata("b", "labels: {strimzi.io/cluster: y}"), "is y, but the resource at stdin:1 has x"},
		{topic("{partitons: 3}"), "stdin:4: spec.partitons is not a field; did you mean partitions?"},
		{topic("{partitions: 0}"), `spec.partitions is "0"; it is a whole number from 1`},
		{topic("{partitions: 010}"), "octal"},
		{topic("{replicas: 1.5}"), `spec.replicas is "1.5"`},
		{topic("\n  config:\n    retention.ms:"), "stdin:6: spec.config.retention.ms has no value"},
		{topic("{config: {retention: {ms: 1}}}"), "spec.config.retention is a list or a mapping"},
		{topic("{config: {a: !secret b}}"), "has a YAML tag"},
		{topic("{topicName: a/b}"), "a/b"},
		{topic(`{topicName: "a\nb"}`), `spec.topicName is "a\nb"`},
		{topic("{topicName: __consumer_offsets, state: absent}"), "is an internal topic"},
		{topic("{state: gone}"), "it is one of present, absent"},
		{user("{authentication: {type: tls, validityDays: 9, renewalDays: 3}}"), "spec.authentication.renewalDays is not supported"},
		{user("{authentication: {type: tls, password: hunter2}}"), "belongs to the type scram-sha-512"},
		{user("{authentication: {type: scram-sha-512, password: hunter2}}"), "a password does not belong in the file"},
		{user("{authentication: {type: scram-sha-512, password: '${hunter2:x}'}}"), "a password does not belong in the file"},
		{user("{authentication: {type: scram-sha-512, password: *hunter2}}"), "an alias names no anchor"},
		{user("{authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: s, key: k}}}}}"), "needs --secrets DIR"},
		{user("{authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: .., key: k}}}}}"), "that no Secret can have"},
		{user("{authentication: {type: tls}}") + "---\n" + strings.Replace(user("{}"), "name: a", "name: CN=a", 1), "user CN=a is also declared"},
		{user("{authorization: {type: simple}}"), "spec.authorization.acls is missing"},
		{user("{quotas: {controllerMutationRate: .nan}}"), "it is a number"},
		{acl("{resource: {type: topic}, operations: [Read]}"), "spec.authorization.acls[0].resource.name is missing"},
		{acl("{resource: {type: cluster, name: x}, operations: [Read]}"), `resource.name is "x"`},
		{acl("{resource: {type: cluster}, operations: [Any]}"), `operations[0] is "Any"`},
		{acl("{resource: {type: cluster}, operation: Read}"), "operation is not supported: v1 has"},
		{document(KindConnector, "{}"), "spec.class is missing"},
		{connector("pause: true"), "spec.pause is not supported: v1 has"},
		{connector("listOffsets: {}"), "spec.listOffsets is not supported"},
		{connector("alterOffsets: {}"), "spec.alterOffsets is not supported"},
		{connector("version: 1.10, config: {connector.plugin.version: 1.1}"), "differs from spec.version"},
		{document(KindSchema, "{}"), "must have either schema or file"},
		{document(KindSchema, "{schema: {type: string}}"), "spec.schema must be a string"},
		{document(KindSchema, "{file: testdata/none.avsc}"), "spec.file is not usable: cannot read"},
		{document(KindSchema, "{schema: x, references: [{name: A, subject: a}]}"), "refers to itself"},
		{strings.Repeat("---\na: b\n", 50), "there are more problems"},
	} {
		if _, err := read(c.text); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.200s\ngot  %v\nwant %s", c.text, err, c.want)
		}
	}
}

func write(t *testing.T, dir string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDirectories(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{
		"README.md": "no YAML: [", ".git/x.yaml": "[", "kustomization.yaml": "resources: []",
		"topic.json":         `{"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": {"name": "t"}, "spec": {"partitions": 2}}`,
		"schemas/order.YML":  document(KindSchema, "{file: order.json}"),
		"schemas/order.json": "\ufeff" + `{"type": "object"}`,
	})
	linkErr := os.Symlink(dir, filepath.Join(dir, "schemas", "loop"))
	testrun.Needs(t, "symbolic links", linkErr == nil)
	set, _, err := Source{Paths: []string{dir, filepath.Join(dir, "topic.json")}}.Read()
	if err != nil {
		t.Fatal(err)
	}
	want := "topic t at " + filepath.Join(dir, "topic.json") + ":1: 2 x 0\nschema a JSON \"\" false []\n" +
		"skipped File kustomization.yaml: it is not a resource\nskipped File order.json: it is not a resource\n"
	if got := describe(set); got != want || set.Schemas[0].Schema.Text != `{"type": "object"}` {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestPasswords(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"users.properties": "a=of a file\n", "billing/password": "of a Secret\r\n", "billing/empty": "\n"})
	t.Setenv("APPLY_TEST_PASSWORD", "${env:HOME}")
	for password, want := range map[string]string{
		"'${env:APPLY_TEST_PASSWORD}'":                                          "${env:HOME}",
		"'${env:APPLY_TEST_UNSET}'":                                             "the environment has no APPLY_TEST_UNSET",
		"'${file:" + dir + "/users.properties:a}'":                              "of a file",
		"'${dir:" + dir + "/billing:empty}'":                                    "is empty",
		"{valueFrom: {secretKeyRef: {name: billing, key: password}}}":           "of a Secret",
		"{valueFrom: {secretKeyRef: {name: billing, key: no}}}":                 "does not exist",
		"{valueFrom: {secretKeyRef: {name: billing, key: no, optional: true}}}": "none",
	} {
		text := document(KindUser, "{authentication: {type: scram-sha-512, password: "+password+"}}")
		set, _, err := Source{Paths: []string{Stdin}, Input: strings.NewReader(text), Secrets: dir}.Read()
		if err != nil {
			t.Fatal(err)
		}
		got := "none"
		if p := set.Users[0].Password; p != nil {
			got, err = p.Value()
		}
		if got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %q, %v; want %s", password, got, err, want)
		}
	}
}

// Whatever the input is, the reader ends, and what it accepts is whole.
func FuzzManifest(f *testing.F) {
	f.Add(sample(f))
	for document := range strings.SplitSeq(sample(f), "---\n") {
		f.Add(document)
	}
	f.Add("a: &a {b: c}\n---\n<<: [*a, *a]\n")
	f.Fuzz(func(t *testing.T, text string) {
		r := newReader(Source{})
		r.open = func(string) (*os.File, error) { return nil, os.ErrNotExist }
		r.parse([]byte(text), true)
		set, err := r.finish()
		if err != nil {
			return
		}
		for _, topic := range set.Topics {
			if !printable(topic.Name) || topic.Partitions < 0 || topic.Replicas < 0 {
				t.Errorf("%+v", topic)
			}
		}
		for _, u := range set.Users {
			for _, rule := range u.Rules {
				if rule.Kind < 2 || rule.Operation < 2 || rule.Name == "" || rule.Host == "" { // 0 is unknown, and 1 matches any
					t.Errorf("%+v", rule)
				}
			}
		}
		for _, c := range set.Connectors {
			if c.Config["name"] != c.Name || !c.Absent && c.Config["connector.class"] == "" {
				t.Errorf("%+v", c)
			}
		}
	})
}
