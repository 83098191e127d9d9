package worker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAnEarlierReleaseIsToldFromKafka(t *testing.T) {
	for _, c := range []struct {
		challenge, body string
		want            bool
	}{
		{"", `{"version":"4.1.0","commit":"millrace"}`, true},
		{"", `{"version":"4.1.0","commit":"0123abc"}`, false},
		{`Basic realm="Kafka Connect"`, "User cannot access the resource.", true},
		{"", "User cannot access the resource.", false},
	} {
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("WWW-Authenticate", c.challenge)
			io.WriteString(w, c.body)
		}))
		if got := (&Worker{peers: leader.Client()}).isMillrace(t.Context(), leader.URL+"/"); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
		leader.Close()
	}
}
