//go:build !linux

package doctor

import (
	"context"
	"fmt"
	"runtime"

	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
)

func (h *hostFlags) read(context.Context, []string) (*host.Readings, error) {
	return nil, fmt.Errorf("doctor --host checks Linux machines, and this is %s; run it on the machine of the node", runtime.GOOS)
}
