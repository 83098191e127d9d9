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

// A storedVoter is a voter that a control record of the metadata log names. Only a dynamic quorum (kraft.version 1) stores endpoints.
type storedVoter struct {
	VoterID   int32
	Endpoints []struct {
		Host string
		Port int
	}
}

// aloneFile lies beside a node's metadata log, and has the id of the only voter of controller.quorum.voters that has led it. The log
// names such voters only at an election, and deletes that record in time.
const aloneFile = "millrace-only-voter"

func metadataLog(cfg *server.Config) string {
	return filepath.Join(cfg.MetadataLogDir, kafka.MetadataTopic+"-0")
}

// noteAlone writes aloneFile, if the node that has started has only one configured voter, or was empty and now follows such a one.
func noteAlone(cfg *server.Config, wasEmpty bool, log *slog.Logger) {
	var only int32
	found := len(cfg.Voters) == 1
	if found {
		only = cfg.Voters[0].ID
	} else if wasEmpty {
		stored := storedVoters(metadataLog(cfg))
		if only, found = onlyOther(cfg, stored); found {
			log.Warn(fmt.Sprintf("node %d runs as the only controller, so this node has no vote, and will not start again as one of "+
				"controller.quorum.voters. "+followAdvice, only))
		} else if len(stored) == 0 {
			log.Warn("this node has joined a cluster whose metadata does not name its voters. Unless `kafka-metadata-quorum describe " +
				"--status` lists it among them, do not start it again as one of controller.quorum.voters: there could be two leaders")
		}
	}
	if found {
		if err := os.WriteFile(filepath.Join(metadataLog(cfg), aloneFile), fmt.Append(nil, only), 0o644); err != nil {
			log.Warn("cannot note that the cluster has only one controller", "err", err)
		}
	}
}

const followAdvice = "To keep the data, give this node only the role broker, and node %[1]d as its only voter. " +
	"To begin a cluster of several controllers, give each node an empty volume"

// onlyOther returns the voter's id if the stored quorum is static and another node is its only voter.
func onlyOther(cfg *server.Config, stored []storedVoter) (id int32, found bool) {
	if len(stored) != 1 || stored[0].VoterID == cfg.NodeID || len(stored[0].Endpoints) > 0 {
		return 0, false
	}
	return stored[0].VoterID, true
}

// checkVoters compares the configured controllers with those of the stored metadata, since variables change between starts.
// Nodes that ran alone have the same default cluster id, so nothing else keeps them from writing into each other's metadata.
func checkVoters(cfg *server.Config, log *slog.Logger) error {
	stored := storedVoters(metadataLog(cfg))
	if text, err := os.ReadFile(filepath.Join(metadataLog(cfg), aloneFile)); err == nil && len(stored) == 0 {
		stored = []storedVoter{{VoterID: cfg.NodeID}}
		fmt.Sscan(string(text), &stored[0].VoterID) // a crash may leave the file empty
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
	if only, found := onlyOther(cfg, stored); found && len(cfg.Voters) > 1 { // this node and others would elect a second leader
		return fmt.Errorf("%[2]s has the data of a cluster with node %[1]d as its only controller, but the settings make this node a voter; "+
			"nothing was changed. "+followAdvice, only, cfg.MetadataLogDir)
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
