package server

import (
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// cordon has the broker say which of its log directories take no new replicas (KIP-1066): what cordoned.log.dirs means under an image.
// It is a metadata.Publisher.
func (s *instance) cordon(image *metadata.Image, _ *metadata.Delta) {
	n := s.node
	value, _ := n.brokerKeys.Effective(api.CordonedKey, n.layers(image)...)
	// The setting was checked when it was made. A directory that has left log.dirs since needs no cordon, and the others keep theirs.
	var paths []string
	for _, entry := range config.ParseList(value) {
		named, _ := api.CordonedDirs(entry, s.cfg.LogDirs)
		paths = append(paths, named...)
	}
	cordoned := []kafka.DirectoryID{}
	for _, d := range n.dirs.logs {
		if slices.Contains(paths, d.Path) {
			cordoned = append(cordoned, d.ID)
		}
	}
	n.broker.Cordon(cordoned)
}
