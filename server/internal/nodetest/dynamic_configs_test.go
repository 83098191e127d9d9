package nodetest_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/login"
)

// A dedicated controller lacks the listeners of the brokers, and must judge their settings as a combined node does.
func TestDynamicConfigsAreJudgedAlikeInBothLayouts(t *testing.T) {
	t.Parallel()
	dedicated := kadm.NewClient(kafkatest.Start(t, kafkatest.Controllers(1), kafkatest.InMemory()).Client())
	combined := kadm.NewClient(startNode(t, "listeners", "PLAINTEXT://127.0.0.1:0,CLIENTS://127.0.0.1:0",
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT", "sasl.enabled.mechanisms", "SCRAM-SHA-256").client())
	described, err := combined.DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range described[0].Configs {
		names = append(names, c.Key)
	}
	for _, k := range slices.Concat(login.KeysOf("CLIENTS"), listener.KeysOf("CLIENTS")) {
		names = append(names, k.Name)
	}
	judge := func(admin *kadm.Client, name, value string) error {
		responses, err := admin.ValidateAlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		return responses[0].Err
	}
	for _, name := range names {
		for _, value := range []string{"1000", "text"} {
			if a, b := judge(combined, name, value), judge(dedicated, name, value); a != b {
				t.Errorf("%s=%s: %v on a combined node, and %v with a dedicated controller", name, value, a, b)
			}
		}
	}
}

func TestRelativeLogDirectoriesAreReportedAsAbsolute(t *testing.T) {
	home := t.TempDir()
	t.Chdir(home)
	client := startNode(t, "log.dirs", "a,b,c", "metadata.log.dir", filepath.Join(home, "a"), "cordoned.log.dirs", "c").client()
	admin := kadm.NewClient(client)
	createTopic(t, t.Context(), client, "t", 1)
	dirs, err := admin.DescribeBrokerLogDirs(t.Context(), 1, nil)
	if _, found := dirs[filepath.Join(home, "b")]; err != nil || !found {
		t.Errorf("the directories are %v, %v", dirs, err)
	}
	for _, dir := range []string{filepath.Join(home, "b"), "a"} {
		moved, err := admin.AlterBrokerReplicaLogDirs(t.Context(), 1, kadm.AlterReplicaLogDirsReq{dir: {"t": {0: {}}}})
		if result, found := moved["t"][0]; err != nil || !found || result.Err != nil {
			t.Errorf("a move to %s: %v, %v", dir, moved, err)
		}
	}
}
