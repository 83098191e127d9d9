package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Timeouts at a broker are repeated if there are repeatedCount of them over at least repeatedSpan. One pause of a broker fails many
// requests at once, and does not count. A series ends when no timeout follows within seriesGap plus the duration of the last one.
const (
	repeatedCount = 3
	repeatedSpan  = 15 * time.Second
	seriesGap     = time.Minute
)

// A request that took longer than suspension was open while the process was suspended. It says nothing about the broker, and its
// series would last as long again.
const suspension = 30 * time.Minute

// A dial that times out within minDialTimeout has inherited the deadline of a request that was overdue for another reason. It says
// nothing about the broker.
const minDialTimeout = time.Second

// timeouts is an option that notices repeated timeouts, which kgo retries without an error. All clients of a service share one.
type timeouts struct {
	kgo.Opt
	warn func(text string)

	mu     sync.Mutex
	series map[string]*series // by address
	// throttled has the time until which a timeout is attributed to a quota, by the address of a broker that has imposed one.
	throttled map[string]time.Time
}

type series struct {
	first, end time.Time
	count      int
	text       string // set once the timeouts are repeated
}

// WarnOfTimeouts returns an option that calls warn once for each series of repeated timeouts.
func WarnOfTimeouts(warn func(text string)) kgo.Opt {
	t := &timeouts{warn: warn, series: map[string]*series{}, throttled: map[string]time.Time{}}
	t.Opt = kgo.WithHooks(t)
	return t
}

// LogTimeouts returns the options with a WarnOfTimeouts that writes to a log, in place of any that they had.
func LogTimeouts(options []kgo.Opt, log *slog.Logger) []kgo.Opt {
	options = slices.DeleteFunc(slices.Clone(options), is[*timeouts])
	// Verdict: harmless.
	return slices.Clip(append(options, WarnOfTimeouts(func(text string) { log.Warn(text) })))
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (t *timeouts) OnBrokerConnect(broker kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" && network.Timeout() && took >= minDialTimeout {
		t.note(broker, took, "it accepts no connection")
	}
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (t *timeouts) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	switch {
	case !errors.Is(e.Err(), os.ErrDeadlineExceeded):
	case e.BytesRead > 0:
		t.note(broker, e.DurationE2E(), fmt.Sprintf("a %s response was incomplete after %s; on a slow network, raise or remove request.timeout.ms",
			kmsg.NameForKey(key), e.TimeToRead.Round(100*time.Millisecond)))
	default:
		t.note(broker, e.DurationE2E(), "it does not respond to "+kmsg.NameForKey(key))
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (t *timeouts) OnBrokerThrottle(broker kgo.BrokerMetadata, interval time.Duration, _ bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.expire(now)
	if until := now.Add(interval + seriesGap); until.After(t.throttled[addressOf(broker)]) {
		t.throttled[addressOf(broker)] = until
	}
}

func addressOf(broker kgo.BrokerMetadata) string {
	return net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
}

func (t *timeouts) note(broker kgo.BrokerMetadata, took time.Duration, cause string) {
	if took > suspension {
		return
	}
	address, now := addressOf(broker), time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire(now)
	s := t.series[address]
	if s == nil {
		s = &series{first: now}
		t.series[address] = s
	}
	s.end = now.Add(took + seriesGap)
	s.count++
	if s.text == "" && s.count >= repeatedCount && now.Sub(s.first) >= repeatedSpan {
		s.text = fmt.Sprintf("requests to the broker at %s keep timing out: %s", address, cause)
		if _, throttled := t.throttled[address]; throttled {
			s.text += "; the broker also throttles this client with a quota"
		}
		t.warn(s.text)
	}
}

func (t *timeouts) expire(now time.Time) {
	maps.DeleteFunc(t.series, func(_ string, s *series) bool { return now.After(s.end) })
	maps.DeleteFunc(t.throttled, func(_ string, until time.Time) bool { return now.After(until) })
}

// Throttling returns the address of a broker that has recently throttled a client with these options, or "". The options must include
// a WarnOfTimeouts.
func Throttling(options []kgo.Opt) string {
	i := slices.IndexFunc(options, is[*timeouts])
	if i < 0 {
		return ""
	}
	t := options[i].(*timeouts)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire(time.Now())
	if len(t.throttled) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Keys(t.throttled)))
}

// RepeatedTimeouts describes each series that has not ended, for options that include a WarnOfTimeouts.
func RepeatedTimeouts(options []kgo.Opt) (texts []string) {
	i := slices.IndexFunc(options, is[*timeouts])
	if i < 0 {
		return nil
	}
	t := options[i].(*timeouts)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire(time.Now())
	for _, s := range t.series {
		if s.text != "" {
			texts = append(texts, s.text)
		}
	}
	slices.Sort(texts)
	return texts
}
