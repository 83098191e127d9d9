package lifetest_test

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/testrun"
)

var columns = []column{
	{name: "created again", quick: true, happen: func(s *scene) {
		s.delete()
		s.create(topic, 2)
	}},
	{name: "created again with fewer partitions", happen: func(s *scene) {
		s.delete()
		s.create(topic, 1)
	}},
	{name: "deleted for a while", happen: func(s *scene) {
		s.delete()
		if s.row.realTime {
			s.idle(5 * time.Second)
		} else {
			s.idle(6 * time.Minute) // beyond metadata.max.age.ms
		}
		s.create(topic, 3) // fails if the client has created it without a record
	}},
	{name: "partitions added", quick: true, happen: func(s *scene) {
		added, err := s.admin.CreatePartitions(s.Context(), 2, topic)
		s.must(err)
		s.must(added.Error())
		s.agree(topic, 4)
	}},
	{name: "size limit lowered", happen: func(s *scene) {
		s.limit("5000")
		s.size = 1000
	}},
	{name: "size limit raised", happen: func(s *scene) {
		s.limit("200000")
		s.size = 60_000
		s.send(2)
		s.size = 100
	}},
	{name: "right revoked", quick: true, repeats: true, happen: func(s *scene) {
		operation := kadm.OpRead
		if s.row.writes {
			operation = kadm.OpWrite
		}
		all := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").AllowHosts("*").Operations(kadm.OpAll)
		deny := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(operation)
		for _, rule := range []*kadm.ACLBuilder{all, deny} {
			_, err := s.admin.CreateACLs(s.Context(), rule)
			s.must(err)
		}
		for range 4 {
			s.send(10)
			s.idle(500 * time.Millisecond)
		}
		if _, ends := s.row.endsOn["right revoked"]; ends { // a slow client may not have asked yet
			testrun.Await(s, time.Minute, "the end of the client", func() bool { return s.flow.ended() != nil })
		}
		_, err := s.admin.DeleteACLs(s.Context(), deny)
		s.must(err)
	}},
	{name: "cluster restarted", repeats: true, happen: func(s *scene) { s.cluster.Restart() }},
	{name: "new leader", brokers: 3, repeats: true, happen: func(s *scene) {
		topics, err := s.admin.ListTopics(s.Context(), topic)
		s.must(err)
		s.send(10)
		s.cluster.StopNode(int(topics[topic].Partitions[0].Leader))
	}},
}

func (s *scene) delete() {
	if s.row.writes {
		var values []string
		s.await("the records of the topic", func() bool {
			values = s.contents()
			return len(s.earlier)+len(values) >= s.count
		})
		s.earlier = append(s.earlier, values...)
	}
	_, err := s.admin.DeleteTopic(s.Context(), topic)
	s.must(err)
	s.agree(topic, 0)
}

func (s *scene) limit(bytes string) {
	altered, err := s.admin.AlterTopicConfigs(s.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: &bytes}}, topic)
	s.must(err)
	s.must(altered[0].Err)
	s.idle(time.Second) // until all brokers have it
}

// idle lets time pass, in which a reader is asked for records as its users would ask.
func (s *scene) idle(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(d / 10) {
		if !s.row.writes {
			s.flow.received()
		}
	}
}
