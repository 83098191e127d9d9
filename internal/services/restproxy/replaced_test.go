package restproxy_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The group would skip the first records of the new topic.
func TestAnOffsetOfADeletedTopicIsNotCommittedForTheNewOne(t *testing.T) {
	const a = "/consumers/g/instances/a"
	for how, choice := range map[string]string{
		"/assignments":  `{"partitions":[{"topic":"t","partition":0}]}`,
		"/subscription": `{"topics":["t"]}`,
	} {
		t.Run(how[1:], func(t *testing.T) {
			p := start(t, nil)
			admin := kadm.NewClient(p.cluster.Client())
			p.cluster.CreateTopic("t", 1)
			p.expect("POST", "/topics/t", text, `{"records":[{"value":1},{"value":2}]}`, "200 .*")
			p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json","auto.offset.reset":"earliest"}`, "200 .*")
			p.exactly("POST", a+how, v2, choice, "204")
			if got := p.read(a, text); !strings.HasPrefix(got, "200 [{") {
				t.Fatalf("no record was read: %s", got)
			}
			if _, err := admin.DeleteTopic(t.Context(), "t"); err != nil {
				t.Fatal(err)
			}
			p.cluster.CreateTopic("t", 1)
			p.expect("POST", a+"/offsets", v2, `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`, "404 .*")
			p.exactly("DELETE", a, v2, "", "204")              // it commits what it has read
			offsets, _ := admin.FetchOffsets(t.Context(), "g") // there may be no group
			if o, _ := offsets.Lookup("t", 0); o.At > 0 {
				t.Errorf("the group has read nothing of the new topic, and goes on at %d", o.At)
			}
		})
	}
}
