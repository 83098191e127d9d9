package cli_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// background runs a command until stop is called, which returns what it has written.
func background(t *testing.T, args ...string) (stop func() (string, error)) {
	t.Helper()
	root := cli.Root()
	out := commandtest.NewOutput()
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs(args)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- root.ExecuteContext(ctx) }()
	return func() (string, error) {
		cancel()
		err := <-ended
		return out.String(), err
	}
}

func TestADrill(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	if err := a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	file := mirrorFile(t, fmt.Sprintf("clusters=A,B\nA.bootstrap.servers=%s\nB.bootstrap.servers=%s\nA->B.enabled=true\nB->A.enabled=true\nprovenance.header.enable=true\n"+
		"replication.factor=1\noffset.storage.replication.factor=1\ncheckpoints.topic.replication.factor=1\nemit.checkpoints.interval.seconds=1\n", a.Addrs()[0], b.Addrs()[0]))
	if code, _, errs := command(t, "mirror", "promote", file, "B", "--wait", "0s"); code != 1 || !strings.Contains(errs, "B does not have 1 records") && !strings.Contains(errs, "has stored nothing yet") {
		t.Errorf("before the mirror runs: %d %q", code, errs)
	}
	if code, out, errs := command(t, "mirror", "promote", file, "B", "--dry-run"); code != 1 {
		t.Errorf("a dry run before the mirror runs: %d %q %q", code, out, errs)
	}
	for _, flag := range []string{"--dry-run", "--wait=0s"} {
		if code, out, errs := command(t, "mirror", "promote", file, "B", "--accept-gaps", flag); code != 1 {
			t.Errorf("--accept-gaps %s before the mirror runs: %d %q %q", flag, code, out, errs)
		}
	}
	stop := background(t, "mirror", "run", file)
	if code, out, errs := command(t, "mirror", "promote", file, "B"); code != 0 || !strings.Contains(out, "Clients can go to B.") {
		t.Errorf("%d %q %q", code, out, errs)
	}
	if code, out, errs := command(t, "mirror", "verify", file); code != 0 || !strings.Contains(out, "A->B") {
		t.Errorf("%d %q %q", code, out, errs)
	}
	if code, out, errs := command(t, "mirror", "failback", file, "A"); code != 0 || !strings.Contains(out, "Clients can go to A.") {
		t.Errorf("%d %q %q", code, out, errs)
	}
	if code, _, errs := command(t, "mirror", "promote", file, "C"); code != 1 || !strings.Contains(errs, "there is no cluster C") {
		t.Errorf("%d %q", code, errs)
	}
	if out, err := stop(); err != nil {
		t.Error(err, out)
	}

	if _, err := kadm.NewClient(b.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 1}}}); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]int{"status": 0, "verify": 1, "promote B": 1, "promote B --dry-run": 1, "promote B --accept-differences": 0} {
		words := strings.Fields(line)
		code, out, errs := command(t, append([]string{"mirror", words[0], file}, words[1:]...)...)
		named := strings.Contains(errs, "differs: A->B: records: t-0: A retains the offsets 0 to 0")
		if code != want || !named || line == "status" && !strings.Contains(out, "Failover to B: not ready (records differ).") {
			t.Errorf("%s after the standby has deleted a record: %d %q %q", line, code, out, errs)
		}
	}

	if err := a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("2")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if _, err := kadm.NewClient(a.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}}); err != nil {
		t.Fatal(err)
	}
	for verb, want := range map[string]string{
		"plan": `{"source":"A","target":"B"}`, "status": `"lost":1`, "verify": `"differences":["t-0`,
	} {
		_, out, _ := command(t, "mirror", verb, file, "-o", "json")
		hasJSON(t, verb, out, want)
	}
	for line, want := range map[string]int{"status": 0, "verify": 1, "promote B": 1, "promote B --accept-gaps": 0, "failback B": 1,
		"promote B --dry-run": 1, "promote B --accept-gaps --dry-run": 0, "failback B --dry-run": 1} {
		words := strings.Fields(line)
		code, out, errs := command(t, append([]string{"mirror", words[0], file}, words[1:]...)...)
		named := strings.Contains(errs, "A->B: t-0: offsets 1 to 1 were deleted before they were copied")
		if code != want || !named || (code != 0 || strings.Contains(line, "--dry-run")) && strings.Contains(out, "Clients can go") {
			t.Errorf("%s after a loss: %d %q %q", line, code, out, errs)
		}
	}
}

func TestTheFirstMirrorMaker(t *testing.T) {
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	if err := a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("copied")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	consumer, producer := filepath.Join(dir, "consumer.properties"), filepath.Join(dir, "producer.properties")
	for file, text := range map[string]string{
		consumer: "bootstrap.servers=" + a.Addrs()[0] + "\r\ngroup.id=maker\r\nauto.offset.reset=earliest\r\n", producer: "bootstrap.servers=" + b.Addrs()[0] + "\nacks=all\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	flags := []string{"kafka-mirror-maker", "--consumer.config", consumer, "--producer.config", producer, "--whitelist", "t,x"}
	for wrong, want := range map[string]string{"--message.handler=com.example.Mine": "classes of Java", "--consumer.rebalance.listener=com.example.Mine": "leave it out", "--include=t": "Exactly one"} {
		if code, _, errs := command(t, append(flags, wrong)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: %d %q", wrong, code, errs)
		}
	}
	stop := background(t, append(flags, "--message.handler", "rename", "--message.handler.args", "t=u", "--num.streams", "2", "--new.consumer")...)
	reader := b.Client(kgo.ConsumeTopics("u"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	fetches := reader.PollRecords(ctx, 1)
	out, err := stop()
	if err != nil || fetches.NumRecords() != 1 || string(fetches.Records()[0].Value) != "copied" {
		t.Errorf("%v, %d records\n%s", err, fetches.NumRecords(), out)
	}
}
