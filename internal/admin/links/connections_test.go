package links

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestConcurrentQuestionsShareNoClient(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(testrun.Address(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	l, done := (&Link{client: client}).concurrent()
	defer done()
	busy, _ := l.connections.take()
	for range 3 {
		if _, err := kmsg.NewPtrMetadataRequest().RequestWith(ended, l.relay()); err == nil {
			t.Fatal("a request without a broker has succeeded")
		}
	}
	if idle := l.connections.idle; len(idle) != 1 || idle[0] == busy {
		t.Errorf("the requests have used %d clients, or the busy one", len(idle))
	}
}
