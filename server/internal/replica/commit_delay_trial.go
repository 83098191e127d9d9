package replica

import "time"

// delayTrial turns the commit delay off while it costs throughput. That happens with synchronous producers that write to several
// brokers, and a broker cannot tell them from independent producers by their requests. So each period begins with a short trial of
// the opposite mode (no delay while the delay is on, and vice versa), and the two byte rates are compared. Periods are aligned to the
// wall clock, so that all brokers run their trials at the same time.
type delayTrial struct {
	period int64
	// trialBytes counts the bytes produced during the trial of the current period, and otherBytes those produced after it.
	trialBytes, otherBytes int
	// loss is the moving average of (undelayed - delayed) / (undelayed + delayed), where both are bytes per second.
	loss float64
}

const (
	// trialPeriod is no multiple of a second, so that trials do not coincide with scheduled jobs.
	trialPeriod = 1370 * time.Millisecond
	trialLength = 100 * time.Millisecond
	// maxLoss is the loss above which the delay is turned off. It corresponds to 18 % less throughput; a lower limit would react
	// to noise.
	maxLoss = 0.1
)

// allows counts the bytes of a produce request, and reports whether the request may be delayed for a group commit.
func (t *delayTrial) allows(bytes int, now time.Time) bool {
	if period := now.UnixNano() / int64(trialPeriod); period != t.period {
		t.compare()
		*t = delayTrial{period: period, loss: t.loss}
	}
	if time.Duration(now.UnixNano())%trialPeriod < trialLength {
		t.trialBytes += bytes
		return t.harmful()
	}
	t.otherBytes += bytes
	return !t.harmful()
}

// harmful reports whether the commit delay costs so much throughput that it is turned off outside the trials.
func (t *delayTrial) harmful() bool { return t.loss > maxLoss }

// compare updates the average loss from the two byte rates of the period that has just ended.
func (t *delayTrial) compare() {
	if t.trialBytes == 0 || t.otherBytes == 0 {
		return
	}
	undelayed := float64(t.trialBytes) / trialLength.Seconds()
	delayed := float64(t.otherBytes) / (trialPeriod - trialLength).Seconds()
	if t.harmful() {
		undelayed, delayed = delayed, undelayed
	}
	t.loss += ((undelayed-delayed)/(undelayed+delayed) - t.loss) / 4
}
