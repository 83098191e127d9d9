package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// harmless are the settings in which brokers may differ: a partition is served more or less quickly, but with the same records.
var harmless = strings.Fields(`
	compression.gzip.level compression.lz4.level compression.zstd.level file.delete.delay.ms index.interval.bytes preallocate
	min.cleanable.dirty.ratio segment.bytes segment.index.bytes segment.jitter.ms segment.ms
	local.retention.bytes local.retention.ms remote.copy.lag.bytes remote.copy.lag.ms unclean.leader.election.enable`)

// A broker's file gives defaults to topics. Each such setting has a rule, or is listed as harmless.
func TestEveryDefaultOfTopicsIsJudged(t *testing.T) {
	brokerKeys := config.NewTable(slices.Concat(BrokerKeys(), replica.BrokerKeys(), commitlog.BrokerKeys())...)
	for _, k := range slices.Concat(TopicKeys(), replica.TopicKeys(), commitlog.TopicKeys()) {
		_, sameName := brokerKeys.Lookup(k.Name)
		ruled := slices.ContainsFunc(compatRules, func(r compatRule) bool { return r.key == k.Name })
		if (sameName || len(k.Synonyms) > 0) && ruled == slices.Contains(harmless, k.Name) {
			t.Errorf("%s must be either in compatRules or in harmless", k.Name)
		}
	}
}

func TestMisfits(t *testing.T) {
	topicKeys := config.NewTable(slices.Concat(replica.TopicKeys(), commitlog.TopicKeys())...)
	brokerKeys := config.NewTable(slices.Concat(replica.BrokerKeys(), []config.Key{{Name: "audit.topic", Type: config.String}})...)
	setupOf := func(file, store string, listeners ...string) brokerSettings {
		layer := config.Layer{Source: config.SourceStaticBroker, Values: map[string]string{}}
		if key, value, set := strings.Cut(file, "="); set {
			layer.Values[key] = value
		}
		s := brokerSettings{}
		for _, x := range CompatSettings(topicKeys, brokerKeys, []config.Layer{layer}, store, listeners) {
			s[x.Name] = x.Value
		}
		return s
	}
	with := func(file string) brokerSettings { return setupOf(file, "s3://a", "IN", "OUT") }
	usual, noStore := with(""), setupOf("", "", "IN", "OUT")
	plain, tiered, table := topicTraits{name: "t"}, topicTraits{name: "t", tiered: true}, topicTraits{name: "t", compacted: true}
	registry := with("confluent.schema.registry.url=http://user:secret@a")
	validated := func(part string) topicTraits {
		return topicTraits{overrides: map[string]string{"confluent." + part + ".schema.validation": "true"}}
	}
	for _, c := range []struct {
		name           string
		leader, broker brokerSettings
		topic          topicTraits
		says           string
	}{
		{"the same file", usual, usual, tiered, ""},
		{"no object storage", usual, noStore, tiered, "remote.log.storage.system.enable"},
		{"no object storage, and none is needed", usual, noStore, plain, ""},
		{"no object storage, beside a leader of an earlier release", nil, noStore, tiered, "remote.log.storage.system.enable"},
		{"away from a leader without object storage", noStore, usual, tiered, ""},
		{"another prefix", usual, setupOf("", "s3://a/b", "IN", "OUT"), tiered, `object storage "s3://a/b"`},
		{"another prefix, before the topic is tiered", usual, setupOf("", "s3://a/b", "IN", "OUT"), plain, `object storage "s3://a/b"`},
		{"another prefix, and the topic cannot be tiered", usual, setupOf("", "s3://a/b", "IN", "OUT"), table, ""},
		{"another endpoint, before the topic is tiered", usual, setupOf("", "s3://a at b", "IN", "OUT"), plain, ""},
		{"the first broker with object storage", noStore, usual, plain, ""},
		{"a broker of an earlier release", usual, nil, tiered, ""},
		{"a shorter retention", usual, with("log.retention.hours=1"), plain, "retention.ms"},
		{"the same retention in other units", usual, with("log.retention.minutes=10080"), plain, ""},
		{"no limit", usual, with("log.retention.ms=-1"), plain, ""},
		{"a limit in place of none", usual, with("log.retention.bytes=1000000000"), plain, "retention.bytes"},
		{"a default that the topic overrides", usual, with("log.retention.hours=1"),
			topicTraits{overrides: map[string]string{"retention.ms": "5"}}, ""},
		{"another policy", usual, with("log.cleanup.policy=compact"), plain, "cleanup.policy"},
		{"the same policy in another order", with("log.cleanup.policy=compact,delete"), with("log.cleanup.policy=delete, compact"),
			plain, ""},
		{"the cleaner off", usual, with("log.cleaner.enable=FALSE"), table, "log.cleaner.enable"},
		{"the cleaner off, and none is needed", usual, with("log.cleaner.enable=false"), plain, ""},
		{"no cleaner threads", usual, with("log.cleaner.threads=0"), table, "log.cleaner.threads"},
		{"more cleaner threads", usual, with("log.cleaner.threads=4"), table, ""},
		{"smaller batches", usual, with("message.max.bytes=1000"), plain, "max.message.bytes"},
		{"less durability", usual, with("log.durability=cache"), plain, "durability"},
		{"more durability", with("log.durability=cache"), usual, plain, ""},
		{"a listener less", usual, setupOf("", "s3://a", "IN"), plain, "listener names"},
		{"no registry for values", registry, usual, validated("value"), `registry.url) "none", those of broker 1 give "set"`},
		{"no registry for keys", registry, usual, validated("key"), "confluent.schema.registry.url"},
		{"no registry, and none is needed", registry, usual, plain, ""},
		{"away from a leader without a registry", usual, registry, validated("value"), ""},
		{"another URL of the registry", registry, with("confluent.schema.registry.url=http://b"), validated("value"), ""},
		{"no audit log", with("audit.topic=audit"), usual, plain, "audit.topic"},
		{"away from a leader without an audit log", usual, with("audit.topic=audit"), plain, ""},
	} {
		if got := c.broker.incompatibility(c.leader, 1, c.topic); !strings.Contains(got, c.says) || (got == "") != (c.says == "") {
			t.Errorf("%s: %q, want %q", c.name, got, c.says)
		}
	}
}

func TestAMisfitNamesEachBrokerThatHasTheWrongFile(t *testing.T) {
	image := restarted(t, nil).log.committed
	var reports []*loadReport
	for id, policy := range map[int32]string{1: "delete", 2: "compact", 3: "compact"} {
		settings := []wire.ReportLoadRequestSettings{{Name: "cleanup.policy", Value: policy}}
		reports = append(reports, &loadReport{ReportLoadRequest: &wire.ReportLoadRequest{BrokerID: id, Settings: settings}})
	}
	f := newCompatChecker(image, reports)
	for _, id := range []int32{2, 3} {
		if why := f.incompatibility(image.Topic("t").ID, 1, id); !strings.HasPrefix(why, fmt.Sprintf("broker %d cannot serve topic t: ", id)) {
			t.Errorf("the reason for broker %d is %q", id, why)
		}
	}
}
