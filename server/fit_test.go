package server

import (
	"testing"

	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A rule whose key no table declares would silently compare nothing.
func TestABrokerReportsEverySettingThatIsCompared(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "log.dirs", "/a"))
	if settings := s.fitSettings(s.node)(s.node.loader.Image()); len(settings) != controller.NumCompatSettings() {
		t.Errorf("want %d settings, got %d: %v", controller.NumCompatSettings(), len(settings), settings)
	}
}
