package apply_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

func (s *stage) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *stage) ask(method, path string, in, out any) {
	s.Helper()
	s.check(subjects.Request(s.Context(), s.Registry, method, path, in, out))
}

func (s *stage) set(kind kmsg.ConfigResourceType, name string, values map[string]string) {
	s.Helper()
	s.check(configs.Editor{To: s.Kafka, Kind: kind}.Alter(s.Context(), name, configs.Changes(values, nil)...))
}

func (s *stage) export() (*manifest.Set, []string) {
	s.Helper()
	text, warnings, err := apply.Export(s.Context(), s.Targets, apply.ExportedKinds())
	s.check(err)
	set, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: bytes.NewReader(text)}.Read()
	if err != nil || bytes.Contains(text, []byte(s.registryURL)) {
		s.Fatalf("%v in\n%s", err, text)
	}
	return set, warnings
}

// generator fills a cluster through its own APIs, and not by manifests.
type generator struct {
	*rand.Rand
	*stage
	live []format.Reference // the versions that are not deleted
}

func pick[T any](g *generator, among ...T) T { return among[g.IntN(len(among))] }

// some returns about two thirds of the settings, which are written as KEY=VALUE|VALUE.
func (g *generator) some(settings ...string) map[string]string {
	chosen := map[string]string{}
	for _, setting := range settings {
		if key, values, _ := strings.Cut(setting, "="); g.IntN(3) > 0 {
			chosen[key] = pick(g, strings.Split(values, "|")...)
		}
	}
	return chosen
}

func (g *generator) files() (options []kafkatest.Option) {
	for key, value := range g.some("log.retention.hours=-1|2400", "log.roll.hours=3", "message.max.bytes=2000000", "log.message.timestamp.type=LogAppendTime") {
		options = append(options, kafkatest.Property(key, value))
	}
	return options
}

func (g *generator) brokers() {
	g.set(configs.Broker, "", g.some("log.retention.ms=-1|8640000000", "log.retention.bytes=5000000000", "compression.type=zstd|lz4",
		"log.cleaner.delete.retention.ms=5000000", "message.max.bytes=3000000"))
	for i := range 1 + g.IntN(3) {
		own := map[string]*string{}
		for key, value := range g.some("retention.ms=604800000|-1", "cleanup.policy=compact|compact,delete|", "segment.bytes=5000000") {
			own[key] = &value
		}
		must(g.admin.CreateTopic(g.Context(), int32(1+g.IntN(3)), 1, own, fmt.Sprint("x-topic", i)))
	}
	must(g.admin.CreateTopic(g.Context(), 1, 1, map[string]*string{"retention.ms": new("-1"), "retention.bytes": new("-1")}, "x-sales"))
	g.set(configs.Group, "x-workers", g.some("share.auto.offset.reset=earliest|latest", "share.delivery.count.limit=3|5", "consumer.session.timeout.ms=50000"))
	must(g.admin.CreateACLs(g.Context(), kadm.NewACLs().Allow("User:x-reader").Topics("x-").Operations(pick(g, kadm.OpRead, kadm.OpAll)).
		ResourcePatternType(pick(g, kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed))))
}

// schemas registers histories that the final levels would refuse, with references to earlier versions of any subject, and gaps.
func (g *generator) schemas() {
	g.ask(http.MethodPut, "/config", map[string]string{"compatibility": "NONE"}, nil)
	names := []string{"x-c", "x-b", "x-a", "x-sales-value"}
	for i := range 14 {
		subject := names[min(i, len(names)-1)]
		fields := []string{`{"name":"cents","type":"long"}`, `{"name":"count","type":"long"}`, fmt.Sprintf(`{"name":"f%d","type":"int","default":%[1]d}`, i)}
		var schema format.Schema
		if i >= len(names) {
			subject = pick(g, names...)
		}
		if len(g.live) > 0 && g.IntN(3) > 0 {
			ref := pick(g, g.live...)
			schema.References = []format.Reference{ref}
			fields = append(fields, fmt.Sprintf(`{"name":"part","type":["null",%q],"default":null}`, ref.Name))
		}
		if g.IntN(4) == 0 {
			schema.Metadata = &format.Metadata{Properties: map[string]string{"owner": fmt.Sprint("00", i)}}
			schema.RuleSet = &format.RuleSet{DomainRules: []format.Rule{{Name: "r", Kind: "CONDITION", Mode: "WRITE", Type: "CEL", Expr: "true", Disabled: true}}}
		}
		g.Shuffle(len(fields), func(a, b int) { fields[a], fields[b] = fields[b], fields[a] })
		schema.Text = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[%s]}`, i, strings.Join(fields, ","))
		made := must(subjects.Draft{Subject: subject, Schema: schema}.Register(g.Context(), g.Registry))
		if i >= len(names) && g.IntN(4) == 0 {
			g.ask(http.MethodDelete, fmt.Sprint(subjects.Path(subject), "/versions/", made.Version), nil, nil)
		} else {
			g.live = append(g.live, format.Reference{Name: fmt.Sprint("R", i), Subject: subject, Version: made.Version})
		}
	}
	must(subjects.Draft{Subject: ":.team:x-note", Schema: format.Schema{Type: format.Protobuf, Text: `syntax = "proto3"; message Note { string text = 1; }`}}.
		Register(g.Context(), g.Registry))
	for _, scope := range []string{"", "/:.team:", "/" + pick(g, names...)} {
		g.ask(http.MethodPut, "/config"+scope, map[string]any{"compatibility": pick(g, format.Levels...),
			pick(g, "validateFields", "validateRules"): g.IntN(2) == 0, "compatibilityGroup": pick(g, "major", "1")}, nil)
	}
}

func (g *generator) connectors() {
	said := g.apply(new(apply.Applier), g.resources("x-", fmt.Sprintf(`
KafkaConnector @lines {class: FileStreamSource, state: %s, config: {file: /none, topic: lines, value.converter: AvroConverter,
	value.converter.schema.registry.url: "%s"}}
MaterializedView @total {every: 1s, key: [count], columns: {count: bigint, total: bigint},
	query: 'select "count", sum(cents) as total from stream("@sales") group by 1'}`, pick(g, "paused", "stopped"), g.registryURL)))
	g.is(said[strings.LastIndex(said, "\n"):], "2 created")
}

// effective describes what clients get from the cluster, without the ids, version numbers and addresses that are its own.
func (s *stage) effective() []string {
	var lines []string
	add := func(format string, args ...any) {
		lines = append(lines, strings.ReplaceAll(fmt.Sprintf(format, args...), s.registryURL, "REGISTRY"))
	}
	describe := func(kind kmsg.ConfigResourceType, name string) {
		for _, e := range must(configs.Query{Kind: kind}.Of(s.Context(), s.Kafka, name)) {
			if e.Value != nil {
				add("%v %s %s=%s", kind, name, e.Name, *e.Value)
			}
		}
	}
	row := s.totalOfASale()
	add("the view has %s", row)
	for name, t := range must(s.admin.ListTopics(s.Context())) {
		if strings.HasPrefix(name, "x-") {
			add("%s has %d partitions", name, len(t.Partitions))
			describe(configs.Topic, name)
		}
	}
	describe(configs.Group, "x-workers")
	for line := range strings.Lines(s.state("x-")) {
		if strings.HasPrefix(line, "rule") || strings.HasPrefix(line, "connector") {
			add("%s", strings.TrimSpace(line))
		}
	}
	for _, name := range []string{"x-lines", "x-total"} {
		var config map[string]string
		s.get(s.Worker.URLs[0]+"/connectors/"+name+"/config", &config)
		add("%v", config)
	}
	var names []string
	s.ask(http.MethodGet, "/subjects", nil, &names)
	for _, name := range append(names, "new", ":.team:new") {
		var config json.RawMessage
		s.ask(http.MethodGet, "/config/"+url.PathEscape(name)+"?defaultToGlobal=true", nil, &config)
		add("%s has %s", name, config)
	}
	for _, name := range names {
		var versions []int
		s.ask(http.MethodGet, subjects.Path(name)+"/versions", nil, &versions)
		for i, version := range versions {
			text, record := s.expand(name, version)
			add("%s #%d is %s, and decodes %s", name, i, text, record)
		}
	}
	slices.Sort(lines)
	return lines
}

// expand returns a version with the schemas that it refers to, and how the registry decodes a record of it.
func (s *stage) expand(subject string, version int) (text, decoded string) {
	var v struct {
		format.Schema
		ID int
	}
	s.ask(http.MethodGet, fmt.Sprint(subjects.Path(subject), "/versions/", version), nil, &v)
	text, part := v.Text+string(must(json.Marshal([]any{v.Metadata, v.RuleSet}))), ""
	for _, ref := range v.References {
		referenced, _ := s.expand(ref.Subject, ref.Version)
		text, part = text+" with "+referenced, fmt.Sprintf(`,"part":{%q:{"cents":1,"count":2}}`, ref.Name)
	}
	if v.Type == format.Protobuf {
		return text, ""
	}
	registry := serde.With(s.Registry)
	record := must(registry.EncodeJSON(s.Context(), v.ID, []byte(`{"cents":900,"count":2`+part+`}`)))
	return text, string(must(registry.DecodeJSON(s.Context(), record)))
}

// totalOfASale writes a record with the cluster's own schema id, and returns the row that the view makes of it.
func (s *stage) totalOfASale() string {
	var latest subjects.Version
	s.ask(http.MethodGet, "/subjects/x-sales-value/versions/latest", nil, &latest)
	sale := must(serde.With(s.Registry).EncodeJSON(s.Context(), latest.ID, []byte(`{"cents":900,"count":2}`)))
	s.check(s.Kafka.ProduceSync(s.Context(), &kgo.Record{Topic: "x-sales", Value: sale}).FirstErr())
	reader := must(kgo.NewClient(append(s.options, kgo.ConsumeTopics("x-total"), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.MetadataMaxAge(200*time.Millisecond))...))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		for _, r := range reader.PollFetches(ctx).Records() {
			var row struct{ Payload map[string]int }
			s.check(json.Unmarshal(r.Value, &row))
			s.is(fmt.Sprint(row.Payload), "map[count:2 total:900]")
			return string(r.Value)
		}
	}
	s.Fatal("the view has no row")
	return ""
}

func TestAnExportGivesAnEmptyClusterTheSameSettingsAndRecords(t *testing.T) {
	t.Parallel()
	first := testrun.Seed(t)
	for round := range uint64(testrun.Size(1, 6)) {
		seed := first + round
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
			g.stage = newStage(t, g.files()...)
			g.RegistryURL = g.registryURL
			g.brokers()
			g.schemas()
			g.connectors()
			set, warnings := g.export()
			g.is(strings.Join(warnings, "\n"), "")

			other := newStage(t)
			other.RegistryURL = other.registryURL
			for _, a := range []*apply.Applier{{DryRun: true}, {}} {
				if said := other.apply(a, set); strings.Contains(said, "failed") {
					t.Fatal(said)
				}
			}
			if said := other.apply(new(apply.Applier), set); strings.Contains(said, "\n") {
				t.Errorf("a second run says\n%s", said)
			}
			counts := map[string]int{}
			for i, s := range []*stage{g.stage, other} {
				for _, line := range s.effective() {
					counts[line] += 1 - 2*i
				}
			}
			for _, line := range slices.Sorted(maps.Keys(counts)) {
				if counts[line] != 0 {
					t.Errorf("%+d: %s", counts[line], line)
				}
			}
		})
	}
}

func TestAnExportNamesWhatNoManifestDescribes(t *testing.T) {
	t.Parallel()
	s := newStage(t, kafkatest.Property("num.partitions", "3"))
	s.RegistryURL = strings.Replace(s.registryURL, "127.0.0.1", "localhost", 1)
	s.set(configs.Broker, "", map[string]string{"plugin.password": "hunter2", "leader.replication.throttled.rate": "1000000",
		"listener.name.plaintext.max.connections": "500"})
	s.set(configs.Broker, "1", map[string]string{"log.retention.bytes": "5000000000"})
	s.set(kmsg.ConfigResourceTypeClientMetrics, "all", map[string]string{"interval.ms": "60000"})
	must(s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "old", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "p"}}))
	said := s.apply(new(apply.Applier), s.resources("", fmt.Sprintf(`
Schema item {schema: '"int"'}
Schema secret {schema: '"int"', metadata: {properties: {key: hunter2}, sensitive: [key]}}
KafkaConnector c {class: FileStreamSource, state: stopped, config: {file: /none, topic: t, value.converter: AvroConverter, key.converter: AvroConverter,
	value.converter.schema.registry.url: "%s", key.converter.schema.registry.url: "http://127.0.0.1:1",
	consumer.override.bootstrap.servers: "%s"}}
MaterializedView v {key: [n], columns: {n: bigint}, query: 'select count(*) as n from stream(t)'}`, s.registryURL, s.Properties["bootstrap.servers"])))
	if !strings.HasSuffix(said, "4 created") {
		t.Fatal(said)
	}
	testrun.Await(t, time.Minute, "the view's topic", func() bool { return must(s.admin.ListTopics(t.Context())).Has("v") })
	s.set(configs.Topic, "v", map[string]string{"segment.ms": "60000"})
	s.ask(http.MethodPut, "/config/thing", map[string]string{"alias": "item"}, nil)
	s.ask(http.MethodPut, "/mode/item", map[string]string{"mode": "READONLY"}, nil)
	set, warnings := s.export()
	s.is(fmt.Sprint(slices.Sorted(maps.Keys(set.ClusterDefaults[0].Config))), "[balance.mode min.insync.replicas]")
	s.is(strings.ReplaceAll(strings.Join(warnings, "\n"), s.Properties["bootstrap.servers"], "BROKER"), `
the cluster's default listener.name.plaintext.max.connections is left out, because it describes this installation
the cluster's default plugin.password is left out, because it may be a secret
no kind describes the settings of single brokers: log.retention.bytes
no kind describes these defaults in the brokers' files: num.partitions
no kind describes the subscription all to client metrics
the user "old" is exported without authentication, so it gets no password in another cluster
no kind describes the mode READONLY of item
Schema "secret" is not exported: its metadata has sensitive properties
no kind describes the alias thing of the subject item
KafkaConnector "c" keeps consumer.override.bootstrap.servers=BROKER, which is true only in this cluster
KafkaConnector "c" keeps key.converter.schema.registry.url=http://127.0.0.1:1, which is not the address of --registry
the view v creates its topic, so in another cluster check segment.ms=60000`)
}

func TestDefaultsShortenNoRetentionWithoutConsent(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	run := func(a *apply.Applier, config string) string {
		return s.apply(a, s.resources("", "ClusterDefaults d {config: {"+config+"}}"))
	}
	s.is(run(new(apply.Applier), "log.retention.ms: 86400000"), "ClusterDefaults d log.retention.ms 86400000\n1 changed") // no topic inherits it
	must(s.admin.CreateTopic(t.Context(), 1, 1, nil, "ledger"))
	s.is(run(new(apply.Applier), "log.retention.ms: -1"), "ClusterDefaults d log.retention.ms 86400000 → -1\n1 changed")
	s.is(run(new(apply.Applier), "compression.type: zstd"), "ClusterDefaults d compression.type zstd\n1 changed")
	for _, config := range []string{"log.retention.ms: null", "log.retention.bytes: 5000000", "log.cleanup.policy: compact"} {
		for _, a := range []*apply.Applier{{}, {ConfirmRetention: func() bool { return false }}} {
			if said := run(a, config); !strings.Contains(said, "accept that with --yes") {
				t.Errorf("%s gives %s", config, said)
			}
		}
	}
	const shortened = "ClusterDefaults d log.retention.ms -1 → default\nnote: existing topics inherit this, and then keep fewer records\n1 changed"
	s.is(run(&apply.Applier{DryRun: true}, "log.retention.ms: null"), shortened)
	s.is(run(&apply.Applier{ConfirmRetention: func() bool { return true }}, "log.retention.ms: null"), shortened)
}

func TestOnlyTheHistoryOfANewSubjectIsNotChecked(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	const history = `
Schema order {schema: '{"type": "array", "items": "Item"}', references: [{name: Item, subject: item, version: 7}]}
Schema item {version: 7, schema: '{"type": "fixed", "name": "Item", "size": 7}'}
Schema item {version: 4, schema: '{"type": "fixed", "name": "Item", "size": 4}'}`
	s.is(s.apply(new(apply.Applier), s.resources("", history)),
		"Schema item created: new version\nSchema item new version\nSchema order created: new version\n2 created, 1 changed")
	s.is(s.state("order"), "schema @ 1 BACKWARD [{2}]")
	said := s.apply(new(apply.Applier), s.resources("", history+"\n"+`Schema item {version: 8, schema: '{"type": "fixed", "name": "Item", "size": 8}'}`))
	if !strings.Contains(said, "the schema cannot be the next version") {
		t.Error(said)
	}
}

// An export of release 0.10.0 has given the registry only the latest version of each subject.
func TestAnEarlierVersionNeverBecomesTheLatest(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	version := func(n int) string {
		return fmt.Sprintf(`Schema item {version: %d, schema: '{"type": "enum", "name": "Item", "symbols": ["a", "b%[1]d"], "default": "a"}'}`+"\n", n)
	}
	s.is(s.apply(new(apply.Applier), s.resources("", version(3))), "Schema item created: new version\n1 created")
	const skipped = `Schema item skipped: version 1 is not added, because the subject has another history
Schema item skipped: version 2 is not added, because the subject has another history
`
	history := version(1) + version(2) + version(3)
	s.is(s.apply(new(apply.Applier), s.resources("", history)), skipped+"1 unchanged, 2 skipped")
	for _, a := range []*apply.Applier{{DryRun: true}, {}} {
		s.is(s.apply(a, s.resources("", history+version(4)+version(5))),
			skipped+"Schema item new version\nSchema item new version\n2 changed, 1 unchanged, 2 skipped")
	}
	said := s.apply(new(apply.Applier), s.resources("", history+
		`Schema order {schema: '{"type": "array", "items": "Item"}', references: [{name: Item, subject: item, version: 1}]}`))
	if !strings.Contains(said, "it refers to version 1 of item: the registry lacks that version") {
		t.Error(said)
	}
}

func TestAnExportLeavesTheDefaultsOfAClusterInUse(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.set(configs.Broker, "", map[string]string{"compression.type": "zstd"})
	s.ask(http.MethodPut, "/config", map[string]string{"compatibility": "NONE"}, nil)
	exported, _ := s.export()
	s.apply(new(apply.Applier), s.resources("", `
ClusterDefaults d {config: {compression.type: lz4}}
RegistryDefaults d {compatibility: FULL}
KafkaTopic ledger {}
Schema ledger {schema: '"int"'}`))
	s.is(s.apply(new(apply.Applier), &manifest.Set{ClusterDefaults: exported.ClusterDefaults, RegistryDefaults: exported.RegistryDefaults}), `
ClusterDefaults default skipped: the cluster has topics, so it keeps its defaults; remove onlyIfEmpty to change them
skipped: compression.type lz4 → zstd
RegistryDefaults default skipped: the registry has subjects, so it keeps its defaults; remove onlyIfEmpty to change them
skipped: compatibility FULL → NONE
2 skipped`)
}

func TestASecondRunAppliesTheDefaultsThatHaveFailed(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	const file = "ClusterDefaults d {onlyIfEmpty: true, config: {compression.type: %s}}\nKafkaTopic ledger {}"
	said := s.apply(new(apply.Applier), s.resources("", fmt.Sprintf(file, "unknown")))
	if !strings.Contains(said, "because the ClusterDefaults with onlyIfEmpty has failed") || !strings.Contains(said, "2 failed") {
		t.Error(said)
	}
	if said = s.apply(new(apply.Applier), s.resources("", fmt.Sprintf(file, "zstd"))); !strings.Contains(said, "1 created, 1 changed") {
		t.Error(said)
	}
}

func TestInvalidDefaultsAndVersionsAreRefused(t *testing.T) {
	const a, b = `Schema s {schema: '"int"'`, "}\n" + `Schema s {schema: '"long"'`
	for lines, want := range map[string]string{
		"ClusterDefaults a {}\nClusterDefaults b {}":                              "also declared",
		"ClusterDefaults a {config: {topic.policy.x: y}}":                         "declare it as a TopicPolicy",
		"ClusterDefaults a {state: absent}":                                       "write null",
		"RegistryDefaults a {config: {normalise: true}}":                          "did you mean normalize",
		"RegistryDefaults a {config: {normalize: often}}":                         "spec.config is not valid",
		a + ", metadata: {propertys: {}}}":                                        "spec.metadata is not valid",
		a + b + ", version: 2}":                                                   "needs a version too",
		a + ", version: 2" + b + ", version: 2}":                                  "version 2 of subject s is also declared",
		a + ", version: 1, compatibility: NONE" + b + ", version: 2}":             "only the last version",
		a + ", version: 1, references: [{name: n, subject: s, version: 1}]" + "}": "refers to itself",
		"Schema s {version: 1, state: absent}":                                    "deletes the whole subject",
	} {
		var text strings.Builder
		for line := range strings.Lines(lines) {
			words := strings.SplitN(strings.TrimSpace(line), " ", 3)
			fmt.Fprintf(&text, "--- {apiVersion: millrace.io/v1, kind: %s, metadata: {name: %s}, spec: %s}\n", words[0], words[1], words[2])
		}
		_, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: strings.NewReader(text.String())}.Read()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v", lines, err)
		}
	}
}
