package canary

import (
	"testing"
	"time"
)

func TestPercentilesAreAtMostFivePercentTooHigh(t *testing.T) {
	var h histogram
	for ms := range time.Duration(999) {
		h.add((ms + 1) * time.Millisecond)
	}
	h.add(time.Hour)
	quantiles := map[float64]time.Duration{0.001: time.Millisecond, 0.5: time.Second / 2, 0.9: time.Second * 9 / 10, 1: time.Hour}
	for q, want := range quantiles {
		if got := h.quantile(q); got < want || got > want+want/20 {
			t.Errorf("quantile %v is %v; want %v", q, got, want)
		}
	}
}
