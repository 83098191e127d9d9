package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestOnlyATopicOfAnotherRequestEndangersQueuedOnes(t *testing.T) {
	g := newGate(t)
	before := g.image
	g.apply(&wire.TopicRecord{Name: "new", TopicID: [16]byte{7}})
	creation := func(code kafka.ErrorCode) wire.Message {
		return &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopics{{Name: "new", ErrorCode: code}}}
	}
	for name, c := range map[string]struct {
		response wire.Message
		want     bool
	}{
		"the request has created it":     {creation(kafka.None), false},
		"the request has found it there": {creation(kafka.TopicAlreadyExists), true},
		"the request is of another kind": {&wire.DeleteTopicsResponse{}, true},
	} {
		if got := createdByOthers(before, g.image, c.response); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	if createdByOthers(g.image, g.image, &wire.DeleteTopicsResponse{}) {
		t.Error("a topic that existed before counts as created")
	}
}
