// Package backupproto holds what brokers and the backup commands agree on: three tagged fields, which other brokers skip.
//
//	ListTransactions              request: Action, 1 byte            response: Outcome, 1 byte
//	DescribeUserScramCredentials  request: the byte 1 for keys    response, in each credential: Keys
//	AlterUserScramCredentials     request, in an upsertion without salt and salted password: Keys
package backupproto

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Tag is the number of all these fields.
const Tag = 20000

// The settings of a broker.
const PrincipalsKey, HoldMaxKey = "backup.principals", "backup.hold.max.ms"

// A broker grants at most MaxHolds holds (pauses of transaction commits) within HoldsWindow.
const MaxHolds, HoldsWindow = 2, 10 * time.Second

// Action is an operation that a ListTransactions request performs in addition to listing.
type Action int8

const (
	// Hold delays new transaction commits. The broker responds when no transaction is in PrepareCommit, or when the hold has expired.
	Hold Action = 1 + iota
	// Release ends the hold.
	Release
)

// Bytes returns the value of the tag.
func (a Action) Bytes() []byte { return []byte{byte(a)} }

// Outcome is a broker's answer to an Action. The list in the response is valid with every outcome.
type Outcome int8

const (
	// Unsupported means that the response has no tag: the broker is not Millrace, or an older one.
	Unsupported Outcome = iota
	// Held means that commits wait now, or, after Release, that they have waited until now.
	Held
	// Expired means that the hold has lasted for backup.hold.max.ms, and has ended.
	Expired
	// Limited means that the broker grants no hold now: one is in force, there were too many, or backup.hold.max.ms is 0.
	Limited
	// Denied means that the user is not in backup.principals, and lacks CLUSTER_ACTION.
	Denied
)

// OutcomeOf reads the value of the tag, which is nil if the response has none.
func OutcomeOf(value []byte) Outcome {
	if len(value) != 1 {
		return Unsupported
	}
	return Outcome(value[0])
}

// Keys are what a broker stores of a SCRAM password. A broker leaves them out for a user who is not in backup.principals.
//
//	length of a key 1 | stored key | server key | salt
//
// The field has the type bytes, so the value of the tag begins with a compact length: see Field and KeysOfField.
type Keys struct{ Salt, StoredKey, ServerKey []byte }

// Bytes encodes the keys.
func (k Keys) Bytes() []byte {
	return slices.Concat([]byte{byte(len(k.StoredKey))}, k.StoredKey, k.ServerKey, k.Salt)
}

var errKeys = errors.New("the SCRAM keys are malformed")

// ParseKeys decodes what Bytes returned.
func ParseKeys(b []byte) (Keys, error) {
	if len(b) == 0 || b[0] == 0 || len(b) <= 1+2*int(b[0]) {
		return Keys{}, errKeys
	}
	n, b := int(b[0]), slices.Clone(b[1:])
	return Keys{StoredKey: b[:n:n], ServerKey: b[n : 2*n : 2*n], Salt: b[2*n:]}, nil
}

// Field returns the value of the tag, for a client that does not know its type.
func (k Keys) Field() []byte {
	b := k.Bytes()
	return append(binary.AppendUvarint(nil, uint64(len(b))+1), b...)
}

// KeysOfField decodes the value of the tag.
func KeysOfField(value []byte) (Keys, error) {
	length, n := binary.Uvarint(value)
	if n <= 0 || length != uint64(len(value)-n)+1 {
		return Keys{}, errKeys
	}
	return ParseKeys(value[n:])
}
