package restproxy

import (
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A request that was under way while its instance was removed would leave a member of the group behind that no client can end.
func TestARemovedInstanceTakesNoSubscription(t *testing.T) {
	broker, err := net.Listen("tcp", "127.0.0.1:0") // which nothing is to ask
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	p, err := New(Config{Kafka: []kgo.Opt{kgo.SeedBrokers(broker.Addr().String())}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	i := newInstance(p, member{"g", "a"})
	i.close(true)
	defer i.close(true)
	var told *apiError
	if err := i.subscribe([]string{"t"}, ""); !errors.As(err, &told) || told.Code != int(errNoInstance) {
		t.Errorf("subscribing is answered with %v", err)
	}
	if err := i.assign(t.Context(), []topicPartition{{"t", 0}}); !errors.As(err, &told) || told.Code != int(errNoInstance) {
		t.Errorf("assigning is answered with %v", err)
	}
}
