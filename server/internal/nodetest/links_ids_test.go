package nodetest_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// An upgrade of the source gives its topics ids, and a downgrade takes them away.
func TestALinkFollowsASourceThatGainsOrLosesTopicIDs(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, hadIDs := range map[string]bool{"gains": false, "loses": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var hasIDs atomic.Bool
			hasIDs.Store(hadIDs)
			source, settings := oldSource{versions: kversion.V3_9_0(), metadata: func(t *wire.MetadataResponseTopics) {
				if !hasIDs.Load() {
					t.TopicID = kafka.TopicID{}
				}
			}}.start(t)
			here := newSite(t, 1)
			write := func(value string) {
				if err := source.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			write("a")
			source.commit("one", "orders", 1, 0)
			here.must(ofLink, "far", settings...)
			here.hasCommitted("one", "orders", 0, "1m")

			here.must(ofLink, "far", "link.paused=true")
			hasIDs.Store(!hadIDs)
			write("b")
			source.commit("one", "orders", 2, 0)
			// With another list of servers the link connects anew, and fetches by id if it can.
			here.must(ofLink, "far", "link.paused", settings[0]+","+strings.TrimPrefix(settings[0], kafka.LinkServers+"="))
			here.hasCommitted("one", "orders", 0, "2m")
			here.reads("orders", 0, "0=a 1=b")
			link, err := links.Open(t.Context(), here.client, "far")
			if err != nil {
				t.Fatal(err)
			}
			here.until("the plan", "ready", func() string {
				plan, err := link.Plan(t.Context(), links.Choice{})
				if err == nil && plan.Ready {
					return "ready"
				}
				return fmt.Sprintf("%+v, %v", plan, err)
			})
		})
	}
}
