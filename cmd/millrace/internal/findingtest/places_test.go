package findingtest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/console"
)

// place is where an operator sees findings.
type place string

const (
	inMetrics place = "/metrics"
	inConsole place = "the console"
	inStatus  place = "cluster status"
	inDoctor  place = "doctor"
)

// allPlaces has the cheapest first.
var allPlaces = []place{inMetrics, inConsole, inStatus, inDoctor}

// slack is what a finding may take beyond its delay: the session of a broker, rounds of boards, a service's report, the console's cache.
const slack = 45 * time.Second

// places returns those that must show the row's finding.
func (s *scene) places() []place {
	return slices.DeleteFunc(slices.Clone(allPlaces), func(p place) bool {
		return s.row.notIn[p] != "" || p == inMetrics && s.row.code.Kind().OnlyClients
	})
}

// see waits until all places show the row's code, with its severity, for a subject with that prefix. It returns the finding.
func (s *scene) see(subject string) finding.Finding {
	s.Helper()
	severity := s.row.code.Kind().Severity
	return s.seeThat(subject, "as "+severity.String(), func(f finding.Finding) bool { return f.Severity >= severity && f.Muted.IsZero() })
}

// seeNote is see for a finding that is expected now.
func (s *scene) seeNote(subject string) finding.Finding {
	s.Helper()
	return s.seeThat(subject, "as a note", func(f finding.Finding) bool { return f.Severity == finding.Note })
}

// seeMuted is see for a finding that is muted.
func (s *scene) seeMuted(subject string) finding.Finding {
	s.Helper()
	return s.seeThat(subject, "as muted", func(f finding.Finding) bool { return !f.Muted.IsZero() })
}

func (s *scene) seeThat(subject, how string, wanted func(finding.Finding) bool) finding.Finding {
	s.Helper()
	s.subject = subject
	err := s.inAllPlaces(subject, s.row.code.Kind().Delay+s.row.waits+slack, func(p place, list []finding.Finding) bool {
		i := slices.IndexFunc(list, wanted)
		if i < 0 {
			return false
		}
		s.seen = list[i]
		if p != inMetrics && (s.seen.Text == "" || s.seen.Remedy == "") {
			s.Fatalf("%s shows a finding without a sentence or a remedy: %+v", p, s.seen)
		}
		return true
	})
	if err != nil {
		testrun.TimedOut(s.T, "%s of %q is not shown %s: %v", s.row.code, subject, how, err)
	}
	s.Logf("%s %s %s: %s → %s", s.seen.Severity, s.seen.Code, s.seen.Subject, s.seen.Text, s.seen.Remedy)
	if s.seen.Severity != finding.Note && s.seen.Muted.IsZero() {
		s.scrapeIncident()
	}
	return s.seen
}

// seeGone waits until no place shows the row's code for a subject. The hour of an event is hastened.
func (s *scene) seeGone(subject string) {
	s.Helper()
	absent := func(_ place, list []finding.Finding) bool { return len(list) == 0 }
	if s.row.realTime {
		s.hasten(finding.EventRetention, 2*time.Second)
	} else if s.inAllPlaces(subject, finding.Linger+2*finding.Interval, absent) == nil {
		return
	} else {
		s.hasten(finding.EventRetention, finding.Linger)
	}
	if err := s.inAllPlaces(subject, s.row.waits+2*slack, absent); err != nil {
		testrun.TimedOut(s.T, "%s of %q does not go: %v", s.row.code, subject, err)
	}
}

// inAllPlaces waits for one pass in which every place has a good list of the row's findings. The error names the place that has none.
func (s *scene) inAllPlaces(subject string, limit time.Duration, good func(place, []finding.Finding) bool) error {
	pass := func() error {
		for _, p := range s.places() {
			all, err := s.ask(p)
			if err != nil {
				return fmt.Errorf("%s: %w", p, err)
			}
			own := slices.DeleteFunc(slices.Clone(all), func(f finding.Finding) bool {
				return f.Code != s.row.code || p != inMetrics && !strings.HasPrefix(f.Subject, subject)
			})
			if !good(p, own) {
				return fmt.Errorf("%s has:\n%s", p, lines(all))
			}
		}
		return nil
	}
	pause := finding.Interval
	if s.row.realTime {
		pause = 500 * time.Millisecond
	}
	for deadline := time.Now().Add(limit); ; time.Sleep(pause) {
		last := time.Now().After(deadline)
		if err := pass(); err == nil || last {
			return err
		}
	}
}

func lines(list []finding.Finding) string {
	var b strings.Builder
	for _, f := range list {
		fmt.Fprintf(&b, "\t%s %s %s (muted: %t) %s\n", f.Severity, f.Code, f.Subject, !f.Muted.IsZero(), f.Text)
	}
	return b.String()
}

// ask returns all findings that a place shows.
func (s *scene) ask(p place) ([]finding.Finding, error) {
	switch p {
	case inMetrics:
		return s.askMetrics()
	case inConsole:
		return s.askConsole()
	case inStatus:
		return s.askStatus()
	}
	return s.askDoctor()
}

// failing reports whether a list makes a command exit with 1.
func failing(list []finding.Finding) bool {
	return slices.ContainsFunc(list, func(f finding.Finding) bool { return f.Severity == finding.Error && f.Muted.IsZero() })
}

// askDoctor also checks the exit code.
func (s *scene) askDoctor() (list []finding.Finding, err error) {
	out, outcome := s.tryMillrace("doctor", "--output", "json")
	if outcome != nil && !errors.Is(outcome, command.ExitCode(1)) {
		return nil, outcome
	}
	for text := range strings.Lines(out) {
		var line struct {
			Code          finding.Code
			Level         finding.Severity // "skipped" is read as Unknown
			Subject, Text string
			Advice        string
			Muted         time.Time `json:"muted_until"`
		}
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			return nil, fmt.Errorf("%w: %s", err, text)
		}
		if line.Code != "" {
			list = append(list, finding.Finding{Code: line.Code, Severity: line.Level, Subject: line.Subject, Text: line.Text,
				Remedy: line.Advice, Muted: line.Muted})
		}
	}
	if failing(list) != (outcome != nil) {
		s.Errorf("doctor ends with %v after:\n%s", outcome, out)
	}
	return list, nil
}

func (s *scene) askStatus() ([]finding.Finding, error) {
	out, err := s.tryMillrace("cluster", "status", "--output", "json")
	if out == "" { // it exits with 1 for a lost vote
		return nil, err
	}
	return findingsIn(out)
}

func (s *scene) askConsole() ([]finding.Finding, error) {
	if s.console == nil {
		c, err := console.New(console.Config{Kafka: s.options(), Log: s.logger()})
		s.must(err)
		s.Cleanup(func() { c.Close() })
		s.console = c.Handler()
	}
	page, err := s.get(s.console, "/api/findings")
	if err != nil {
		return nil, err
	}
	return findingsIn(page)
}

func findingsIn(text string) ([]finding.Finding, error) {
	var answer struct{ Findings []finding.Finding }
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return nil, fmt.Errorf("%w: %s", err, text)
	}
	return answer.Findings, nil
}

func (s *scene) get(h http.Handler, path string) (string, error) {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequestWithContext(s.Context(), http.MethodGet, "http://localhost"+path, nil))
	if response.Code != http.StatusOK {
		return "", fmt.Errorf("GET %s: %d %s", path, response.Code, response.Body)
	}
	return response.Body.String(), nil
}

var gaugeSample = regexp.MustCompile(`^millrace_findings\{code="([^"]+)",muted="(true|false)",severity="(\w+)"\} ([1-9]\d*)\n`)

// askMetrics returns a finding without a subject for each sample above 0, of all nodes that run.
func (s *scene) askMetrics() (list []finding.Finding, err error) {
	var pages string
	for _, id := range s.nodes() {
		page, err := s.scrape(id)
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", id, err)
		}
		pages += page
	}
	for line := range strings.Lines(pages) {
		sample := gaugeSample.FindStringSubmatch(line)
		if sample == nil {
			continue
		}
		f := finding.Finding{Code: finding.Code(sample[1])}
		if sample[2] == "true" {
			f.Muted = time.Now()
		}
		s.must(f.Severity.UnmarshalText([]byte(sample[3])))
		f.Count, err = strconv.Atoi(sample[4])
		s.must(err)
		list = append(list, f)
	}
	return list, nil
}

// scrape returns the /metrics of a node, and nothing for one that does not run.
func (s *scene) scrape(id int) (string, error) { return s.pageOf(id, "/metrics") }

// pageOf is scrape for any path of the node's HTTP port.
func (s *scene) pageOf(id int, path string) (string, error) {
	if s.cluster.Node(id) == nil {
		return "", nil
	}
	scraper := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives:  true,
		DisableCompression: true,
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return s.cluster.DialHTTP(ctx, id) },
	}}
	response, err := scraper.Get("http://localhost" + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, page)
	}
	return string(page), err
}
