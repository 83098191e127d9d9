package quorum

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// MinFetchTimeout is the default of controller.quorum.fetch.timeout.ms (Timeouts.Fetch), and its lowest value.
const MinFetchTimeout = 800 * time.Millisecond

// Timeouts are the timeouts of the metadata quorum (controller.quorum.*). The zero value means the defaults.
type Timeouts struct {
	// Fetch is how long a follower waits for its leader, and a leader for a majority.
	Fetch time.Duration
	// Election is how long a voter that has cast a vote waits for the result before it campaigns.
	Election time.Duration
	// Backoff is the longest mean pause between two campaigns.
	Backoff time.Duration
	// Request is how long a connection to a controller, or a broker's heartbeat, may take.
	Request time.Duration
}

var defaultTimeouts = Timeouts{Fetch: MinFetchTimeout, Election: firstCampaignBackoff, Backoff: 800 * time.Millisecond, Request: 2 * time.Second}

// timeoutKeys maps the config keys to the fields of Timeouts.
var timeoutKeys = []struct {
	name       string
	field      func(*Timeouts) *time.Duration
	importance config.Importance
	doc        string
}{
	{"controller.quorum.fetch.timeout.ms", func(t *Timeouts) *time.Duration { return &t.Fetch }, config.High,
		"How long the active controller may be silent before another is elected; at least 800. The quorum's other timeouts rise with it."},
	{"controller.quorum.election.timeout.ms", func(t *Timeouts) *time.Duration { return &t.Election }, config.High,
		"How long an election may take before the next begins; at least an eighth of controller.quorum.fetch.timeout.ms."},
	{"controller.quorum.election.backoff.max.ms", func(t *Timeouts) *time.Duration { return &t.Backoff }, config.High,
		"The upper limit of the mean random backoff between two election attempts of a controller; at least 100."},
	{"controller.quorum.request.timeout.ms", func(t *Timeouts) *time.Duration { return &t.Request }, config.Medium,
		"How long a node waits to connect to a controller, and for the answer to a heartbeat; at least controller.quorum.fetch.timeout.ms."},
}

// ParseTimeouts returns the configured timeouts. number returns the effective value of a key, in milliseconds.
func ParseTimeouts(number func(key string) int64) (t Timeouts) {
	for _, k := range timeoutKeys {
		*k.field(&t) = amount.Millis(number(k.name))
	}
	return t
}

// Effective returns the timeouts that are actually used: each one is raised to its minimum if it is set lower.
func (t Timeouts) Effective() Timeouts {
	t = cmp.Or(t, defaultTimeouts)
	t.Fetch = max(t.Fetch, MinFetchTimeout)
	t.Election = max(t.Election, t.Fetch/8)
	t.Backoff = max(t.Backoff, firstCampaignBackoff)
	t.Request = max(t.Request, t.Fetch)
	return t
}

// logRaised logs a warning for each configured timeout that Effective raises.
func (t Timeouts) logRaised(log *slog.Logger) {
	t = cmp.Or(t, defaultTimeouts)
	effective := t.Effective()
	for _, k := range timeoutKeys {
		if set, used := *k.field(&t), *k.field(&effective); set != used && set != *k.field(&defaultTimeouts) {
			// Verdict: harmless.
			log.Warn("a timeout is set below its lowest value: the metadata quorum uses "+used.String()+" for "+k.name+"; raise or remove the setting",
				logged.TimeoutTooLow, "key", k.name, "set", set, "applies", used)
		}
	}
}

// slack returns how far Fetch is above its default. The other timeouts for a slow node or disk are extended by the same amount.
func (t Timeouts) slack() time.Duration { return max(t.Fetch-MinFetchTimeout, 0) }

// fetchTimeout returns how long an observer waits for one Fetch. The extension for a raised timeout is limited by the broker's
// session: a broker that keeps waiting for a hung leader does not find the next one, which would then fence it.
func (o *Options) fetchTimeout() time.Duration {
	return fetchWait + max(fetchGrace, min(fetchGrace+o.Config.Timeouts.slack(), o.BrokerSession/4))
}
