package production

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// These are the longest outages that the canary may see. They follow from the example's timeouts, with a margin for a busy machine.
const (
	routine     = 20 * time.Second // nothing waits for a timeout
	nodeFailure = 50 * time.Second // an election after 10 s, the fencing after 18 s, and the clients' search for the new leaders
	fullOutage  = 55 * time.Second // the quorum or all sessions are lost
)

// serviceRecovery is the longest that the services and the pipeline may take to answer and catch up, once the brokers serve.
// The session of a killed consumer lasts 45 s, and an abandoned transaction 60 s.
const serviceRecovery = 2 * time.Minute

func forThisBuild(budget time.Duration) time.Duration {
	if slices.Contains(buildFlags, "-race") {
		return 3 * budget
	}
	return budget
}

// allowOutage sets the budget from now on. Without a call, a site has no limit.
func (s *site) allowOutage(budget time.Duration) { s.outageBudget.Store(int64(forThisBuild(budget))) }

// limitServiceOutage aborts the test unless recovered is called within the services' budget.
func (r *rehearsal) limitServiceOutage() (recovered func()) {
	budget := forThisBuild(serviceRecovery)
	overdue := time.AfterFunc(budget, func() { r.abort(fmt.Errorf("the recovery of the services exceeds the budget of %v", budget)) })
	return func() { overdue.Stop() }
}

func (r *rehearsal) awaitServices() {
	defer r.limitServiceOutage()()
	for _, d := range r.services {
		d.await(d.probe)
	}
	r.checkPipeline()
}

// watch aborts the test as soon as the canary sees wrong data, or an outage exceeds the budget. It counts the seconds itself, because
// the canary's clock jumps.
func (c *canary) watch() {
	var watching sync.WaitGroup
	c.site.t.Cleanup(watching.Wait)
	watching.Go(func() {
		outages := map[string]time.Duration{}
		for tick := time.Tick(time.Second); c.site.ctx.Err() == nil && !c.Exited(); <-tick {
			if strings.Contains(c.Output(), "Wrong data") {
				c.site.abort(fmt.Errorf("cluster test:\n%s", c.Output()))
			}
			page, err := c.scrape()
			if err != nil {
				continue // check reports a lasting failure
			}
			budget, previous := time.Duration(c.site.outageBudget.Load()), outages
			outages = map[string]time.Duration{}
			for _, sample := range ongoingOutage.FindAllStringSubmatch(page, -1) {
				operation := sample[1]
				outages[operation] = max(previous[operation]+time.Second, outageThreshold)
				if budget > 0 && outages[operation] > budget {
					c.site.abort(fmt.Errorf("the outage of %s exceeds the budget of %v", operation, budget))
				}
			}
		}
	})
}

// abort fails the test from any goroutine, and interrupts the site's commands, requests and polls.
func (s *site) abort(reason error) {
	if s.ctx.Err() == nil {
		s.t.Error(reason)
		s.cancel()
	}
}

func (s *site) stopIfAborted() {
	if s.ctx.Err() != nil {
		s.t.FailNow()
	}
}
