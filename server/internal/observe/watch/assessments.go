package watch

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/observe"
)

const (
	// refreshTimeout is how long a client waits for a new check before it gets the assessments of the last one.
	refreshTimeout = time.Second
	// A check is reused for reuseFactor times its duration, so clients can keep the node busy with checks for at most 5% of the time.
	reuseFactor = 20
)

// assessmentCache holds the result of the last check of the groups, for the metrics and for clients.
type assessmentCache struct {
	mu         sync.Mutex
	check      checkFunc // nil until the broker has started
	groups     map[string]observe.Progress
	reuseUntil time.Time
	refreshed  chan struct{} // closed at the end of the check that a client has asked for; nil if none runs
}

// refreshWith sets the check that clients may ask for. It comes from endable, so the shutdown of the node ends it.
func (v *assessmentCache) refreshWith(check checkFunc) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.check = check
}

func (v *assessmentCache) publish(groups map[string]observe.Progress, began time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.groups, v.reuseUntil = groups, began.Add(reuseFactor*time.Since(began))
}

// refresh starts a check unless one runs or the last one is recent. It returns nil if there is nothing to wait for.
func (v *assessmentCache) refresh() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if check := v.check; check != nil && v.refreshed == nil && !time.Now().Before(v.reuseUntil) {
		v.refreshed = make(chan struct{})
		go func() {
			check(context.Background(), new(finding.Round)) // it fails only when the node stops; the board has its own rounds
			v.mu.Lock()
			defer v.mu.Unlock()
			close(v.refreshed)
			v.refreshed = nil
		}()
	}
	return v.refreshed
}

// Progress returns what the last check found for each watched group, by name. The caller must not change it.
func (f *Watcher) Progress() map[string]observe.Progress {
	f.assessments.mu.Lock()
	defer f.assessments.mu.Unlock()
	return f.assessments.groups
}

// respondWithAssessments answers grouplag.Question. An assessment names topics, so it needs Describe on the cluster, as findings do, or on the group and
// all of its topics.
func (f *Watcher) respondWithAssessments(ctx context.Context, caller controller.Caller) []byte {
	if refreshed := f.assessments.refresh(); refreshed != nil { // the client shows the assessment next to offsets that it has just read
		select {
		case <-refreshed:
		case <-time.After(refreshTimeout):
		case <-ctx.Done():
		}
	}
	all := f.shows(caller, api.OpDescribe, api.ResCluster, auth.ClusterName)
	hidden := func(topic string) bool { return !f.shows(caller, api.OpDescribe, api.ResTopic, topic) }
	response := grouplag.Assessments{Groups: map[string]*grouplag.Finding{}}
	for name, g := range f.Progress() {
		if g.Assessment != nil && (all || f.shows(caller, api.OpDescribe, api.ResGroup, name) && !slices.ContainsFunc(g.Topics, hidden)) {
			response.Groups[name] = g.Assessment
		}
	}
	text, _ := json.Marshal(response) // strings cannot fail
	return text
}
