package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/admin/canary"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func startTest(ctx context.Context, address, flags string) (stdout, stderr *commandtest.Output, ended chan error) {
	stdout, stderr, ended = commandtest.NewOutput(), commandtest.NewOutput(), make(chan error, 1)
	cmd := testCommand()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	cmd.SetArgs(append(strings.Fields(flags), "-b", address))
	go func() { ended <- cmd.ExecuteContext(ctx) }()
	return stdout, stderr, ended
}

func TestTestRefusesBadFlagsByName(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, flags := range []string{
		"--rate=0", "--duration=-1s", "--partitions=-1", "--replicas=-2", "--retention=1s", "--timeout=0", "--outage-threshold=0",
		"--record-size=7", "--large-record-size=4GiB", "--prefix=a/b", "--config retention.ms=1", "-X acks=1", "-X transactional.id=a",
		"-X max.request.size=100",
	} {
		name := regexp.MustCompile(`([a-z][a-z.-]*)=`).FindStringSubmatch(flags)[1]
		_, _, ended := startTest(t.Context(), testrun.Address(t), flags)
		if err, is := errors.AsType[command.UsageError](<-ended); !is || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

func TestTestHasAnExitCodeForEachVerdict(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	c := kafkatest.Start(t)
	for verdict, exit := range map[canary.Outcome]error{
		canary.Passed: nil, canary.WrongData: command.ExitCode(1), canary.Incomplete: command.ExitCode(3),
	} {
		address, metrics := c.Addrs()[0], testrun.Address(t)
		if verdict == canary.Incomplete {
			address = testrun.Address(t)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		stdout, stderr, ended := startTest(ctx, address, "--duration 0 --output json --metrics "+metrics)
		if verdict != canary.Incomplete {
			stderr.Await(t, "The load is running", ended)
			if page := commandtest.Get(t, "http://"+metrics+"/metrics"); !strings.Contains(page, `_violations_total{kind="lost"} 0`) {
				t.Errorf("the metrics are\n%s", page)
			}
			if verdict == canary.WrongData {
				foreign := &kgo.Record{Topic: regexp.MustCompile(`\S+-plain`).FindString(stderr.String())}
				if err := c.Client().ProduceSync(ctx, foreign).FirstErr(); err != nil {
					t.Error(err)
				}
			}
			interrupt()
		}
		var result canary.Result
		if err := <-ended; err != exit || json.Unmarshal([]byte(stdout.String()), &result) != nil || result.Outcome != verdict {
			t.Errorf("want %s, but it ended with %v:\n%s%s", verdict, err, stderr, stdout)
		}
	}
}
