package findingtest_test

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

func init() {
	add(
		scenario{code: finding.TopicInvalidRecords, waits: 10 * time.Minute, play: func(s *scene) {
			s.cluster.CreateTopic("payments", 1, "confluent.value.schema.validation", "true")
			if s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "payments", Value: []byte("no id")}).FirstErr() == nil {
				s.Fatal("the record is stored")
			}
			s.seeSaying("topic/payments/user/ANONYMOUS/node/1", "has rejected 1 invalid record that the user ANONYMOUS sent")
			s.byHand("correct the producer", func() {})
		}},
		scenario{
			code: finding.TopicContractUnavailable, properties: settings{"confluent.schema.registry.url": "no URL\x7f"},
			play: func(s *scene) {
				s.cluster.CreateTopic("payments", 1, "contract.mode", "report")
				s.seeSaying("topic/payments/node/1", "cannot load the subject payments-value")
				s.byHand("remove the cause", func() { s.millrace("config", "set", "topic", "payments", "contract.mode=none") })
			},
		},
	)
}
