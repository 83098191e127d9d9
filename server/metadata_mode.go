package server

import (
	"os"
	"path/filepath"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// protectMetadata closes the directory of the metadata log to other local users, also one that an earlier release or Apache Kafka made.
// The log and its snapshots have the passwords of links and listeners. The group keeps its rights, for backups.
func (s *instance) protectMetadata() {
	if s.fs != vfs.OS {
		return
	}
	const others = 0o007
	dir := filepath.Join(s.cfg.MetadataLogDir, kafka.MetadataTopic+"-0")
	info, err := os.Stat(dir)
	if err == nil && info.Mode()&others != 0 {
		err = os.Chmod(dir, info.Mode()&^others)
	}
	if err != nil {
		// Verdict: harmless.
		s.log.Warn("other local users may be able to read the secrets in the metadata log; remove their permissions from its directory "+
			"with chmod", logged.MetadataLogReadable, "dir", dir, "err", err)
	}
}
