package grouplag

import "testing"

func TestAFindingStatesTheLatestLagOnce(t *testing.T) {
	for _, c := range []struct {
		Finding
		total Total
		want  string
	}{
		{Finding{NotRead, "It has no members."}, Total{Lag: 1}, "It has no members. Its lag is 1 record."},
		{Finding{Stuck, "It hangs. Its lag is 8,470 records, and 1 record in partitions without a commit."}, Total{9000, 2},
			"It hangs. Its lag is 9,000 records, and 2 records in partitions without a commit."},
		{Finding{Reading, "It reads. Its lag is 3 records."}, Total{}, "It reads."},
		{Finding{UpToDate, readAll}, Total{Lag: 1}, readAll},
		{Finding{UpToDate, readAll}, Total{0, 5}, "No new record waits for it. Its lag is 0 records, and 5 records in partitions without a commit."},
	} {
		if got := c.WithLag(c.total); got.Reason != c.want || got.Condition != c.Condition {
			t.Errorf("%v with %v is %v, want %s", c.Finding, c.total, got, c.want)
		}
	}
}
