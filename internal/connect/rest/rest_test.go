package rest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// The handler has no worker: these requests must end before they reach one.
func TestTheListsOfARequestAreWithinTheMemory(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := httpserver.New(httpserver.Config{Name: "worker", Memory: httpserver.NewMemory(1<<20, nil)}, Handler(nil, nil, "", nil))
	server.Serve(l, nil)
	defer server.Close(0)
	for _, test := range []struct{ path, body, want string }{
		{"offsets", `{"offsets":[` + strings.Repeat("{},", 5000) + `{}]}`, "413 {"},
		{"offsets", `{"offsets":[]}`, "need to be provided"},
		{"config", keys(maxKeys + 1), "at most 10000 are allowed"},
		{"config", `{"a":` + keys(maxKeys) + `}`, "at most 10000 are allowed"},
		{"config", `{"a":"\"` + strings.Repeat(":", maxKeys) + `","b":{}}`, "is no text"},
		{"offsets", `{"offsets":[{"partition":` + keys(maxKeys+1) + `}]}`, "at most 10000 are allowed"},
	} {
		address := "http://" + l.Addr().String() + "/connectors/c/" + test.path
		r, err := http.NewRequest(http.MethodPatch, address, strings.NewReader(test.body))
		if err != nil {
			t.Fatal(err)
		}
		respond, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(respond.Body)
		respond.Body.Close()
		if got := fmt.Sprintf("%d %s", respond.StatusCode, text); !strings.Contains(got, test.want) {
			t.Errorf("%.40s: %s, want %s", test.body, got, test.want)
		}
	}
}

func keys(n int) string {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"%d":1`, i)
	}
	return "{" + strings.Join(members, ",") + "}"
}
