package nodetest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server"
)

// TestCordonedDirectoriesTakeNoReplicas: those of the file, then those that are set while the node runs.
func TestCordonedDirectoriesTakeNoReplicas(t *testing.T) {
	t.Parallel()
	t.Run("broker and controller", func(t *testing.T) { cordoned(t) })
	t.Run("broker alone", func(t *testing.T) { cordoned(t, kafkatest.Controllers(1)) })
}

func cordoned(t *testing.T, options ...kafkatest.Option) {
	c := kafkatest.Start(t, append(options, kafkatest.Property("log.dirs", "/a,/b"), kafkatest.Property("cordoned.log.dirs", "/a"))...)
	admin := kadm.NewClient(c.Client())
	in := func(dir string) (partitions int) {
		dirs, err := admin.DescribeAllLogDirs(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		dirs.Each(func(d kadm.DescribedLogDir) {
			if d.Dir == dir {
				for _, of := range d.Topics {
					partitions += len(of)
				}
			}
		})
		return partitions
	}
	c.CreateTopic("first", 6)
	if a, b := in("/a"), in("/b"); a != 0 || b != 6 {
		t.Errorf("%d partitions in /a, which is cordoned, and %d in /b", a, b)
	}
	set := func(op kadm.IncrementalOp, value string) error {
		t.Helper()
		responses, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: op, Name: "cordoned.log.dirs", Value: &value}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		return responses[0].Err
	}
	for _, wrong := range []string{"/c", "/a,/c", "*,/a"} {
		if err := set(kadm.SetConfig, wrong); err != kerr.InvalidRequest {
			t.Errorf("%s: %v", wrong, err)
		}
	}
	if err := set(kadm.SetConfig, "*"); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "refused")
		if err != nil && strings.Contains(err.Error(), "INVALID_REPLICATION_FACTOR") {
			break
		}
		admin.DeleteTopics(t.Context(), "refused")
		if time.Since(begun) > 10*time.Second {
			testrun.TimedOut(t, "with all directories cordoned a topic is created: %v", err)
		}
	}
	if err := set(kadm.SetConfig, "/b"); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, "second"); err == nil {
			break
		} else if time.Since(begun) > 10*time.Second {
			testrun.TimedOut(t, "%v", err)
		}
	}
	if a, b := in("/a"), in("/b"); a != 2 || b != 6 {
		t.Errorf("%d partitions in /a, and %d in /b, which is cordoned now", a, b)
	}
}

func TestCordonedDirectoriesMustBeLogDirectories(t *testing.T) {
	of := func(cordoned string) error {
		_, err := server.NewConfig(config.PropertiesOf("process.roles", "broker,controller", "node.id", "1", "log.dirs", "/a,/b", "cordoned.log.dirs", cordoned))
		return err
	}
	for value, want := range map[string]string{"": "", "/a": "", "/b/,/a": "", "*": "", "/c": "Invalid entry in cordoned.log.dirs: /c", "*,/a": "it must not contain other values"} {
		if err := of(value); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", value, err, want)
		}
	}
}
