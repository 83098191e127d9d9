package console_test

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// follow opens a tail after an id. The result reads until a line has a text, and returns the line.
func (s *site) followAfter(path, id string) (until func(text string) string, leave func()) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	s.t.Cleanup(cancel)
	request, _ := http.NewRequestWithContext(ctx, "GET", s.url+path, nil)
	request.Close = true
	request.Header.Set("Last-Event-ID", id)
	response, err := http.DefaultClient.Do(request)
	if err != nil || response.StatusCode != 200 {
		s.t.Fatalf("%s: %v, %v", path, response, err)
	}
	s.t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func(text string) string {
		s.t.Helper()
		var read []string
		for lines.Scan() {
			if read = append(read, lines.Text()); strings.Contains(lines.Text(), text) {
				return lines.Text()
			}
		}
		s.t.Fatalf("the tail has no %s, but %q: %v", text, read, lines.Err())
		return ""
	}, cancel
}

func TestATailMissesNothingSilently(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	write := func(value, partition string) {
		s.must(`POST topics/t/records {"value":"` + value + `","partition":` + partition + "} => offset")
	}
	const path = "/api/topics/t/tail?value=hit"
	until, leave := s.followAfter(path, "")
	id := strings.TrimPrefix(until("id: "), "id: ") // although nothing has matched
	leave()

	s.must(`POST topics/t/partitions {"total":2}`)
	write("hit in a new partition", "1")
	until, leave = s.followAfter(path, id)
	until("hit in a new partition")
	s.must(`POST topics/t/partitions {"total":3}`)
	write("hit during the tail", "2")
	until("hit during the tail")
	leave()

	write("hit that is purged", "0")
	s.must("POST topics/t/purge {}")
	until, leave = s.followAfter(path, id)
	until("The offsets 0 to 0 of partition 0 were deleted")
	leave()

	s.must("DELETE topics/t", `POST topics {"name":"t"}`)
	write("hit in the new topic", "0")
	until, _ = s.followAfter(path, id)
	until("event: restart")
	until("hit in the new topic")

	producer := c.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(t, producer, &kgo.Record{Value: []byte("hit that is aborted")})
	until("An open transaction holds back")
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	write("hit at last", "0")
	if line := until("hit "); !strings.Contains(line, "hit at last") {
		t.Errorf("the tail shows %s", line)
	}
}
