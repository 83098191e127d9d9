package rest

import (
	"fmt"
	"net/http"
	"strconv"
)

// warningBytes bounds the warnings of one response: Java's HTTP clients accept 8 KiB of headers.
const warningBytes = 4096

// warn puts warnings into Warning headers with the code 299, as Kubernetes and Elasticsearch do. They cannot be in the body, because Kafka's
// own workers and other strict clients reject fields that they don't know.
func warn(h http.Header, warnings []string) {
	used := 0
	for i, text := range warnings {
		line := "299 - " + strconv.QuoteToASCII(text)
		if used += len("Warning: \r\n") + len(line); used > warningBytes {
			h.Add("Warning", fmt.Sprintf(`299 - "%d more warnings are left out; GET /connectors/NAME/explain lists all."`, len(warnings)-i))
			return
		}
		h.Add("Warning", line)
	}
}
