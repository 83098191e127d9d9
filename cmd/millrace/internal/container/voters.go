//go:build unix

package container

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// A storedVoter is a voter in a control record of the metadata log. It has endpoints only if the log decides who votes.
type storedVoter struct {
	VoterID   int32
	Endpoints []struct {
		Host string
		Port int
	}
}

// aloneFile lies beside the metadata log of a node that was the only one of controller.quorum.voters. The log names such voters only at
// an election, and deletes that record in time.
const aloneFile = "millrace-only-voter"

func metadataLog(cfg *server.Config) string {
	return filepath.Join(cfg.MetadataLogDir, kafka.MetadataTopic+"-0")
}

// noteAlone writes aloneFile, if the node that has started is the only configured voter.
func noteAlone(cfg *server.Config, log *slog.Logger) {
	if cfg.Controller && len(cfg.Voters) == 1 {
		if err := os.WriteFile(filepath.Join(metadataLog(cfg), aloneFile), nil, 0o644); err != nil {
			log.Warn("cannot note that this node is the only controller", "err", err)
		}
	}
}

// checkVoters compares the configured controllers with those of the stored metadata, since variables change between starts.
// Nodes that ran alone have the same default cluster id, so nothing else keeps them from writing into each other's metadata.
func checkVoters(cfg *server.Config, log *slog.Logger) error {
	stored := storedVoters(metadataLog(cfg))
	if _, err := os.Stat(filepath.Join(metadataLog(cfg), aloneFile)); err == nil && len(stored) == 0 {
		stored = []storedVoter{{VoterID: cfg.NodeID}}
	}
	if len(stored) == 1 && stored[0].VoterID == cfg.NodeID {
		has := cfg.MetadataLogDir + " has the data of a cluster with this node as its only controller"
		if !cfg.Controller || len(cfg.Voters) > 1 {
			return errors.New(has + ", but the settings name other controllers; nothing was changed. " +
				"To begin a cluster with them, give each node an empty volume. To read the data, start this node alone as before")
		}
		if len(cfg.Voters) == 0 && len(cfg.ControllerServers) > 1 {
			log.Warn(has + ": another of controller.quorum.bootstrap.servers follows it only from an empty volume. " +
				"One that ran alone too stays a cluster of its own")
		}
	}
	if !cfg.Controller || len(cfg.Voters) == 0 {
		return nil
	}
	var addresses []string
	differ := len(stored) != len(cfg.Voters)
	for _, v := range stored {
		if len(v.Endpoints) > 0 {
			at := v.Endpoints[0]
			addresses = append(addresses, fmt.Sprintf("%d@%s:%d", v.VoterID, at.Host, at.Port))
			differ = differ || !slices.Contains(cfg.Voters, server.Voter{ID: v.VoterID, Host: at.Host, Port: at.Port})
		}
	}
	if differ && len(addresses) > 1 {
		log.Warn("controller.quorum.voters does not change the voters of the stored metadata, " + strings.Join(addresses, ",") +
			": a majority of them must answer there. If they cannot, restore the former names and ports, or begin on empty volumes")
	}
	return nil
}

// storedVoters returns the last voters that a metadata log of Millrace or Kafka names. The node reports a log that cannot be read.
func storedVoters(dir string) []storedVoter {
	last := make(map[string][]storedVoter) // by the kind of record
	collect := func(b *offline.Batch) error {
		if !b.Control || !b.Valid {
			return nil
		}
		for r, err := range b.Records() {
			if err != nil {
				return err
			}
			var record struct{ Voters []storedVoter }
			if kind, text, _ := strings.Cut(r.Control, " "); json.Unmarshal([]byte(text), &record) == nil {
				last[kind] = record.Voters
			}
		}
		return nil
	}
	files, _ := os.ReadDir(dir)
	for _, kind := range []string{".checkpoint", ".log"} {
		for _, file := range files {
			if filepath.Ext(file.Name()) == kind {
				offline.DumpBatches(filepath.Join(dir, file.Name()), offline.DumpOptions{}, collect)
			}
		}
	}
	if voters := last["KRaftVoters"]; len(voters) > 0 {
		return voters
	}
	return last["LeaderChange:"]
}
