package peer

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Version returns the version in which Call sends a request to a node. The error carries UNSUPPORTED_VERSION if there is none.
func (p *Pool) Version(ctx context.Context, to int32, lane Lane, request wire.Message) (int16, error) {
	c, err := p.connection(ctx, address{to, lane})
	if err != nil {
		return 0, err
	}
	return c.version(request)
}

// AtMost is a request that is sent in no higher version than Version.
type AtMost struct {
	wire.Message
	Version int16
}

// Info implements wire.Message.
func (a AtMost) Info() wire.MessageInfo {
	info := a.Message.Info()
	info.MaxVersion = min(info.MaxVersion, a.Version)
	return info
}
