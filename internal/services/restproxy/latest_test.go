package restproxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Java's consumer commits its position also before the first record, so the next owner of a partition does not begin at a later end.
func TestAGroupThatBeganAtTheEndMissesNothingInARebalance(t *testing.T) {
	const a, b = "/consumers/g/instances/a", "/consumers/g/instances/b"
	p := start(t, nil)
	p.cluster.CreateTopic("t", 1)
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"before"}]}`, "200 .*")
	p.expect("POST", "/consumers/g", v2, `{"name":"a","format":"json"}`, "200 .*")
	p.exactly("POST", a+"/subscription", v2, `{"topics":["t"]}`, "204")
	testrun.Await(t, 20*time.Second, "the commit of the start", func() bool {
		offsets, _ := kadm.NewClient(p.cluster.Client()).FetchOffsets(t.Context(), "g")
		at, _ := offsets.Lookup("t", 0)
		return at.At == 1
	})
	p.expect("POST", "/topics/t", text, `{"records":[{"value":"after"}]}`, "200 .*")
	p.exactly("DELETE", a, v2, "", "204")
	p.expect("POST", "/consumers/g", v2, `{"name":"b","format":"json"}`, "200 .*")
	p.exactly("POST", b+"/subscription", v2, `{"topics":["t"]}`, "204")
	if got := p.read(b, text); !strings.Contains(got, "after") || strings.Contains(got, "before") {
		t.Errorf("the next instance read %s", got)
	}
}
