package metadata

import (
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// formattedVoters are the state machines of a quorum, by node id.
type formattedVoters []*Loader

// formatVoters gives each voter the default feature levels, followed by its own records.
func formatVoters(t *testing.T, snapshots ...[]wire.Message) (voters formattedVoters) {
	for _, own := range snapshots {
		var records [][]byte
		for _, m := range InitialFeatures() {
			records = append(records, wire.AppendMetadataRecord(nil, m, 0))
		}
		for _, m := range own {
			records = append(records, wire.AppendMetadataRecord(nil, m, 0))
		}
		l := NewLoader()
		if err := l.RestoreRecords(0, 0, 0, records); err != nil {
			t.Fatal(err)
		}
		voters = append(voters, l)
	}
	return voters
}

func (voters formattedVoters) commit(t *testing.T, records ...[]byte) {
	t.Helper()
	for _, l := range voters {
		if err := l.Apply(l.Image().Offset()+1, 1, 0, records); err != nil {
			t.Fatal(err)
		}
	}
}

func (voters formattedVoters) elect(t *testing.T, leaders ...int32) {
	t.Helper()
	for _, id := range leaders {
		if batch := BootstrapBatch(voters[id].Image()); batch != nil {
			voters.commit(t, batch...)
		}
	}
}

// expectOriginal expects the admin and the levels of originalBootstrap on each voter, and that none has more to append.
func (voters formattedVoters) expectOriginal(t *testing.T) {
	t.Helper()
	for id, l := range voters {
		image := l.Image()
		got := fmt.Sprint(image.MetadataVersion(), image.features[ShareVersionFeature])
		for c := range image.ScramCredentials() {
			got += fmt.Sprintf(" %s:%s", c.User, c.Salt)
		}
		if want := "25 0 admin:original"; got != want {
			t.Errorf("voter %d has %q, want %q", id, got, want)
		}
		if BootstrapBatch(image) != nil {
			t.Errorf("voter %d would append its bootstrap metadata again", id)
		}
	}
}

func saltedUser(name, salt string) wire.Message {
	return &wire.UserScramCredentialRecord{Name: name, Mechanism: 2, Salt: []byte(salt)}
}

var originalLevels = []wire.Message{
	&wire.FeatureLevelRecord{Name: MetadataVersionFeature, FeatureLevel: 25}, &wire.FeatureLevelRecord{Name: ShareVersionFeature},
}

func originalBootstrap(more ...wire.Message) []wire.Message {
	return append(append(more, saltedUser("admin", "original")), originalLevels...)
}

func TestTheFirstBatchReplacesTheBootstrapMetadata(t *testing.T) {
	voters := formatVoters(t, originalBootstrap(), nil, []wire.Message{saltedUser("admin", "other"), saltedUser("guest", "other")})
	voters.elect(t, 0)
	voters.expectOriginal(t)
}

func TestNoVoterCopiesItsUsersIntoALogThatHasBegun(t *testing.T) {
	voters := formatVoters(t, originalBootstrap(), []wire.Message{saltedUser("admin", "other"), saltedUser("guest", "other")})
	voters.commit(t, noteRecord("an earlier record"))
	voters.elect(t, 1, 0)
	voters[:1].expectOriginal(t)
}

// The fixture has one record a line. It is the batch of a voter with the users admin and guest, both with the salt "other".
func TestAStoredRecoveryBatchAddsUsersAndReplacesNoPassword(t *testing.T) {
	text, err := os.ReadFile("testdata/recovery-batch-0.7.0.hex")
	if err != nil {
		t.Fatal(err)
	}
	var batch [][]byte
	for line := range strings.FieldsSeq(string(text)) {
		value, err := hex.DecodeString(line)
		if err != nil {
			t.Fatal(err)
		}
		batch = append(batch, value)
	}
	voters := formatVoters(t, originalBootstrap(), nil)
	voters.commit(t, noteRecord("an earlier record"))
	voters.commit(t, batch...)
	for id, want := range []string{" admin:original guest:other", " admin:other guest:other"} {
		got := ""
		for c := range voters[id].Image().ScramCredentials() {
			got += fmt.Sprintf(" %s:%s", c.User, c.Salt)
		}
		if got != want {
			t.Errorf("voter %d has %q, want %q", id, got, want)
		}
	}

	voters.commit(t, wire.AppendMetadataRecord(nil, saltedUser("admin", "changed"), 0))
	for id, l := range voters {
		if salt := l.Image().ScramCredential("admin", 2).Salt; string(salt) != "changed" {
			t.Errorf("after a password change, voter %d has %s", id, salt)
		}
	}
}
