package production

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"
)

func (r *rehearsal) workAndCheck() {
	var times []string
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"nodes", r.awaitInSync},
		{"canary", r.canary.check},
		{"work", r.work},
		{"records", r.checkRecords},
		{"schemas", r.checkSchemas},
		{"access", r.checkAccess},
		{"pipeline", r.checkPipeline},
		{"doctor", r.checkDoctor},
	} {
		start := time.Now()
		part.run()
		times = append(times, fmt.Sprint(part.name, " ", time.Since(start).Round(time.Second)))
	}
	r.t.Log("checked:", strings.Join(times, ", "))
}

// checkRecords leaves the group among the latest orders, which outlast the next jump of the clock.
func (r *rehearsal) checkRecords() {
	orders := r.topics[ordersTopic]
	count := max(1, orders.countBefore(r.clock.now().Add(-oneDay))-r.billed)
	r.compareTopics(r.site)
	r.compareGroup(r.site, "admin", count)
	r.billed += count
}

// compareRecords reads the teams' topics in a site, and the next record of the group.
func (r *rehearsal) compareRecords(s *site, groupUser string) {
	r.compareTopics(s)
	r.compareGroup(s, groupUser, 1)
}

// compareTopics requires all records within the retention, and none that is several times as old.
func (r *rehearsal) compareTopics(s *site) {
	for topic, model := range r.topics {
		var want []string
		for i, value := range model.values {
			want = append(want, fmt.Sprintln(model.offsets[i], value))
		}
		got := slices.Collect(strings.Lines(s.run("admin", "consume --registry off", topic, "--format", `%o %v\n`)))
		deleted := len(want) - len(got)
		least, most := model.countBefore(r.clock.now().Add(-4*retention)), model.countBefore(r.clock.now().Add(-retention))
		if deleted < least || deleted > most || !slices.Equal(got, want[deleted:]) {
			r.t.Fatalf("%s has\n%s\nwant these, without the first %d to %d:\n%s", topic, got, least, most, want)
		}
	}
}

func (r *rehearsal) compareGroup(s *site, user string, count int) {
	got := s.run(user, fmt.Sprint("consume --registry off --count ", count), ordersTopic, "--group", billingGroup)
	if want := r.topics[ordersTopic].values[r.billed:][:count]; !slices.Equal(strings.Fields(got), want) {
		r.t.Fatalf("%s continues with %q; want %s", billingGroup, got, want)
	}
}

func (r *rehearsal) checkSchemas() {
	for _, registry := range r.instances("registry") {
		r.await(registry.name+" has every schema", func() error {
			body, err := registry.request(shopUser, "/schemas?subjectPrefix=shop.Order", "", http.StatusOK)
			if err != nil {
				return err
			}
			var schemas []struct {
				ID     json.Number
				Schema string
			}
			require(r.t, json.Unmarshal([]byte(body), &schemas))
			for _, got := range schemas {
				if want := r.schemas[got.ID.String()]; got.Schema != want {
					r.t.Fatalf("%s has a wrong schema: %s with the id %s; want %s", registry.name, got.Schema, got.ID, want)
				}
			}
			if len(schemas) != len(r.schemas) {
				return fmt.Errorf("it has %d of %d", len(schemas), len(r.schemas))
			}
			return nil
		})
	}
}

// checkAccess requires the reason of each refusal, so that an outage does not pass for one.
func (r *rehearsal) checkAccess() {
	var requests sync.WaitGroup
	defer requests.Wait()
	refused := func(reason, user, line string, more ...string) {
		requests.Go(func() {
			var err error
			r.await("a broker answers "+user, func() error { // so many logins at once can time out with the race detector
				_, err = r.try(user, line, more...)
				if err != nil && strings.Contains(err.Error(), "no broker answers") {
					return err
				}
				return nil
			})
			if err == nil || !strings.Contains(err.Error(), reason) {
				r.t.Errorf("%s must be refused to %s with %q: %v", line, user, reason, err)
			}
		})
	}
	refused("needs an ACL", r.payUser, "consume --registry off", ordersTopic)
	for _, m := range r.nodes {
		for _, user := range r.revoked {
			refused("Authentication failed", user, "topic list -b", m.clients)
		}
	}
	refused("needs an ACL", shopUser, "acl allow", shopUser, "read", "topic:"+cardsTopic)
	refused("policy", shopUser, "topic create shop.wide --partitions 13")
	if quotas := r.run("admin", "quota list"); !strings.Contains(quotas, r.payUser) {
		r.t.Fatalf("%s has no quota:\n%s", r.payUser, quotas)
	}
	for _, forbidden := range []struct{ service, path, body string }{
		{"registry", versionsPath, `{"schema":"\"string\""}`},
		{"connect", "/connectors/shop.db/config", ""},
		{"rest-proxy", "/topics/" + ordersTopic, `{"records":[{"value":1}]}`},
		{"console", "/api/topics/" + ordersTopic + "/records", ""},
	} {
		for _, d := range r.instances(forbidden.service) {
			for user, status := range map[string]int{"": http.StatusUnauthorized, r.payUser: http.StatusForbidden} {
				requests.Go(func() {
					if _, err := d.request(user, forbidden.path, forbidden.body, status); err != nil {
						r.t.Error(err)
					}
				})
			}
		}
	}
}

func (r *rehearsal) checkReplicas() {
	const exitIncomplete = 3
	r.await("all replicas are compared", func() error {
		_, err := r.try("admin", "cluster verify --rate 0 --read-tier")
		if exit, is := errors.AsType[*exec.ExitError](err); is && exit.ExitCode() != exitIncomplete {
			r.t.Fatal(err)
		}
		return err
	})
}

func (r *rehearsal) checkAuditLog() {
	user := fmt.Sprint("audited-on-day-", r.day)
	r.pipe(password(user), "admin", "user add --password-stdin", user)
	r.await("the audit log has "+user, func() error {
		log := r.run("admin", "consume --registry off audit")
		if strings.Contains(log, password("")) {
			r.t.Fatalf("the audit log has a password:\n%s", log)
		}
		if !strings.Contains(log, "SET_PASSWORD") || !strings.Contains(log, user) {
			return errors.New(log)
		}
		return nil
	})
}
