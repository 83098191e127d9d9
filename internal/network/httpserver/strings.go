package httpserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
)

// maxString is the length of the longest string of Kafka's protocol. A broker closes the connection of a request with a longer one,
// and so fails the requests of all callers that share it.
const maxString = math.MaxInt16

var errLongString = fmt.Errorf("a name or setting has more than the %d bytes that Kafka's protocol allows", maxString)

// CheckURLStrings returns an error if an element of the path or a parameter is too long for a request to a broker.
func CheckURLStrings(r *http.Request) error {
	if len(r.URL.Path)+len(r.URL.RawQuery) <= maxString {
		return nil
	}
	all := strings.Split(r.URL.EscapedPath(), "/")
	for _, values := range r.URL.Query() {
		all = append(all, values...)
	}
	if slices.ContainsFunc(all, func(s string) bool { return len(s) > maxString }) {
		return errLongString
	}
	return nil
}

// CheckJSONStrings is CheckURLStrings for a body. It leaves invalid JSON to the decoder.
func CheckJSONStrings(body []byte) error {
	if len(body) <= maxString {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	for {
		token, err := d.Token()
		if err != nil {
			return nil
		}
		if s, is := token.(string); is && len(s) > maxString {
			return errLongString
		}
	}
}
