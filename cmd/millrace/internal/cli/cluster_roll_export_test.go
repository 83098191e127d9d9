package cli

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ReturnLeaders runs the last step of a broker's restart, for tests that restart the broker themselves.
func ReturnLeaders(ctx context.Context, client *kgo.Client, broker int32) error {
	r := roller{rollView: rollView{cluster: &cluster{client: client}}}
	return r.returnLeaders(ctx, broker)
}
