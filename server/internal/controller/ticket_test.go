package controller

import (
	"context"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// ticketFor fetches a ticket for a request, as a broker does.
func (k *cluster) ticketFor(request wire.Message) Caller {
	k.t.Helper()
	response, err := k.ask(&wire.TicketRequest{})
	if err != nil {
		k.t.Fatal(err)
	}
	r := response.(*wire.TicketResponse)
	return Caller{Ticket: &Ticket{Epoch: r.ControllerEpoch, IssuedMs: r.IssuedMs, Topics: Pins(request, k.log.committed)}}
}

func TestALateRequestMeetsOnlyTheTopicThatItNamed(t *testing.T) {
	name, topic := "t", int8(kafka.ResourceTopic)
	for _, request := range []wire.Message{
		&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: &name}}},
		&wire.DeleteTopicsRequest{TopicNames: []string{name}},
		&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopics{{Name: name, Count: 5}}},
		&wire.AlterConfigsRequest{Resources: []wire.AlterConfigsRequestResources{{ResourceType: topic, ResourceName: name}}},
		&wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{{ResourceType: topic, ResourceName: name}}},
		&wire.AlterPartitionReassignmentsRequest{Topics: []wire.AlterPartitionReassignmentsRequestTopics{{Name: name}}},
		&wire.ElectLeadersRequest{TopicPartitions: []wire.ElectLeadersRequestTopicPartitions{{Topic: name}}},
	} {
		k := newCluster(t, 1, nil)
		k.join(1, 1, "")
		submit := func(caller Caller) error {
			_, _, _, err := k.c.submit(caller, request, request.Info().MaxVersion)
			k.deliver()
			return err
		}
		beforeCreation := k.ticketFor(request)
		k.ask(createRequest(name, 1, 1))
		ofTheFirst := k.ticketFor(request)
		k.ask(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: &name}}})
		k.ask(createRequest(name, 1, 1))
		end := k.log.end
		for _, late := range []Caller{beforeCreation, ofTheFirst} {
			if err := submit(late); kafka.CodeOf(err) != kafka.InconsistentTopicID || k.log.end != end {
				t.Errorf("%s: %v, and %d records", request.Info().Name, err, k.log.end-end)
			}
		}
		if err := submit(k.ticketFor(request)); err != nil {
			t.Errorf("%s in time: %v", request.Info().Name, err)
		}
	}
}

func TestATicketExpires(t *testing.T) {
	k := newCluster(t, 1, nil)
	k.join(1, 1, "")
	request := &wire.CreateAclsRequest{}
	want := func(what string, caller Caller, code kafka.ErrorCode) {
		t.Helper()
		if _, _, _, err := k.c.submit(caller, request, 3); kafka.CodeOf(err) != code {
			t.Errorf("%s: %v, want %s", what, err, code)
		}
	}
	caller := k.ticketFor(request)
	k.now = k.now.Add(2 * time.Second)
	want("at the end of a session", caller, kafka.None)
	k.now = k.now.Add(time.Millisecond)
	want("after it", caller, kafka.NotController)

	caller = k.ticketFor(request)
	k.lose()
	k.elect()
	k.deliver()
	want("of the controller before", caller, kafka.NotController)
}

func TestARequestThatWasGivenUpIsNotDecided(t *testing.T) {
	k := newCluster(t, 1, nil)
	k.join(1, 1, "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	end := k.log.end
	if _, err := k.c.Handle(ctx, Caller{}, createRequest("t", 1, 1), 7); kafka.CodeOf(err) != kafka.RequestTimedOut || k.log.end != end {
		t.Errorf("%v, and %d records", err, k.log.end-end)
	}
}
