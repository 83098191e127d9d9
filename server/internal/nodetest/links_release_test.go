package nodetest_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/server"
)

// In a rolling upgrade a broker with links joins a controller without them, and refuses a link by the controller's number.
func TestALinkWaitsForTheUpgradeOfControllers(t *testing.T) {
	program := testrun.NeedsVariable(t, "MILLRACE_WITHOUT_LINKS")
	dir, id, address := t.TempDir(), kafka.NewUUID().String(), testrun.Address(t)
	file := filepath.Join(dir, "controller.properties")
	lines := []string{"process.roles=controller", "node.id=9", "listeners=CONTROLLER://" + address, "controller.listener.names=CONTROLLER",
		"controller.quorum.voters=9@" + address, "log.dirs=" + filepath.Join(dir, "data")}
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	controller := exec.Command(program, "server", file, "--cluster-id="+id)
	if err := controller.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { controller.Process.Kill(); controller.Wait() }()

	cfg, err := server.NewConfig(config.PropertiesOf("process.roles", "broker", "node.id", "1", "listeners", "PLAINTEXT://127.0.0.1:0",
		"controller.listener.names", "CONTROLLER", "controller.quorum.voters", "9@"+address, "log.dirs", "/data", "log.reserve.bytes", "0"))
	if err != nil {
		t.Fatal(err)
	}
	broker, err := server.New(cfg, server.WithDisk(server.NewMemoryDisk()), server.AutoFormat(), server.ForCluster(id))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	defer broker.Close(ctx)
	if err := broker.Start(ctx); err != nil {
		t.Fatal(err)
	}
	own := broker.Addr("PLAINTEXT").String()
	client, err := kgo.NewClient(kgo.SeedBrokers(own))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceType(kafka.ResourceLink), ResourceName: "far",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: kafka.LinkServers, Value: &own}}}}}
	response, err := request.RequestWith(ctx, client.Broker(1))
	if err != nil {
		t.Fatal(err)
	}
	if said := response.Resources[0].ErrorMessage; said == nil || !strings.Contains(*said, "node 9 runs a release without links") {
		t.Errorf("the answer is %q", response.AppendTo(nil))
	}
}
