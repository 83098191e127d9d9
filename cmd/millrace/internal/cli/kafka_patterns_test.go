package cli_test

import (
	"strings"
	"testing"
)

func TestKafkaToolsTakeLookAround(t *testing.T) {
	s := newShell(t)
	for _, topic := range []string{"logs", "orders"} {
		s.cluster.CreateTopic(topic, 1)
		s.run(topic+"\n", "produce", topic, "-q")
	}
	const pattern = " ^(?!__|logs).*"
	s.follow(transcript{
		{"kafka-topics --bootstrap-server {b} --list --topic" + pattern, "", "orders\n", ""},
		{"kafka-get-offsets --bootstrap-server {b} --topic" + pattern, "", "orders:0:1\n", ""},
		{"kafka-console-consumer --bootstrap-server {b} --from-beginning --max-messages 1 --timeout-ms 30000 --include" + pattern, "", "orders\n", ""},
		{`kafka-console-producer --bootstrap-server {b} --topic logs --reader-property parse.headers=true --reader-property headers.separator=(?<!x),`, "a:x,y,b:2\tv\n", "", ""},
		{"kafka-console-consumer --bootstrap-server {b} --topic logs --partition 0 --offset 1 --max-messages 1 --formatter-property print.headers=true --formatter-property headers.separator=;", "", "a:x,y;b:2\tv\n", ""},
	})
}

func TestKafkaTopicsDeletesNothingWhenAMatchRunsOutOfTime(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	long := strings.Repeat("a", 60) + "b"
	s.cluster.CreateTopic("a", 1)
	s.cluster.CreateTopic(long, 1)
	code, stdout, _ := s.tool("", "kafka-topics", "--bootstrap-server", s.cluster.Addrs()[0], "--delete", "--topic", "a|(?!x)(.*a){25}")
	if code != 1 || !strings.Contains(stdout, "backtracks too much") {
		t.Errorf("code %d, %q", code, stdout)
	}
	s.follow(transcript{{"kafka-topics --bootstrap-server {b} --list", "", "a\n" + long + "\n", ""}})
}
