package nodetest_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// formatWithUsers gives a static voter an empty disk, formatted with --add-scram for each user.
func (f *founders) formatWithUsers(id int, users ...string) {
	f.t.Helper()
	// Only a node reveals the files of its disk, so one runs in another directory first.
	f.disks[id] = server.NewMemoryDisk()
	f.wait(f.start(id, append(asVoters(id), "log.dirs", "/other")...))
	o := offline.FormatOptions{ClusterID: "a-cluster", NodeID: int32(id), MetadataLogDir: "/data", Controller: true, StaticVoters: true,
		FS: filesOf(f.servers[id])}
	f.stop(id)
	for _, user := range users {
		c, err := offline.ParseCredential(fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=secret]", user))
		if err != nil {
			f.t.Fatal(err)
		}
		o.Credentials = append(o.Credentials, c)
	}
	if _, err := offline.Format(o); err != nil {
		f.t.Fatal(err)
	}
}

func TestALostQuorumRecoversWithItsFirstUsers(t *testing.T) {
	withoutWaits(t, func(t *testing.T, f *founders) {
		all := append(asVoters(0, 1, 2), "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms", "SCRAM-SHA-256", "sasl.mechanism.controller.protocol", "SCRAM-SHA-256",
			"sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`)
		for id := range 3 {
			f.formatWithUsers(id, "admin", "node")
		}
		f.wait(f.start(0, all...), f.start(1, all...), f.start(2, all...))
		f.stopAll()
		f.formatWithUsers(1)
		f.formatWithUsers(2, "admin", "guest")
		f.wait(f.start(0, all...), f.start(1, all...))
		f.wait(f.start(2, all...))
		time.Sleep(time.Second)
		want := slices.Collect(partsOf(f.servers[0]).Loader.Image().ScramCredentials())
		for id, s := range f.servers {
			if got := slices.Collect(partsOf(s).Loader.Image().ScramCredentials()); len(got) != 2 || !reflect.DeepEqual(got, want) {
				t.Errorf("node %d has %d users, which are not the two of the surviving node", id, len(got))
			}
		}
	})
}
