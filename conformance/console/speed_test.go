package console

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// createTeamTopics creates 500 topics for each team.
func createTeamTopics(b *testing.B, admin *kadm.Client, teams int) {
	admin.SetTimeoutMillis(120_000)
	for team := range teams {
		names := make([]string, 500)
		for i := range names {
			names[i] = fmt.Sprintf("team-%02d.events-%03d", team, i)
		}
		if created, err := admin.CreateTopics(b.Context(), 1, 1, nil, names...); err != nil || created.Error() != nil {
			b.Fatal(err, created.Error())
		}
	}
}

// BenchmarkFirstLists measures the time from a request for the page of topics or of groups to its first painted list, with 5,000 topics
// and 1,000 groups. Each group has committed in five topics. Each view uses a new console, so neither it nor the browser has a cache.
func BenchmarkFirstLists(b *testing.B) {
	kafka, _, _ := up(b)
	admin := kadm.NewClient(client(b, kafka))
	createTeamTopics(b, admin, 10)
	parallel.Do(1000, parallel.Requests, func(group int) {
		var at kadm.Offsets
		for topic := 5 * group; topic < 5*group+5; topic++ {
			at.AddOffset(fmt.Sprintf("team-%02d.events-%03d", topic/500, topic%500), 0, 0, -1)
		}
		if err := admin.CommitAllOffsets(b.Context(), fmt.Sprint("reader-", group), at); err != nil {
			b.Error(err)
		}
	})
	p, views := open(b, ""), map[string][]float64{}
	for b.Loop() {
		for list, size := range map[string]string{"topics": "5,000", "groups": "1,000"} {
			web := process.FreeAddr(b)
			console := process.Start(b, "millrace console", exec.Command(node.Binary(b), "console", "--bootstrap-server", kafka, "--listen", web))
			console.AwaitPort(b, web, patience)
			p.base = "http://" + web
			p.visit("/" + list)
			views[list] = append(views[list], until[float64](p, "the list", `document.querySelector('tbody tr') && await painted()`))
			p.see("of " + size + " " + list)
			console.Kill() // or it would go on sampling
		}
	}
	b.ReportMetric(0, "ns/op")
	for list, times := range views {
		slices.Sort(times)
		b.ReportMetric(times[len(times)/2], "ms/"+list)
		b.ReportMetric(times[len(times)-1], "ms/"+list+"-max")
	}
}

// BenchmarkTenThousandTopics measures the time from a request for the page to its first painted list, with the console's caches expired,
// and the slowest time from a typed key to the next frame.
func BenchmarkTenThousandTopics(b *testing.B) {
	kafka, web, _ := up(b)
	createTeamTopics(b, kadm.NewClient(client(b, kafka)), 20)
	p := open(b, web)
	var views, keys []float64
	for b.Loop() {
		p.visit("/nowhere")
		send(b, "POST", web+"/api/topics/team-00.events-000/purge", "{}") // any change empties the caches
		p.visit("/topics")
		views = append(views, until[float64](p, "the list", `document.querySelector('tbody tr') && await painted()`))
		p.see("7 days") // the other columns follow
		until[bool](p, "time the keys", `(window.delays = [], addEventListener('keydown', async e => delays.push(await painted() - e.timeStamp)), true)`)
		for i, key := range "19.events-499" {
			p.keys(string(key))
			until[bool](p, "the frame", fmt.Sprintf("delays.length > %d", i))
		}
		keys = append(keys, until[[]float64](p, "the delays", "document.querySelectorAll('tbody tr').length === 1 && delays")...)
	}
	slices.Sort(views)
	slices.Sort(keys)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(views[len(views)/2], "ms/view")
	b.ReportMetric(views[len(views)-1], "ms/view-max")
	b.ReportMetric(keys[len(keys)/2], "ms/key")
	b.ReportMetric(keys[len(keys)-1], "ms/key-max")
}

// BenchmarkStuckGroup measures the time from the first visit of a console until a stuck group is the first line of its overview.
func BenchmarkStuckGroup(b *testing.B) {
	kafka, _, _ := up(b)
	writeOrders(b, client(b, kafka), 1000)
	hang(b, kafka, "billing", "orders")
	p, took := open(b, ""), time.Duration(0)
	for b.Loop() {
		p.base = beside(b, "kafka.bootstrap.servers="+kafka)
		begin := time.Now()
		p.visit("/")
		until[string](p, "the stuck group", stuckLine)
		took = max(took, time.Since(begin))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds(), "s-max")
}
