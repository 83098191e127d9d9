package watch

import (
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestUsersAreReportedOnlyIfTheLogLacksTheBootstrapMetadata(t *testing.T) {
	reportAfter := func(firstBatch func(*metadata.Image) [][]byte) *finding.Users {
		var records [][]byte
		for _, level := range metadata.InitialFeatures() {
			records = append(records, wire.AppendMetadataRecord(nil, level, 0))
		}
		records = append(records, wire.AppendMetadataRecord(nil, &wire.UserScramCredentialRecord{Name: "admin", Mechanism: 2}, 0))
		l := metadata.NewLoader()
		if err := l.RestoreRecords(0, 0, 0, records); err != nil {
			t.Fatal(err)
		}
		if err := l.Apply(0, 1, 0, firstBatch(l.Image())); err != nil {
			t.Fatal(err)
		}
		return usersToCompare(l.Image())
	}
	if got := reportAfter(metadata.BootstrapBatch); got != nil {
		t.Errorf("a log with the bootstrap metadata reports %v", got)
	}
	got := reportAfter(func(*metadata.Image) [][]byte {
		return [][]byte{wire.AppendMetadataRecord(nil, new(wire.NoOpRecord), 0)}
	})
	if want := (&finding.Users{Mechanisms: map[string][]int8{"admin": {2}}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
