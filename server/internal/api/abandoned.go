package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// errAbandoned refuses an administrative request whose client has given up. The client may since have repeated it through another
// broker, and created again what it names.
var errAbandoned = kafka.RequestTimedOut.Errorf("the request was delayed, and its client has closed the connection")

// destroysHere reports whether a request deletes or resets something without passing through forward, which checks all the others.
// Writes and offset commits are not among them: clients send those last, and may close without waiting for the response.
func destroysHere(key wire.APIKey) bool {
	switch key {
	case wire.KeyDeleteRecords, wire.KeyDeleteGroups, wire.KeyOffsetDelete, wire.KeyDeleteShareGroupOffsets, wire.KeyAlterShareGroupOffsets,
		wire.KeyRemoveRaftVoter:
		return true
	}
	return false
}
