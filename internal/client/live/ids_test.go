package live

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestOnlyAnotherIDReplacesATopic(t *testing.T) {
	for _, c := range []struct {
		was, now kadm.TopicID
		replaced bool
	}{{was: kadm.TopicID{1}, now: kadm.TopicID{2}, replaced: true}, {was: kadm.TopicID{1}}, {now: kadm.TopicID{1}}} {
		if err := (IDs{"t": c.was}).Replaced(map[string]Topic{"t": {ID: c.now}}); (err != nil) != c.replaced {
			t.Errorf("from %s to %s: %v", c.was, c.now, err)
		}
	}
}
