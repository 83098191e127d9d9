package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOptionsOfOlderReleasesNameTheirReplacement(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("broker.id=0\nzookeeper.connect=localhost:2181\nlog.dirs="+t.TempDir()+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]string{
		"kafka-topics --zookeeper z:2181 --list":                                    "use --bootstrap-server",
		"kafka-configs --zookeeper=z:2181 --describe":                               "use --bootstrap-server",
		"kafka-reassign-partitions --zookeeper z:2181 --broker-list 1,2 --generate": "use --bootstrap-server",
		"kafka-acls --authorizer-properties zookeeper.connect=z:2181 --list":        "use --bootstrap-server",
		"kafka-console-producer --broker-list b:9092 --topic t":                     "replaced by --bootstrap-server",
		"kafka-get-offsets --broker-list b:9092 --topic t":                          "replaced by --bootstrap-server",
		"kafka-console-consumer --whitelist t":                                      "replaced by --include",
		"topic list --zookeeper z:2181":                                             "use --bootstrap-server",
		"server " + file:                                                            "`millrace assess FILE` converts this file",
	} {
		if code, _, stderr := millrace(t, strings.Fields(command)...); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: code %d, %q", command, code, stderr)
		}
	}
}
