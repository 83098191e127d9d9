package offline

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAnExportRefusesAnInactiveAllow(t *testing.T) {
	for id, refused := range map[kafka.UUID]bool{kafka.NewUUID(): true, metadata.ActiveACLID(kafka.NewUUID()): false} {
		d := metadata.NewDelta(metadata.Empty())
		if err := d.Replay(&wire.AccessControlEntryRecord{ID: id, Host: "10.0.0.0/8", PermissionType: acl.Allow}); err != nil {
			t.Fatal(err)
		}
		err := (&stopped{image: d.Apply(1, 1, 0)}).checkInactiveACLs()
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "from 10.0.0.0/8") {
			t.Errorf("the ACL %s: %v", id, err)
		}
	}
}
