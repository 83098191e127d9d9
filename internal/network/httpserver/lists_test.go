package httpserver

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestListsThatCanNeverFitAreNotToBeRepeated(t *testing.T) {
	const size, elements = 4 << 20, 4 << 20 / elementBytes
	for _, c := range []struct {
		elements int
		taken    int64 // by other requests
		want     error
	}{
		{elements / 2, 0, nil},
		{elements / 2, size / 2, ErrMemory},
		{elements, 0, ErrTooManyValues}, // together with its text
	} {
		memory := NewMemory(size, nil)
		memory.TryAcquire(c.taken)
		_, address := serve(t, Config{Name: "worker", Memory: memory}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, ReserveJSON(r.Context(), body))
		}))
		response, err := http.Post("http://"+address, "application/json", strings.NewReader("["+strings.Repeat("1,", c.elements-1)+"1]"))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if string(got) != fmt.Sprint(c.want) {
			t.Errorf("%d elements beside %d bytes: %s, want %v", c.elements, c.taken, got, c.want)
		}
	}
}
