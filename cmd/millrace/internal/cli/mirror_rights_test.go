package cli_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// The source answers, and has a record that the mirror may not read.
func TestARevokedRightFailsADrill(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, provenance := range []bool{false, true} {
		t.Run(fmt.Sprint("provenance ", provenance), func(t *testing.T) {
			a := kafkatest.Start(t, kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
				kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
			b := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			write := func(topic string) {
				t.Helper()
				if err := a.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			for _, topic := range []string{"t", "other"} {
				a.CreateTopic(topic, 1)
				write(topic)
			}
			text := fmt.Sprintf("clusters=A,B\nA.bootstrap.servers=%s\nB.bootstrap.servers=%s\nA->B.enabled=true\ntopics=t,other\n"+
				"provenance.header.enable=%t\nemit.heartbeats.enabled=false\noffset.storage.partitions=1\nstatus.storage.partitions=1\n",
				a.Addrs()[0], b.Addrs()[0], provenance)
			for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
				text += of + "replication.factor=1\n"
			}
			file := mirrorFile(t, text)
			stop := background(t, "mirror", "run", file)
			testrun.Await(t, time.Minute, "the copies", func() bool {
				code, _, _ := command(t, "mirror", "promote", file, "B", "--wait", "0s")
				return code == 0
			})
			if out, err := stop(); err != nil {
				t.Fatal(err, out)
			}
			write("t")

			admin := kadm.NewClient(a.Client())
			rule := func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral) }
			for _, step := range []struct {
				rule  *kadm.ACLBuilder
				cause string
			}{
				{rule().Allow("User:*").AllowHosts("*").Operations(kadm.OpDescribe), "uthoriz"},
				{rule().Deny("User:*").DenyHosts("*").Operations(kadm.OpAll), "no longer authorized for t:"},
			} {
				if _, err := admin.CreateACLs(t.Context(), step.rule); err != nil {
					t.Fatal(err)
				}
				testrun.Await(t, time.Minute, "a status that names the cause", func() bool {
					_, _, errs := command(t, "mirror", "status", file)
					return strings.Contains(errs, step.cause)
				})
				for line, want := range map[string]int{"verify": 1, "promote B": 1, "promote B --accept-gaps": 0} {
					words := strings.Fields(line)
					code, out, errs := command(t, append([]string{"mirror", words[0], file}, words[1:]...)...)
					if code != want || !strings.Contains(errs, step.cause) || strings.Contains(errs, "is away") {
						t.Errorf("%s with %q: %d %q %q", line, step.cause, code, out, errs)
					}
				}
			}
		})
	}
}
