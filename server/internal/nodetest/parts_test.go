package nodetest_test

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// partsOf returns the components of a node, for the few facts that its API does not reveal.
var partsOf = testhooks.PartsOfServer.(func(*server.Server) *observe.Parts)

// filesOf returns the disk of a node, for tests that damage it.
func filesOf(s *server.Server) vfs.FS { return partsOf(s).FS }

// leadsQuorum reports whether a node is the active controller.
func leadsQuorum(s *server.Server) bool {
	parts := partsOf(s)
	leader, _ := parts.Quorum.Leader()
	return leader == parts.NodeID
}

// metadataDirectoryOf returns the id that `add-controller` reads from meta.properties.
func metadataDirectoryOf(s *server.Server) [16]byte { return partsOf(s).MetadataDirID }

// historyOf returns the id of the history of a node's metadata, or zero if it has none.
func historyOf(s *server.Server) kafka.UUID {
	id, _ := kafka.ParseUUID(partsOf(s).Loader.Image().Config(kafka.ResourceBroker, metadata.NotesBroker)["millrace.history.id"])
	return id
}
