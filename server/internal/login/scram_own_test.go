package login

import (
	"testing"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestTheOwnUserIsAcceptedOnlyInPlaceOfMissingMetadata(t *testing.T) {
	const module = `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`
	var stored *metadata.ScramCredential
	s := &SASL{
		get:        func(key string) (string, bool) { return module, key == jaasKey },
		credential: func(string, int8) *metadata.ScramCredential { return stored },
	}
	empty := true
	s.AcceptOwnUser(scramSHA256, func() bool { return empty })
	if c := s.credential("node", 1); c == nil || !HasPassword(c, "secret") || HasPassword(c, "other") {
		t.Error("an empty node does not accept exactly its own password")
	}
	if s.credential("admin", 1) != nil || s.credential("node", 2) != nil {
		t.Error("an empty node accepts another user or mechanism")
	}
	stored = &metadata.ScramCredential{User: "node"}
	if s.credential("node", 1) != stored {
		t.Error("the node's own password overrides the stored one")
	}
	stored, empty = nil, false
	if s.credential("node", 1) != nil {
		t.Error("a node with metadata accepts a user that was removed")
	}
}

func TestTheNodesHaveAUserOnlyOnTheirOwnListeners(t *testing.T) {
	const module = `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`
	s := &SASL{get: func(key string) (string, bool) { return module, key == jaasKey }}
	if s.IsOwnUser(scramSHA256, "node") {
		t.Error("the login module of a listener for clients names the user of the nodes")
	}
	s.BetweenNodes()
	if !s.IsOwnUser(scramSHA256, "node") || s.IsOwnUser(scramSHA256, "ada") {
		t.Error("the user of the nodes is not exactly the one of the login module")
	}
}
