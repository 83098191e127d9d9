package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestMetadataByIDs(t *testing.T) {
	g := newGate(t)
	g.apply(append(append(aTopic("a", 1, 1), aTopic("b", 2, 1)...), aBroker(1, "one", false))...)
	a, b := g.image.Topic("a").ID, g.image.Topic("b").ID
	name := "b"
	for _, test := range []struct {
		what    string
		version int16
		topics  []wire.MetadataRequestTopics
		want    string
	}{
		{"ids, one twice", 12, []wire.MetadataRequestTopics{{TopicID: a}, {TopicID: b}, {TopicID: a}}, "a:NONE b:NONE "},
		{"a name beside an id", 12, []wire.MetadataRequestTopics{{TopicID: a}, {Name: &name}}, "a:NONE "},
		{"neither", 13, []wire.MetadataRequestTopics{{}}, "UNKNOWN_SERVER_ERROR :UNKNOWN_SERVER_ERROR "},
		{"an id below version 12", 11, []wire.MetadataRequestTopics{{TopicID: a, Name: &name}}, "INVALID_REQUEST b:INVALID_REQUEST "},
		{"an id that nobody has", 12, []wire.MetadataRequestTopics{{TopicID: kafka.TopicID{9}}}, "null:UNKNOWN_TOPIC_ID "},
	} {
		request := wire.NewMetadataRequest()
		request.Topics, request.AllowAutoTopicCreation = test.topics, false
		response := describeMetadata(g.call(test.version), request).(*wire.MetadataResponse)
		got := ""
		if response.ErrorCode != kafka.None {
			got = response.ErrorCode.String() + " "
		}
		for _, one := range response.Topics {
			shown := "null"
			if one.Name != nil {
				shown = *one.Name
			}
			got += shown + ":" + one.ErrorCode.String() + " "
		}
		if got != test.want {
			t.Errorf("%s: %s, want %s", test.what, got, test.want)
		}
	}
}

// What may be done with a topic is told of one that does not exist, too, and of a name that no topic can have; an id
// without a topic has no name to ask about.
func TestMetadataOperationsOfNoTopic(t *testing.T) {
	g := newGate(t)
	g.apply(append(aTopic("a", 1, 1), aBroker(1, "one", false))...)
	for _, requested := range []bool{true, false} {
		request := wire.NewMetadataRequest()
		request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, requested
		names := []string{"a", "nowhere", "not a name!"}
		for i := range names {
			request.Topics = append(request.Topics, wire.MetadataRequestTopics{Name: &names[i]})
		}
		want := int32(notRequested)
		if requested {
			want = 3576 // as Apache Kafka without an authorizer says
		}
		for _, one := range describeMetadata(g.call(13), request).(*wire.MetadataResponse).Topics {
			if one.TopicAuthorizedOperations != want {
				t.Errorf("asked %v, %s (%v): operations %d, want %d", requested, *one.Name, one.ErrorCode, one.TopicAuthorizedOperations, want)
			}
		}
	}
	request := wire.NewMetadataRequest()
	request.IncludeTopicAuthorizedOperations, request.Topics = true, []wire.MetadataRequestTopics{{TopicID: kafka.TopicID{9}}}
	one := describeMetadata(g.call(13), request).(*wire.MetadataResponse).Topics[0]
	if one.ErrorCode != kafka.UnknownTopicID || one.TopicAuthorizedOperations != notRequested {
		t.Errorf("an id that nobody has: %v, operations %d", one.ErrorCode, one.TopicAuthorizedOperations)
	}
}
