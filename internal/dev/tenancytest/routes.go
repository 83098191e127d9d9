package tenancytest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Row is a test request for a resource that the user "shop" owns.
type Row struct {
	Request, Body string
	Needs         []tenancy.Permission // all of them; none: any user may send it
	Public        bool
	// Shows is for a response that is filtered instead of denied. It is a text that only users with the permissions may get.
	Shows string
	// Status is that for a user with the permissions; 0 is any success.
	Status int
}

// Plan is a table of requests with its users. They are made before the service starts, so that it knows their ACLs.
type Plan struct {
	c     *Cluster
	rows  []Row
	users map[string]cast // by the text of Row.Needs
}

// cast has a user with exactly the required permissions, and users who narrowly lack them.
type cast struct {
	exact  string
	denied []string
}

// Plan creates the users of some rows.
func (c *Cluster) Plan(rows []Row) *Plan {
	p := &Plan{c, rows, map[string]cast{"[]": {exact: "nobody"}}}
	for _, row := range rows {
		key := fmt.Sprint(row.Needs)
		if _, has := p.users[key]; has {
			continue
		}
		exact, others, denied := c.NewUser(), c.NewUser(), c.NewUser()
		c.Allow(exact, row.Needs...)
		c.Allow(others, append(otherOperations(row.Needs[0]), row.Needs[1:]...)...)
		c.Allow(denied, row.Needs...)
		c.Deny(denied, row.Needs[0])
		p.users[key] = cast{exact, []string{"nobody", "pay", others, denied}}
	}
	return p
}

// otherOperations returns the permissions on the same resource that do not include p in any service.
func otherOperations(p tenancy.Permission) (others []tenancy.Permission) {
	including := map[int8][]int8{
		acl.Describe:        {acl.Read, acl.Write, acl.Delete, acl.Alter, acl.AlterConfigs},
		acl.DescribeConfigs: {acl.AlterConfigs},
	}[p.Operation]
	if p.Operation == acl.Read && !strings.HasPrefix(p.Name, "shop.") { // Write on a service's own topic permits everything
		including = []int8{acl.Write}
	}
	for _, operation := range []int8{acl.Read, acl.Write, acl.Create, acl.Delete, acl.Alter, acl.Describe, acl.DescribeConfigs, acl.AlterConfigs} {
		if operation != p.Operation && !slices.Contains(including, operation) {
			others = append(others, tenancy.Permission{Operation: operation, ResourceType: p.ResourceType, Name: p.Name})
		}
	}
	return others
}

// Unreached returns the routes that no row reaches.
func (p *Plan) Unreached(patterns []string) []string {
	mux := http.NewServeMux()
	for _, pattern := range patterns {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	for _, row := range p.rows {
		method, path, _ := strings.Cut(row.Request, " ")
		_, reached := mux.Handler(httptest.NewRequest(method, path, nil))
		patterns = slices.DeleteFunc(patterns, func(pattern string) bool { return pattern == reached })
	}
	return patterns
}

// Run sends each row to each instance with each kind of credentials, as every user who must be denied. The user with exactly the
// permissions reads before them, which fills the caches, and makes a change after them. state describes what a denial must not change.
func (p *Plan) Run(urls []string, credentials []Credential, state func() string) {
	for n, row := range p.rows {
		users, reads := p.users[fmt.Sprint(row.Needs)], strings.HasPrefix(row.Request, "GET ")
		before := state()
		for _, base := range urls {
			for _, by := range credentials {
				if reads {
					p.allowed(row, base, "admin", by)
					p.allowed(row, base, users.exact, by)
				}
				for _, user := range users.denied {
					p.denied(row, base, user, by)
				}
			}
			if row.Public {
				p.allowed(row, base, "", Password)
			} else {
				p.c.Expect(http.StatusUnauthorized, base, "", row.Request, row.Body, "Millrace-Forwarded-Principal", "User:admin", "X-Forward", "true")
			}
		}
		if state() != before {
			p.c.t.Errorf("%s has changed something although it was denied", row.Request)
		}
		if !reads { // a change can be made once, so the rows take turns
			p.allowed(row, urls[n%len(urls)], users.exact, credentials[n%len(credentials)])
		}
	}
}

func (p *Plan) allowed(row Row, base, user string, by Credential) {
	status, response := p.c.Call(base, user, by, row.Request, row.Body)
	if row.Status == 0 && status/100 != 2 || row.Status != 0 && status != row.Status || !strings.Contains(response, row.Shows) {
		p.c.t.Errorf("%s by %q with a %s and %v: %d %.300s", row.Request, user, by, row.Needs, status, response)
	}
}

func (p *Plan) denied(row Row, base, user string, by Credential) {
	status, response := p.c.Call(base, user, by, row.Request, row.Body)
	forbidden := status == http.StatusForbidden || status == http.StatusMultiStatus && strings.Contains(response, `"error_code":40301`)
	if row.Shows == "" && !forbidden || row.Shows != "" && strings.Contains(response, row.Shows) || strings.Contains(response, Secret) {
		p.c.t.Errorf("%s by %s with a %s is not denied: %d %.300s", row.Request, user, by, status, response)
	}
}

// Sweep is for a service that connects as its caller. It sends the routes that no row reaches without credentials and as another
// team, with the wildcards filled by names. The other team must fail unless the route is open, and never learn what shop has.
func (p *Plan) Sweep(base string, patterns []string, names *strings.Replacer, open ...string) {
	for _, pattern := range p.Unreached(patterns) {
		request := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(names.Replace(pattern), "0")
		p.c.Expect(http.StatusUnauthorized, base, "", request, "")
		status, response := p.c.Call(base, "pay", Password, request, "")
		refused := status == http.StatusForbidden || status == http.StatusNotFound
		if refused == slices.Contains(open, pattern) || strings.Contains(response, Secret) || !strings.Contains(request, "shop.") && strings.Contains(response, "shop.") {
			p.c.t.Errorf("%s by another team: %d %.200s", pattern, status, response)
		}
	}
}

// Unusable returns the options of a Kafka client that a service must never use.
func (c *Cluster) Unusable() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.DisableClientMetrics(), kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		c.t.Error("the service has used its own client")
		return nil, net.ErrClosed
	})}
}

// Needs lists permissions, for a Row.
func Needs(all ...tenancy.Permission) []tenancy.Permission { return all }
