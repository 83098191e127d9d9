package apply

import (
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// serveProbes answers a supervisor until stop is called. The port has no login, so an answer names no resource.
func serveProbes(cmd *cobra.Command, address string, applied func() bool) (stop func(), err error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--probes: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !applied() {
			http.Error(w, "not all resources are applied; the log has the reason", http.StatusServiceUnavailable)
		}
	})
	server := httpserver.New(httpserver.Config{Name: "apply", Log: command.NewLogger(cmd.ErrOrStderr(), 0)}, mux)
	server.Serve(l, nil)
	return func() { server.Close(time.Second) }, nil
}
