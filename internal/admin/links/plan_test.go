package links_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAGroupThatIsLeftAloneBlocksIfItIsNotListed(t *testing.T) {
	c := kafkatest.Start(t, kafkatest.InMemory())
	away := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the broker is away") }
	for name, client := range map[string]*kgo.Client{
		"the list fails":    c.Client(kgo.Dialer(away), kgo.RequestRetries(0)),
		"the list is empty": c.Client(), // as for a user without DESCRIBE
	} {
		if got := links.CheckLeftAlone(t.Context(), client); len(got) != 1 {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
