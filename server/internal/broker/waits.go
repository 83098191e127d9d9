package broker

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/system/redact"
)

// StartWait returns what a broker that is not ready waits for. applied is the offset of the node's metadata. position changes while
// the metadata catches up.
func (b *Broker) StartWait(applied int64) (what string, position int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.lifecycle
	switch {
	case l.state == Starting && l.refusal != nil:
		return "the controller to take its registration: " + redact.Text(l.refusal.Error()), 0
	case l.state == Starting:
		return "the controller to answer its registration", 0
	case applied < l.epoch:
		return fmt.Sprintf("the metadata up to offset %d, and has it up to %d", l.epoch, applied), applied
	case l.offset < l.epoch:
		return "its logs to be claimed or created", 0
	}
	return "the controller to unfence it", 0
}

// MetadataOffsets returns how far the broker acts on the metadata, and how far the controller had it at the last heartbeat.
func (b *Broker) MetadataOffsets() (published, announced int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lifecycle.offset, b.announced
}
