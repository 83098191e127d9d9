package watch

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
)

func TestOverriddenSettings(t *testing.T) {
	family := []config.Synonym{{Name: "log.retention.ms"}, {Name: "log.retention.hours", Factor: config.Hours}}
	topics := config.NewTable(config.Key{Name: "retention.ms", Type: config.Long, Synonyms: family})
	brokers := config.NewTable(config.Key{Name: "log.retention.ms", Type: config.Long, Synonyms: family},
		config.Key{Name: "min.insync.replicas", Type: config.Int}, config.Key{Name: "ssl.key.password", Type: config.Password})
	layer := func(source config.Source, setting string) config.Layer {
		name, value, _ := strings.Cut(setting, "=")
		return config.Layer{Source: source, Values: map[string]string{name: value}}
	}
	for _, c := range []struct {
		file, cluster, broker, want string
		warns                       bool
	}{
		{cluster: "min.insync.replicas=1"},
		{file: "min.insync.replicas=2"},
		{file: "min.insync.replicas=2 ", cluster: "min.insync.replicas=2"},
		{file: "min.insync.replicas=2", cluster: "min.insync.replicas=1", want: "cluster default min.insync.replicas=1", warns: true},
		{file: "min.insync.replicas=1", cluster: "min.insync.replicas=2", want: "cluster default min.insync.replicas=2"},
		{file: "log.retention.hours=1", cluster: "log.retention.ms=3600000"},
		{file: "log.retention.hours=2", cluster: "log.retention.ms=3600000", want: "log.retention.hours=2 in the properties"},
		{file: "log.retention.ms=5", cluster: "log.retention.ms=6", broker: "log.retention.ms=5"},
		{file: "log.retention.ms=5", broker: "log.retention.ms=7", want: "this broker's dynamic config log.retention.ms=7"},
		{file: "ssl.key.password=secret1", broker: "ssl.key.password=secret2", want: "ssl.key.password overrides"},
	} {
		found := overrides([]config.Layer{layer(config.SourceDynamicBroker, c.broker), layer(config.SourceDynamicDefaultBroker, c.cluster),
			layer(config.SourceStaticBroker, c.file)}, topics, brokers)
		if len(found) != min(len(c.want), 1) {
			t.Errorf("%+v: found %+v", c, found)
		}
		for _, o := range found {
			if text := o.text(1); !strings.Contains(text, c.want) || strings.Contains(text, "secret") || o.weakensDurability() != c.warns {
				t.Errorf("%+v: %s", c, text)
			}
		}
	}
}
