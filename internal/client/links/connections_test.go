package links

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestConcurrentQuestionsShareNoClient(t *testing.T) {
	l, done := (&Link{client: kafkatest.Start(t).Client()}).concurrent()
	defer done()
	busy, _ := l.connections.take()
	for range 3 {
		if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), l.relay()); err != nil {
			t.Fatal(err)
		}
	}
	if idle := l.connections.idle; len(idle) != 1 || idle[0] == busy {
		t.Errorf("the requests have used %d clients, or the busy one", len(idle))
	}
}
