package lifetest_test

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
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
		s.revoke(func() {
			for range 4 {
				s.send(10)
				s.idle(500 * time.Millisecond)
			}
		})
	}},
	{name: "records deleted", repeats: true, happen: func(s *scene) {
		if s.row.writes {
			s.remember()
			s.trim()
			return
		}
		s.revoke(func() { // so that the reader has no time to read them
			s.idle(time.Second)
			for n := range 20 {
				s.excused = append(s.excused, s.count+n)
			}
			s.send(20)
			s.trim()
		})
	}},
	{name: "the end is compacted away", quick: true, repeats: true, happen: func(s *scene) {
		if s.row.writes {
			s.remember()
		}
		if s.restart == nil {
			s.compactEnds()
		} else {
			s.restart(s.compactEnds) // a client reads its state to the end when it starts
		}
	}},
	{name: "cluster restarted", repeats: true, happen: func(s *scene) { s.cluster.Load().Restart() }},
	{name: "new leader", brokers: 3, repeats: true, happen: func(s *scene) {
		topics, err := s.admin.ListTopics(s.Context(), topic)
		s.must(err)
		s.send(10)
		s.cluster.Load().StopNode(int(topics[topic].Partitions[0].Leader))
	}},
	{name: "password changed", logins: true, repeats: true, happen: func(s *scene) {
		s.setPassword("second")
		s.restartCluster() // a connection outlives its password
		s.send(10)
		s.await("the client to name the cause", func() bool {
			s.idle(100 * time.Millisecond)
			return s.refusesLogin(s.said.String())
		})
		s.setPassword(password)
	}},
	{name: "cluster replaced", repeats: true, happen: func(s *scene) {
		if s.row.writes {
			s.remember()
		}
		s.endCluster()
		s.startCluster()
	}},
	{name: "offsets deleted", quick: true, repeats: true, happen: func(s *scene) {
		s.restart(func() { // brokers do not delete the offsets of a group with members
			s.send(10)
			testrun.Await(s, 2*time.Minute, "the deletion of all groups", func() bool {
				groups, err := s.admin.ListGroups(s.Context())
				if err != nil {
					return false
				}
				deleted, err := s.admin.DeleteGroups(s.Context(), groups.Groups()...)
				return cmp.Or(err, deleted.Error()) == nil
			})
			if s.flow.forget != nil {
				s.flow.forget()
			}
		})
	}},
}

// refusesLogin reports whether a text of the client names a refused login, in a column that has one.
func (s *scene) refusesLogin(text string) bool {
	return s.column.logins && strings.Contains(strings.ToLower(text), "authentication")
}

// revoke takes the client's right to the topic away while a function runs.
func (s *scene) revoke(during func()) {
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
	during()
	if _, ends := s.row.endsOn["right revoked"]; ends { // a slow client may not have asked yet
		testrun.Await(s, time.Minute, "the end of the client", func() bool { return s.flow.ended() != nil })
	}
	_, err := s.admin.DeleteACLs(s.Context(), deny)
	s.must(err)
}

// remember enters what a writer has written in the ledger, before it is deleted.
func (s *scene) remember() {
	var values []string
	s.await("the records of the topic", func() bool {
		values = s.contents()
		return len(s.earlier)+len(values) >= s.count
	})
	s.earlier = append(s.earlier, values...)
}

// trim deletes all records of the topic.
func (s *scene) trim() {
	ends, err := s.admin.ListEndOffsets(s.Context(), topic)
	s.must(cmp.Or(err, ends.Error()))
	deleted, err := s.admin.DeleteRecords(s.Context(), ends.Offsets())
	s.must(cmp.Or(err, deleted.Error()))
}

// compactEnds leaves the last offset without a record in the topic, and in the compacted topics of the client.
func (s *scene) compactEnds() {
	topics, err := s.admin.ListTopics(s.Context())
	s.must(err)
	described, err := s.admin.DescribeTopicConfigs(s.Context(), topics.Names()...)
	s.must(err)
	compacted := func(c kadm.Config) bool { return c.Key == "cleanup.policy" && c.MaybeValue() == "compact" }
	for _, t := range described {
		if t.Name == topic || slices.ContainsFunc(t.Configs, compacted) {
			scantest.CompactEndAway(s, s.open, t.Name)
		}
	}
	s.configure("cleanup.policy", "delete") // the next records have no keys
}

func (s *scene) delete() {
	if s.row.writes {
		s.remember()
	}
	_, err := s.admin.DeleteTopic(s.Context(), topic)
	s.must(err)
	s.agree(topic, 0)
}

func (s *scene) limit(bytes string) { s.configure("max.message.bytes", bytes) }

func (s *scene) configure(key, value string) {
	altered, err := s.admin.AlterTopicConfigs(s.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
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
