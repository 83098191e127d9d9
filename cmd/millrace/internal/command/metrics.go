package command

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// ServeMetrics serves /metrics and /findings at the address of a command's --metrics, unless that is empty, until stop is called.
func ServeMetrics(cmd *cobra.Command, name, address string, log *slog.Logger, write func(io.Writer), findings http.HandlerFunc) (stop func(), _ error) {
	if address == "" {
		return func() {}, nil
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		write(w)
	})
	mux.HandleFunc("GET /findings", findings)
	server := httpserver.New(httpserver.Config{Name: name, Profiles: &httpserver.Administrators{}, Log: log}, mux)
	server.Serve(l, nil)
	fmt.Fprintf(cmd.OutOrStdout(), "Metrics are at http://%s/metrics.\n", l.Addr())
	return func() { server.Close(time.Second) }, nil
}
