// Package embedded reads and writes the subscriptions and assignments that consumers embed in the requests of the classic protocol. These
// bytes concern only the members, until a group is converted between the classic and the consumer protocol (KIP-848).
//
//	JoinGroup, the metadata of a protocol    version (int16) | ConsumerProtocolSubscription
//	SyncGroup, an assignment                 version (int16) | ConsumerProtocolAssignment
//
// An unknown, newer version begins with the fields of the newest known one, and is read as that.
package embedded

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// ProtocolType is the protocol type of members whose embedded metadata this package can read.
const ProtocolType = "consumer"

// Member is a member of the classic protocol during the migration of its group between the classic and the consumer type.
type Member struct {
	ID                               string
	Instance                         *string // set: a static member
	ClientID, Host                   string
	SessionTimeout, RebalanceTimeout time.Duration
	Protocols                        []Protocol // in order of preference
	// Subscription is the member's metadata in the protocol of its group.
	Subscription []byte
	// Assignment is the member's last assignment; empty if it has had none.
	Assignment []byte
	// Topics are the partitions of the member, for the caller that writes the assignment.
	Topics []wire.ConsumerProtocolAssignmentAssignedPartitions
}

// Version returns the version prefix of an encoded subscription or assignment.
func Version(b []byte) (int16, error) {
	if len(b) < 2 {
		return 0, fmt.Errorf("%d bytes are too few for a version of the consumer protocol", len(b))
	}
	v := int16(binary.BigEndian.Uint16(b))
	if v < 0 {
		return 0, fmt.Errorf("there is no version %d of the consumer protocol", v)
	}
	return v, nil
}

func read(b []byte, m wire.Message) error {
	v, err := Version(b)
	if err != nil {
		return err
	}
	r := wire.NewReader(b[2:])
	m.Decode(r, min(v, m.Info().MaxVersion))
	return r.Err()
}

// ReadSubscription decodes the subscription in a member's JoinGroup metadata.
func ReadSubscription(b []byte) (*wire.ConsumerProtocolSubscription, error) {
	s := wire.NewConsumerProtocolSubscription()
	if err := read(b, s); err != nil {
		return nil, fmt.Errorf("read a subscription: %w", err)
	}
	return s, nil
}

// ReadAssignment reads a member's assignment. Empty bytes mean no partitions: the leader assigned it nothing.
func ReadAssignment(b []byte) (*wire.ConsumerProtocolAssignment, error) {
	a := wire.NewConsumerProtocolAssignment()
	if len(b) == 0 {
		return a, nil
	}
	if err := read(b, a); err != nil {
		return nil, fmt.Errorf("read an assignment: %w", err)
	}
	return a, nil
}

// WriteAssignment writes an assignment for a member whose own bytes are of a version.
func WriteAssignment(topics []wire.ConsumerProtocolAssignmentAssignedPartitions, version int16) []byte {
	a := &wire.ConsumerProtocolAssignment{AssignedPartitions: topics}
	version = min(version, a.Info().MaxVersion)
	return a.AppendTo(binary.BigEndian.AppendUint16(nil, uint16(version)), version)
}
