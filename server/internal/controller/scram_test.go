package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAlterScram(t *testing.T) {
	v := &view{image: metadata.Empty()}
	put := func(name string, mechanism int8, iterations int32) wire.AlterUserScramCredentialsRequestUpsertions {
		return wire.AlterUserScramCredentialsRequestUpsertions{Name: name, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p")}
	}
	take := func(name string, mechanism int8) wire.AlterUserScramCredentialsRequestDeletions {
		return wire.AlterUserScramCredentialsRequestDeletions{Name: name, Mechanism: mechanism}
	}
	empty := put("empty", 1, 4096)
	empty.SaltedPassword = nil
	for step, c := range []struct {
		request *wire.AlterUserScramCredentialsRequest
		want    map[string]kafka.ErrorCode
		left    int
	}{
		{&wire.AlterUserScramCredentialsRequest{Upsertions: []wire.AlterUserScramCredentialsRequestUpsertions{put("a", 1, 4096), put("b", 2, 16384), put("", 1, 4096), put("c", 3, 4096),
			put("few", 1, 4095), put("many", 1, 16385), put("twice", 1, 4096), put("twice", 2, 4096), empty}, Deletions: []wire.AlterUserScramCredentialsRequestDeletions{take("none", 1)}},
			map[string]kafka.ErrorCode{"a": 0, "b": 0, "": kafka.UnacceptableCredential, "c": kafka.UnsupportedSaslMechanism, "few": kafka.UnacceptableCredential, "many": kafka.UnacceptableCredential,
				"twice": kafka.DuplicateResource, "none": kafka.ResourceNotFound, "empty": kafka.UnacceptableCredential}, 2},
		{&wire.AlterUserScramCredentialsRequest{Deletions: []wire.AlterUserScramCredentialsRequestDeletions{take("a", 1), take("b", 1)}}, map[string]kafka.ErrorCode{"a": 0, "b": kafka.ResourceNotFound}, 1},
	} {
		decided, err := v.alterScram(c.request)
		if err != nil {
			t.Fatal(err)
		}
		results := decided.response.(*wire.AlterUserScramCredentialsResponse).Results
		if len(results) != len(c.want) {
			t.Errorf("step %d: %d results, want %d", step, len(results), len(c.want))
		}
		for _, r := range results {
			if r.ErrorCode != c.want[r.User] {
				t.Errorf("step %d: %q: %v, want %v", step, r.User, r.ErrorCode, c.want[r.User])
			}
		}
		delta := metadata.NewDelta(v.image)
		for _, r := range decided.records {
			if err := delta.Replay(r.message); err != nil {
				t.Fatal(err)
			}
		}
		v.image = delta.Apply(v.image.Offset()+1, 1, 0)
		left := 0
		for range v.image.ScramCredentials() {
			left++
		}
		if left != c.left {
			t.Errorf("step %d: %d credentials are left, want %d", step, left, c.left)
		}
	}
}
