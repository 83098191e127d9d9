package server

import (
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

func (s *Server) History() kafka.UUID { return historyOf(s.node.loader.Image()) }

// MoveMetadataAside does what the manual advises for a node that is to follow another history.
func (d *Disk) MoveMetadataAside() error { return d.fs.Rename(quorum.Dir("/data"), "/kept") }
