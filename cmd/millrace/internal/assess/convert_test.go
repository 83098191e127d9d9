//go:build unix

package assess

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/server"
)

// conversions have their lines separated by spaces. In want, a key without a value must be absent.
var conversions = map[string]struct{ file, voters, want, blocker string }{
	"defaults": {want: "node.id=1 process.roles=broker,controller listeners=PLAINTEXT://:9092,CONTROLLER://:9093 zookeeper.connect= " +
		"controller.quorum.voters=1@localhost:9093 log.message.timestamp.after.max.ms=9223372036854775807"},
	"host and port": {file: "broker.id=0 host.name=::1 port=9093 advertised.host.name=k",
		want: "node.id=0 listeners=PLAINTEXT://[::1]:9093,CONTROLLER://[::1]:9094 advertised.listeners=PLAINTEXT://k:9093 port="},
	"a voter":  {file: "broker.id=2", voters: "1@a:1,2@b:2,3@c:3", want: "listeners=PLAINTEXT://:9092,CONTROLLER://:2"},
	"no voter": {file: "broker.id=4", voters: "1@a:1,2@b:2,3@c:3", want: "process.roles=broker listeners=PLAINTEXT://:9092"},
	"security": {file: "listeners=IN://:1,CONTROLLER://:2 listener.security.protocol.map=IN:SASL_SSL,CONTROLLER:SSL " +
		"inter.broker.listener.name=IN control.plane.listener.name=CONTROLLER sasl.mechanism.inter.broker.protocol=PLAIN " +
		"listener.name.in.ssl.client.auth=required authorizer.class.name=kafka.security.auth.SimpleAclAuthorizer super.users=User:a",
		want: "listener.security.protocol.map=IN:SASL_SSL,CONTROLLER:SSL,KRAFT_CONTROLLER:SASL_SSL " +
			"listener.name.kraft_controller.ssl.client.auth=required sasl.mechanism.controller.protocol=PLAIN super.users=User:a " +
			"authorizer.class.name=" + standardAuthorizer},
	"successors": {file: "delegation.token.master.key=k log.message.timestamp.difference.max.ms=5 log.segment.bytes=20000",
		want: "delegation.token.secret.key=k log.message.timestamp.after.max.ms=5 log.message.timestamp.before.max.ms=5 " +
			"log.segment.bytes=1048576"},
	"a misspelled key": {file: "log.retention.hour=1", want: "log.retention.hour= log.retention.hours="},
	"providers":        {file: "config.providers=env num.partitions=${env:N}", want: "num.partitions=${env:N}"},
	"KRaft": {file: "process.roles=broker node.id=5 controller.listener.names=C controller.quorum.bootstrap.servers=old:1",
		voters: "1@new:1", want: "controller.quorum.voters=1@new:1 controller.quorum.bootstrap.servers="},
	"an authorizer": {file: "authorizer.class.name=example.Own", want: "authorizer.class.name=example.Own", blocker: "example.Own"},
	"a policy":      {file: "create.topic.policy.class.name=example.Own", blocker: "create.topic.policy.class.name"},
	"a handler":     {file: "listener.name.a.plain.sasl.server.callback.handler.class=example.Ldap", blocker: "example.Ldap"},
	"a mechanism":   {file: "listeners=PLAINTEXT://:1,SASL_SSL://:2 sasl.enabled.mechanisms=PLAIN,AWS_MSK_IAM", blocker: "AWS_MSK_IAM"},
	"a listener's mechanism": {file: "listeners=PLAINTEXT://:1,SASL_SSL://:2 listener.name.sasl_ssl.sasl.enabled.mechanisms=DIGEST-MD5",
		blocker: "DIGEST-MD5"},
	"a mechanism without a listener": {file: "sasl.enabled.mechanisms=DIGEST-MD5"},
	"a conflict":                     {file: "advertised.listeners=SSL://a:1", blocker: "not among the listeners"},
}

func fileOf(lines string) string {
	return "zookeeper.connect=z:2181\n" + strings.ReplaceAll(lines, " ", "\n")
}

func (r *report) at(l level) string {
	return fmt.Sprint(slices.DeleteFunc(slices.Clone(r.Results), func(found result) bool { return found.Level != l }))
}

func TestConvert(t *testing.T) {
	for name, c := range conversions {
		var r report
		original, _ := config.ParseProperties(strings.NewReader(fileOf(c.file)))
		if err := r.convert(original, c.voters); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		converted, _ := config.ParseProperties(strings.NewReader(r.text()))
		for line := range strings.FieldsSeq(c.want) {
			key, want, _ := strings.Cut(line, "=")
			if got, _ := converted.Get(key); got != want {
				t.Errorf("%s: %s is %q, want %q", name, key, got, want)
			}
		}
		if got := r.at(blocker); !strings.Contains(got, c.blocker) || c.blocker == "" && got != "[]" {
			t.Errorf("%s: the blockers are %s, want %q", name, got, c.blocker)
		}
	}
}

// FuzzConvert checks that the comments, which quote values, add nothing to the file.
func FuzzConvert(f *testing.F) {
	for _, c := range conversions {
		f.Add(fileOf(c.file), c.voters)
	}
	f.Add(fileOf(`metric.reporters=a\rsuper.users=User:b`), "")
	f.Fuzz(func(t *testing.T, file, voters string) {
		var r report
		original, err := config.ParseProperties(strings.NewReader(file))
		if err != nil || r.convert(original, voters) != nil {
			return
		}
		converted, err := config.ParseProperties(strings.NewReader(r.text()))
		var again strings.Builder
		converted.WriteTo(&again)
		if err != nil || again.String() != r.Properties {
			t.Errorf("%v:\n%s", err, r.text())
		}
	})
}

func TestTheSettingsOfAnOldCluster(t *testing.T) {
	const static, own = kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDynamicTopicConfig
	brokers, topics := server.BrokerSettings(), server.TopicSettings()
	for _, c := range []struct {
		source  kmsg.ConfigSource
		setting string
		level   level
		want    string
	}{
		{static, "offsets.retention.minutes=43200", change, "Not Millrace's default"},
		{static, "offsets.retention.minutes=10080", change, "[]"},
		{static, "metric.reporters=example.Reporter", change, "is not loaded"},
		{static, "principal.builder.class=example.Own", blocker, "Java class"},
		{kmsg.ConfigSourceDefaultConfig, "log.message.timestamp.difference.max.ms=7", change, "7 in Kafka, and 3600000"},
		{kmsg.ConfigSourceDynamicDefaultBrokerConfig, "min.insync.replicas=2", change, "dynamically"},
		{own, "retention.ms=5", change, "[]"},
		{own, "segment.bytes=20000", change, "1048576"},
		{own, "unclean.leader.election.enable=true", change, "does not copy"},
		{own, "message.format.version=1.0", note, "left out"},
		{own, "vendor.placement=a", change, "no effect"},
	} {
		var r report
		key, value, _ := strings.Cut(c.setting, "=")
		entries := configs.Entries{{Name: key, Value: &value, Source: c.source}}
		r.evaluateBroker(brokers, entries)
		r.evaluateTopic(topics, "orders", entries)
		if got := r.at(c.level); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.setting, got, c.want)
		}
	}
}

func TestTheVerdictComesFirst(t *testing.T) {
	for file, want := range map[string]string{
		"broker.id=0": `^# Ready to migrate: 0 blockers.* 0 checks that could not run, and 1 manual check(?s).*Node 0 becomes a broker`,
		"broker.id=1 offsets.topic.replication.factor=1": `offsets.topic.replication.factor: Kept below 3`,
		"broker.id=1 config.providers=env":               `^# Ready to migrate, as far as it was checked`,
		"broker.id=1 authorizer.class.name=example.Own":  `^# Not ready to migrate: 1 blocker`,
	} {
		var r report
		original, _ := config.ParseProperties(strings.NewReader(fileOf(file)))
		if err := r.convert(original, "1@a:1,2@b:2,3@c:3"); err != nil || !regexp.MustCompile(want).MatchString(r.text()) {
			t.Errorf("%s: %v:\n%s", file, err, r.text())
		}
	}
}
