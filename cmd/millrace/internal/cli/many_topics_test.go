//go:build unix

package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// BenchmarkManyTopics reads the lists of a node with 20,000 topics and 5,000 groups, and reports the CPU seconds of node and client together.
func BenchmarkManyTopics(b *testing.B) {
	const topics, groups = 20_000, 5_000
	c := kafkatest.Start(b)
	admin := kadm.NewClient(c.Client())
	name := func(i int) string { return fmt.Sprintf("orders-%05d", i%topics) }
	for i := 0; i < topics; i += 1000 {
		names := make([]string, 1000)
		for k := range names {
			names[k] = name(i + k)
		}
		if created, err := admin.CreateTopics(b.Context(), 1, 1, nil, names...); err != nil || created.Error() != nil {
			b.Fatal(err, created.Error())
		}
	}
	groupNames := make([]string, groups)
	for g := range groupNames {
		groupNames[g] = fmt.Sprintf("group-%05d", g)
	}
	var committing sync.WaitGroup
	for worker := range 32 {
		committing.Go(func() {
			for g := worker; g < groups; g += 32 {
				offsets := make(kadm.Offsets)
				for k := range 4 {
					offsets.AddOffset(name(4*g+k), 0, 0, -1)
				}
				if _, err := admin.CommitOffsets(b.Context(), groupNames[g], offsets); err != nil {
					b.Error(err)
				}
			}
		})
	}
	committing.Wait()

	proxy, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts()})
	if err != nil {
		b.Fatal(err)
	}
	defer proxy.Close()
	rest := httptest.NewServer(proxy.Handler())
	defer rest.Close()
	cluster, err := admin.BrokerMetadata(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	read := func(url string) func() int64 {
		return func() int64 {
			response, err := http.Get(url)
			if err != nil {
				b.Fatal(err)
			}
			defer response.Body.Close()
			n, err := io.Copy(io.Discard, response.Body)
			if err != nil || response.StatusCode != http.StatusOK {
				b.Fatalf("%s: %s, %v", url, response.Status, err)
			}
			return n
		}
	}
	v3 := rest.URL + "/v3/clusters/" + cluster.Cluster
	fresh := func(path string) func() int64 { // a console that has asked for nothing yet
		return func() int64 {
			web, err := console.New(console.Config{Kafka: c.KafkaOpts()})
			if err != nil {
				b.Fatal(err)
			}
			defer web.Close()
			s := httptest.NewServer(web.Handler())
			defer s.Close()
			return read(s.URL + path)()
		}
	}
	command := func(args ...string) func() int64 {
		return func() int64 {
			var out counter
			if code := cli.Main(slices.Concat(args, []string{"--bootstrap-server", c.Addrs()[0]}), strings.NewReader(""), &out, io.Discard); code != 0 {
				b.Fatal("code", code)
			}
			return int64(out)
		}
	}
	for _, row := range []struct {
		name string
		do   func() int64
	}{
		{"kafka-topics --describe", command("kafka-topics", "--describe")},
		{"kafka-consumer-groups --describe --all-groups", command("kafka-consumer-groups", "--describe", "--all-groups")},
		{"group list", command("millrace", "group", "list")},
		{"group describe of all groups", command(slices.Concat([]string{"millrace", "group", "describe"}, groupNames)...)},
		{"REST topics", read(v3 + "/topics")},
		{"REST groups", read(v3 + "/consumer-groups")},
		{"REST configs of 2,000 topics", read(v3 + "/topics/-/configs")},
		{"console topics", fresh("/api/topics")},
		{"console groups", fresh("/api/groups")},
	} {
		b.Run(row.name, func(b *testing.B) {
			began, size := testrun.CPU(), int64(0)
			for b.Loop() {
				size = row.do()
			}
			b.ReportMetric((testrun.CPU()-began).Seconds()/float64(b.N), "cpu-s/op")
			b.ReportMetric(float64(size)/1e6, "MB")
		})
	}
}

// counter is a writer that keeps only how much was written.
type counter int64

func (c *counter) Write(text []byte) (int, error) {
	*c += counter(len(text))
	return len(text), nil
}
