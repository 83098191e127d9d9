package cli_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/kafkatest"
)

func mirrorFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "mm2.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestMirrorPlanFindsAWayRound(t *testing.T) {
	const both = "\ufeffclusters = A, B\r\nA.bootstrap.servers = localhost:1\r\nB.bootstrap.servers = localhost:2\r\nA->B.enabled = true\r\nB->A.enabled = true\r\n"
	if code, out, errs := command(t, "mirror", "plan", mirrorFile(t, both)); code != 0 || !strings.Contains(out, "A ──▶ B") || errs != "" {
		t.Errorf("%d %q %q", code, out, errs)
	}
	if code, _, errs := command(t, "mirror", "plan", mirrorFile(t, both+"replication.policy.class = IdentityReplicationPolicy")); code != 1 || !strings.Contains(errs, "A -> B -> A") {
		t.Errorf("%d %q", code, errs)
	}
}

func TestKafkasScriptMirrors(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	if err := a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("copied")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("clusters=A,B\nA.bootstrap.servers=%s\nB.bootstrap.servers=%s\nA->B.enabled=true\nreplication.factor=1\n", a.Addrs()[0], b.Addrs()[0])
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "config.storage", "offset.storage", "status.storage"} {
		text += topic + ".replication.factor=1\n"
	}
	root := cli.Root()
	out := commandtest.NewOutput()
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs([]string{"connect-mirror-maker", mirrorFile(t, text), "--clusters", "B"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- root.ExecuteContext(ctx) }()
	reader := b.Client(kgo.ConsumeTopics("A.t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	fetches := reader.PollRecords(ctx, 1)
	cancel()
	if err := <-ended; err != nil || fetches.NumRecords() != 1 || string(fetches.Records()[0].Value) != "copied" {
		t.Errorf("%v, %d records\n%s", err, fetches.NumRecords(), out.String())
	}
}
