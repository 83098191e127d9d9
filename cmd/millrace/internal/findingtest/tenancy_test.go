package findingtest_test

import (
	"time"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// workerSetting plays a finding about a worker's file, which one more line ends.
func (s *scene) workerSetting(remedy string, lines ...string) {
	stop := s.start("connect", "worker", s.workerFile(lines...))
	s.see(finding.Subject("service", "connect/workers"))
	s.byHand(remedy, func() {
		stop()
		s.start("connect", "worker", s.workerFile(append(lines, remedy)...))
	})
}

func init() {
	add(
		scenario{code: finding.ConnectInheritsCredentials, play: func(s *scene) {
			s.workerSetting("connector.client.credentials.inherit=false", "consumer.sasl.mechanism=PLAIN",
				`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="worker" password="p";`)
		}},
		scenario{code: finding.ConnectUnsignedRequests, play: func(s *scene) {
			s.workerSetting("connect.protocol=sessioned", "connect.protocol=compatible", "rest.basic.auth.file="+s.file("ada: p"),
				"rest.extension.classes=org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension")
		}},
		scenario{
			code: finding.AccessWildcardACL, waits: time.Minute,
			properties: settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"},
			play: func(s *scene) {
				s.millrace("acl", "allow", "User:*", "read", "topic:connect-*")
				s.start("connect", "worker", s.workerFile("rest.extension.classes=io.millrace.connect.KafkaAuthRestExtension",
					"authentication.kafka.security.protocol=SASL_PLAINTEXT"))
				s.see(finding.Subject("service", "connect/workers"))
				s.byHand("replace the ACL", func() { s.millrace("acl", "remove", "User:*", "read", "topic:connect-*") })
			},
		},
		scenario{
			code:       finding.AccessInactiveACL,
			properties: settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"},
			play: func(s *scene) {
				stored := access.RuleOf(copycases.From("10.0.0.0/8", copycases.Allow("User:ann", acl.Read, "orders")))
				stored.Inactive = true
				s.must(access.AddRules(s.Context(), s.cluster.Client(), []access.Rule{stored}))
				s.seeSaying("acl", "User:ann READ on topic orders from 10.0.0.0/8")
				s.millrace(append(s.printed("acl allow"), "ann", "read", "topic:orders", "--host", "10.0.0.0/8")...)
			},
		},
		scenario{code: finding.TopicPolicyViolated, play: func(s *scene) {
			s.cluster.CreateTopic("shop.orders", 1)
			s.millrace("config", "set", "cluster", "topic.policy.shop=prefix=shop.; retention.ms=..3600000")
			s.see(finding.Subject("topic", "shop.orders", "policy", "shop"))
			s.byHand("change the topic", func() { s.millrace("config", "set", "topic", "shop.orders", "retention.ms=3600000") })
		}},
		scenario{code: finding.TopicNoRegistry, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.millrace("config", "set", "topic", "orders", "confluent.value.schema.validation=true")
			s.see(finding.Subject("topic", "orders"))
			s.byHand("turn off schema validation", func() { s.millrace("config", "set", "topic", "orders", "confluent.value.schema.validation=false") })
		}},
	)
}
