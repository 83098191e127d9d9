package controller

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestTheLogSaysWhoCreatedAndDeletedATopic(t *testing.T) {
	f := threeReplicas(t)
	var log strings.Builder
	f.c.log = slog.New(slog.NewTextHandler(&log, nil))
	clientID := strings.Repeat("x", 199) + strings.Repeat("€", 5000) // the limit falls inside a character
	send := func(request wire.Message) {
		caller := Caller{Principal: "User:ada", Host: "192.0.2.7", ClientID: clientID}
		if _, _, _, err := f.c.submit(caller, request, request.Info().MaxVersion); err != nil {
			t.Fatal(err)
		}
		f.deliver()
	}
	topics := []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: 12, ReplicationFactor: 3}}
	send(&wire.CreateTopicsRequest{Topics: topics, ValidateOnly: true})
	send(&wire.CreateTopicsRequest{Topics: topics})
	send(&wire.CreateTopicsRequest{Topics: topics}) // refused, because the topic exists
	id := f.log.committed.Topic("orders").ID
	send(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{TopicID: id}}})
	for _, message := range []string{`"created a topic"`, `"deleted a topic"`} {
		want := message + " topic=orders topic_id=" + id.String() + " principal=User:ada client=192.0.2.7 client_id=" + clientID[:199] + "\n"
		if strings.Count(log.String(), message) != 1 || !strings.Contains(log.String(), want) {
			t.Errorf("want %s once in:\n%s", want, &log)
		}
	}
}
