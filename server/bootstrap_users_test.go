package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestADroppedBootstrapUserIsReported(t *testing.T) {
	format := func(users ...string) *metadata.Loader {
		var records [][]byte
		for _, level := range metadata.InitialFeatures() {
			records = append(records, wire.AppendMetadataRecord(nil, level, 0))
		}
		for _, name := range users {
			records = append(records, wire.AppendMetadataRecord(nil, &wire.UserScramCredentialRecord{Name: name, Mechanism: 2}, 0))
		}
		l := metadata.NewLoader()
		if err := l.RestoreRecords(0, 0, 0, records); err != nil {
			t.Fatal(err)
		}
		return l
	}
	var logged strings.Builder
	m := &stateMachine{Loader: format("admin", "guest"), node: new(node)}
	m.node.log = slog.New(slog.NewTextHandler(&logged, nil))
	if err := m.Apply(0, 1, 0, metadata.BootstrapBatch(format("admin").Image())); err != nil {
		t.Fatal(err)
	}
	if got := logged.String(); !strings.Contains(got, "user=guest") || strings.Contains(got, "user=admin") {
		t.Errorf("the log has %q, want only the user guest", got)
	}
}
