package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// answering is a controller with one response. Without one, it times out.
type answering struct{ response wire.Message }

func (a answering) Forward(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error) {
	if a.response == nil {
		return nil, kafka.RequestTimedOut
	}
	return a.response, nil
}

func TestChangesAreRecordedByTheirOutcome(t *testing.T) {
	deletion := &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}
	deleted := func(code kafka.ErrorCode) wire.Message {
		return &wire.DeleteTopicsResponse{Responses: []wire.DeleteTopicsResponseResponses{{Name: new("t"), ErrorCode: code}}}
	}
	setting := func(owner kafka.ResourceType, key string, dryRun bool) wire.Message {
		return &wire.AlterConfigsRequest{ValidateOnly: dryRun, Resources: []wire.AlterConfigsRequestResources{
			{ResourceType: int8(owner), Configs: []wire.AlterConfigsRequestConfigs{{Name: key, Value: new("v")}}}}}
	}
	token := &wire.CreateDelegationTokenResponse{TokenID: "id", PrincipalType: "User", PrincipalName: "ada", Hmac: []byte("secret")}
	altered := &wire.AlterConfigsResponse{}
	for name, c := range map[string]struct {
		request, response wire.Message
		want              string // "" for no record
	}{
		"accepted":    {deletion, deleted(kafka.None), `"change":"DELETE_TOPIC","resource":"TOPIC","name":"t","node":7`},
		"refused":     {deletion, deleted(kafka.UnknownTopicOrPartition), ""},
		"no answer":   {deletion, nil, `"name":"t","unconfirmed":true`},
		"a dry run":   {setting(kafka.ResourceTopic, "k", true), altered, ""},
		"a topic":     {setting(kafka.ResourceTopic, "k", false), altered, `{"k":"v"}`},
		"a broker":    {setting(kafka.ResourceBroker, "k", false), altered, `{"k":"(hidden)"}`},
		"a link":      {setting(kafka.ResourceLink, "k", false), altered, `{"k":"(hidden)"}`},
		"too long":    {setting(kafka.ResourceTopic, strings.Repeat("k", maxChangeBytes), false), nil, `{"omitted":"too long"}`},
		"a token":     {&wire.CreateDelegationTokenRequest{}, token, `"name":"id","details":{"owner":"User:ada"},"node":7`},
		"a heartbeat": {&wire.BrokerHeartbeatRequest{}, nil, ""},
	} {
		var log strings.Builder
		a := &Authorizer{notes: newNotes("audit"), log: slog.New(slog.NewTextHandler(&log, nil))}
		response, err := a.Recording(7, answering{c.response}).Forward(t.Context(), controller.Caller{Principal: "User:ops"}, c.request, 0)
		if response != c.response || (err != nil) != (c.response == nil) {
			t.Errorf("%s: the caller got %v and %v", name, response, err)
		}
		var got string
		for _, r := range a.notes.takeChanges() {
			got += string(r.Value)
		}
		if recorded := c.want != ""; !strings.Contains(got, c.want) || (got != "") != recorded || strings.Contains(log.String(), "User:ops") != recorded {
			t.Errorf("%s: recorded %q and logged %q, want %q", name, got, &log, c.want)
		}
	}
}

func TestAChangeHasTheFieldsOfADecision(t *testing.T) {
	a := &Authorizer{notes: newNotes("audit"), log: slog.New(slog.DiscardHandler)}
	forwarder := a.Recording(7, answering{&wire.DeleteTopicsResponse{}})
	if _, err := forwarder.Forward(t.Context(), controller.Caller{}, &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}, 0); err != nil {
		t.Fatal(err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(a.notes.takeChanges()[0].Value, &fields); err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq("time principal host operation resource name allowed count node") {
		if fields[name] == nil {
			t.Errorf("the record lacks the field %s", name)
		}
	}
}
