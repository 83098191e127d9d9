package server

import (
	"context"
	"errors"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// The history id is a random id of the metadata log. It tells apart clusters that have the same cluster id (quorum/history.go). The first
// quorum leader that finds none generates it. It is stored as a dynamic configuration of the resource metadata.NotesBroker, which earlier
// releases and Apache Kafka preserve, whereas they stop at an unknown record type and drop tagged fields from their snapshots. So the id
// needs no feature level, and no second copy that could differ after a restore.
const historyKey = "millrace.history.id"

// historyOf returns the history id of an image, or zero if it has none.
func historyOf(image *metadata.Image) kafka.UUID {
	id, err := kafka.ParseUUID(image.Config(kafka.ResourceBroker, metadata.NotesBroker)[historyKey])
	if err != nil {
		return kafka.UUID{}
	}
	return id
}

// reportDroppedUsers names the users of this node's bootstrap metadata that the first batch of the log has removed.
func (m *stateMachine) reportDroppedUsers(formatted *metadata.Image) {
	for c := range formatted.ScramCredentials() {
		if m.Image().ScramCredential(c.User, c.Mechanism) == nil {
			// Verdict: harmless.
			m.node.log.Warn("ignoring a user of --add-scram on this node, because the controller that bootstrapped the cluster was "+
				"formatted without that user; create it with `millrace user add`", logged.FormattedUserIgnored, "user", c.User)
		}
	}
}

// drawHistory appends the bootstrap metadata and a new history id to the metadata log, if the log lacks them. It is called when this node
// has just become the quorum leader, before its controller writes.
func (m *stateMachine) drawHistory(epoch int32) {
	if _, open := m.InTransaction(); open { // the controller will abort it, and the records with it
		return
	}
	if batch := metadata.BootstrapBatch(m.Image()); batch != nil {
		if _, err := m.node.quorum.ProposeAsync(epoch, batch, func(int64, error) {}); err != nil {
			m.node.log.Info("cannot append the bootstrap metadata to the metadata log; the next quorum leader retries", "err", err)
		}
	}
	if !historyOf(m.Image()).IsZero() {
		return
	}
	id := kafka.NewUUID().String()
	setting := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: metadata.NotesBroker, Name: historyKey, Value: &id}
	records := [][]byte{wire.AppendMetadataRecord(nil, setting, 0)}
	if _, err := m.node.quorum.ProposeAsync(epoch, records, func(int64, error) {}); err != nil {
		m.node.log.Info("the quorum leader could not write a unique id to the metadata log. Nodes use that id to detect reformatted "+
			"controllers. The next quorum leader retries; no action is needed", "err", err)
	}
}

// awaitFirstLeader delays the start of a broker whose own controller has an empty log until the quorum has a leader. Voters with empty logs
// wait for each other longer than a broker waits for its registration.
func (s *instance) awaitFirstLeader(ctx context.Context, n *node) error {
	s.at("the quorum elects its first leader")
	if err := n.quorum.AwaitLeader(ctx); err != nil {
		return err
	}
	// The leader may have been away when this node checked its settings.
	if stored := n.quorum.Membership(); !stored.Dynamic && outvote(s.cfg.voterIDs(), stored.IDs) && len(stored.IDs) > 0 {
		return s.checkStaticVoters(ctx, n, stored.IDs)
	}
	return nil
}

// noteMissingMetadata marks logs whose metadata is gone, before the node gets any other. They may be of another history.
func (s *instance) noteMissingMetadata(n *node) error {
	blank, err := quorum.Blank(s.fs, s.cfg.MetadataLogDir)
	if err != nil || !blank {
		return err
	}
	made, err := replica.NoteMissingMetadata(s.fs, n.dirs.logs)
	if len(made) > 0 {
		s.onClose("the note that the metadata is missing", func(context.Context) error { return s.withdrawNotes(made) })
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		s.log.Warn("this node has partition logs but no metadata log, as after the loss of the disk of metadata.log.dir; each replica "+
			"is compared with its leader before it rejoins the ISR. No action is needed if that disk was replaced", logged.MetadataLogMissing)
	}
	return err
}

// withdrawNotes removes the files of noteMissingMetadata if the node ends without any metadata. The next start may find the node's own,
// as after a wrong metadata.log.dir. If it does not, it writes them again.
func (s *instance) withdrawNotes(files []string) error {
	blank, err := quorum.Blank(s.fs, s.cfg.MetadataLogDir)
	if err != nil || !blank {
		return err
	}
	for _, file := range files {
		err = errors.Join(err, s.fs.Remove(file))
	}
	return err
}
