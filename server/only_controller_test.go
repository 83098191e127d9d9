package server

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestTheOnlyControllerKeepsItsRole(t *testing.T) {
	disk := vfs.NewMem()
	if err := started(t, on(t, disk)).Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	broker := on(t, disk, "process.roles", "broker", "controller.listener.names", "CONTROLLER", "controller.quorum.voters", "2@127.0.0.1:1")
	if err := broker.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "has this node as its only controller") {
		t.Errorf("the start as a broker: %v", err)
	}
	broker.Close(t.Context())
	started(t, on(t, disk))
}
