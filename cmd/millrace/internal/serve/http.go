//go:build unix

package serve

import (
	"errors"
	"net/http"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// RefuseService writes refusals as Confluent's servers do: the code of a login has two digits more than its status.
func RefuseService(w http.ResponseWriter, _ *http.Request, why httpserver.Refusal) {
	code := why.Status
	if why.Code == "UNAUTHORIZED" || why.Code == "FORBIDDEN" {
		code = 100*code + 1
	}
	httpserver.WriteError(w, why.Status, code, why.Message)
}

// serveService answers on all addresses until the command ends.
func serveService(done <-chan struct{}, s *httpserver.Server, all []*httpserver.Address, running func()) error {
	for _, a := range all {
		s.Serve(a.Listener, a.TLS)
	}
	running()
	return errors.Join(s.Wait(done), s.Close(0))
}
