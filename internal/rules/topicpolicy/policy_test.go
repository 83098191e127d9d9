package topicpolicy_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

func TestRulesJudgeValuesAsABrokerReadsThem(t *testing.T) {
	for _, row := range []struct {
		rule, value string
		admitted    bool
	}{
		{"retention.ms=..10", "10", true}, {"retention.ms=..10", " +11", false}, {"retention.ms=..10", "-1", false},
		{"retention.ms=5..", "-1", true}, {"retention.ms=5..", "4", false}, {"retention.bytes=..10", "-7", false},
		{"local.retention.ms=..10", "-2", false}, {"local.retention.ms=..100", "-2", true},
		{"min.cleanable.dirty.ratio=0.1..0.5", "0.6", false}, {"min.insync.replicas=2|3", "02", true},
		{"cleanup.policy=delete|compact,delete", "delete, compact", true}, {"cleanup.policy=delete", "compact,delete", false},
		{"cleanup.policy=delete", "", false}, {"preallocate=false", "FALSE", true},
	} {
		p, err := topicpolicy.Parse("p", "prefix=;"+row.rule)
		if err != nil {
			t.Fatal(err)
		}
		settings := map[string]string{"retention.ms": "50"}
		settings[p.Rules[0].Key] = row.value
		if err := p.Check(nil, &topicpolicy.Topic{Setting: func(key string) string { return settings[key] }}, nil); (err == nil) != row.admitted {
			t.Errorf("%s with %q: %v", row.rule, row.value, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("prefix=a; partitions=1..3; cleanup.policy=delete|compact; total.retention.bytes=..9")
	f.Add("prefix=;a=NaN..")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := topicpolicy.Parse("p", text)
		if err != nil {
			return
		}
		topic := &topicpolicy.Topic{Partitions: 1, Replicas: 1, Setting: func(string) string { return "-1" }}
		if err := p.Check(topic, topic, nil); err != nil {
			t.Errorf("a change of nothing: %v", err)
		}
	})
}
