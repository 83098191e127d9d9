package production

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// canary is a running `millrace cluster test`, always of this commit.
type canary struct {
	*daemon
	metrics string
}

// outageThreshold is the default of --outage-threshold.
const outageThreshold = 2 * time.Second

var (
	ongoingOutage = regexp.MustCompile(`(?m)^millrace_test_current_outage_seconds(\S+) [1-9].*`)
	successes     = regexp.MustCompile(`(?m)^millrace_test_latency_seconds_count(\S+) (\S+)`)
)

func (s *site) startCanary(connection ...string) *canary {
	c := &canary{daemon: &daemon{site: s, name: "cluster test", user: "canary"}, metrics: process.FreeAddr(s.t)}
	// The retention outlasts a calendar, so the last pass reads every record again.
	const line = "cluster test --duration 0 --partitions 3 --rate 2 --retention 20000h --metrics "
	c.args = append(strings.Fields(line+c.metrics), connection...)
	c.startBinary(s.currentBinary())
	c.AwaitOutput(s.t, "The load is running", timeout)
	c.watch()
	return c
}

func (c *canary) scrape() (string, error) {
	response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(c.site.ctx, http.MethodGet, "http://"+c.metrics+"/metrics", nil)))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

// check waits until every operation has succeeded again, and none has an outage.
func (c *canary) check() {
	first := map[string]float64{}
	c.site.await("the canary makes progress", func() error {
		c.requireRunning()
		page, err := c.scrape()
		if err != nil {
			return err
		}
		for _, sample := range successes.FindAllStringSubmatch(page, -1) {
			operation, count := sample[1], must(strconv.ParseFloat(sample[2], 64))
			if _, seen := first[operation]; !seen {
				first[operation] = count
			}
			if count == first[operation] {
				err = errors.New(sample[0])
			}
		}
		if len(first) == 0 || ongoingOutage.MatchString(page) {
			err = fmt.Errorf("it has no operation, or an outage: %s", ongoingOutage.FindAllString(page, -1))
		}
		return err
	})
}

// finish requires the verdict "passed".
func (c *canary) finish() {
	c.stop()
	c.site.t.Log(regexp.MustCompile(`(?m)^Verified .* after .*\n`).ReplaceAllString(c.Output(), ""))
}

// The canary must not take the normal behaviour of another implementation for wrong data.
func TestTheCanaryPassesOnApacheKafkaThroughKills(t *testing.T) {
	testrun.NeedsLong(t)
	kafka := oracle.StartCluster(t, 3, nil)
	s := &site{t: t, dir: t.TempDir()}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	c := s.startCanary("-b", kafka.Addr)
	c.check()
	for range 2 {
		kafka.Kill()
		c.AwaitOutput(t, "The outage of produce has ended", timeout) // only the first round waits for the failover
		kafka.Restart(t)
		oracle.AwaitBrokers(t, strings.Split(kafka.Addr, ","), timeout)
		c.check()
	}
	c.finish()
}
