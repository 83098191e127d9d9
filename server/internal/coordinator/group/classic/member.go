package classic

import (
	"bytes"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
)

// member is one member of a group.
type member struct {
	id               string
	instance         *string // set: a static member (KIP-345)
	clientID, host   string
	rebalanceTimeout time.Duration
	sessionTimeout   time.Duration
	protocols        []embedded.Protocol // in order of preference
	assignment       []byte

	// join and sync are set while it waits for the end of the phase.
	join func(*wire.JoinGroupResponse, error)
	sync func(*wire.SyncGroupResponse, error)
	// fresh is true until its first rebalance has ended.
	fresh bool
}

// protocolsOf copies the protocols of a request, whose own memory belongs to the request.
func protocolsOf(request *wire.JoinGroupRequest) []embedded.Protocol {
	list := make([]embedded.Protocol, len(request.Protocols))
	for i, p := range request.Protocols {
		list[i] = embedded.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)}
	}
	return list
}

// matches reports whether protocols equal those that the member sent before.
func (m *member) matches(protocols []embedded.Protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b embedded.Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}

// metadata is the member's metadata for a protocol.
func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.Name == name {
			return p.Metadata
		}
	}
	return nil
}
