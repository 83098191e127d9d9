package recordtools

import (
	"testing"
	"time"
)

// A few records are fetched in less than a millisecond, and that is not infinitely fast.
func TestAQuickFetchIsMeasured(t *testing.T) {
	c := consumed{records: 1000, bytes: 1 << 20}
	const want = "1.0000, 200.0000, 1000, 200000.0000, 4, 0, 2000.0000, 2000000.0000"
	if got := c.figures(c, 5*time.Millisecond, 4500*time.Microsecond); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
