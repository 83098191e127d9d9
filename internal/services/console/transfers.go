package console

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
)

func (c *Console) transferRoutes() []route {
	return []route{
		jsonRoute("POST /api/topics/{topic}/export", readTopic, c.exportRecords),
		jsonRoute("POST /api/topics/{topic}/resend", readTopic, c.resendRecords), // it checks the right to write the target
		jsonRoute("GET /api/groups/{group}/dead-letters", viewGroup, c.listLetters),
		jsonRoute("POST /api/groups/{group}/resend", manageGroup, c.resendLetters),
		jsonRoute("GET /api/transfers/{id}", anyRight, c.showTransfer),
		jsonRoute("POST /api/transfers/{id}/stop", anyRight, c.stopTransfer),
		streams("GET /api/transfers/{id}/file", anyRight, c.downloadTransfer),
	}
}

const (
	transfersRunning = 4  // at one time
	transfersKept    = 64 // for their pages
)

// transferState is the progress of a transfer.
type transferState string

const (
	transferReady   transferState = "ready" // an export whose file was not asked for
	transferRunning transferState = "running"
	transferDone    transferState = "done"
	transferStopped transferState = "stopped"
	transferFailed  transferState = "failed"
)

// transferView is the response that describes a transfer.
type transferView struct {
	ID    string        `json:"id"`
	State transferState `json:"state"`
	Error *problem      `json:"error,omitempty"`
	transfer.Progress
}

// job is a transfer: an export or a resend of records. It outlives the request that created it, and its page polls for its progress.
type job struct {
	ctx    context.Context
	cancel context.CancelFunc
	permit *permit
	alone  string // jobs with the same value do not run concurrently; "": no restriction
	file   string // the name of an export's file; "" for a resend
	work   func(file io.Writer, report func(transfer.Progress) error) (transfer.Progress, error)

	// scope is what a dry run has read. A resend that names the dry run as its preview is limited to that scope. The mutex of jobs guards it.
	scope *previewScope

	view transferView // the mutex of jobs guards it
}

// jobs are the recent transfers of a cluster, the oldest first.
type jobs struct {
	mu  sync.Mutex
	all []*job
}

// newJob calls prepare, which sets the work of a job, and remembers the job. It starts one that has no file.
func (c *Console) newJob(r *call, prepare func(*job) error) (any, error) {
	j := &job{permit: permitOf(r.Request), view: transferView{ID: rand.Text(), State: transferReady}}
	j.ctx, j.cancel = context.WithCancel(c.streams.ctx)
	err := prepare(j)
	if err == nil {
		err = c.jobs.add(j)
	}
	if err != nil {
		j.cancel()
		return nil, scanProblem(err)
	}
	if j.file == "" {
		c.streams.running.Go(func() { c.runJob(j, nil) })
	}
	return c.jobs.viewOf(j), nil
}

func (s *jobs) add(j *job) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.admit(j); err != nil {
		return err
	}
	if len(s.all) == transfersKept {
		oldest := slices.IndexFunc(s.all, func(j *job) bool { return j.view.State != transferRunning })
		s.all[oldest].cancel()
		s.all = slices.Delete(s.all, oldest, oldest+1)
	}
	if j.file == "" {
		j.view.State = transferRunning
	}
	s.all = append(s.all, j)
	return nil
}

// admit returns why a job cannot run now. The mutex is held.
func (s *jobs) admit(j *job) error {
	running := slices.DeleteFunc(slices.Clone(s.all), func(j *job) bool { return j.view.State != transferRunning })
	switch {
	case len(running) >= transfersRunning:
		return errBusy.with("%d exports and resends are running; try again when one has ended.", len(running))
	case j.alone != "" && slices.ContainsFunc(running, func(other *job) bool { return other.alone == j.alone }):
		return errBusy.with("These dead letters are being sent back already.")
	}
	return nil
}

// begin starts an export.
func (s *jobs) begin(j *job) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.view.State != transferReady {
		return errNotFound.with("This transfer has no file, or it was downloaded. Export the records again.")
	}
	if err := s.admit(j); err != nil {
		j.view.State, j.view.Error = transferFailed, err.(*problem)
		return err
	}
	j.view.State = transferRunning
	return nil
}

func (s *jobs) viewOf(j *job) transferView {
	s.mu.Lock()
	defer s.mu.Unlock()
	return j.view
}

func (s *jobs) update(j *job, state transferState, p transfer.Progress, failure *problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.view.State, j.view.Progress, j.view.Error = state, p, failure
}

// find returns the job that a request names, if it is that of the request's user.
func (s *jobs) find(r *http.Request) (*job, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.all {
		if j.view.ID == r.PathValue("id") && j.permit.user.Name == permitOf(r).user.Name {
			return j, nil
		}
	}
	return nil, errNotFound.with("The console does not know this transfer; it may have restarted.")
}

// previewScope is the part of a topic that a dry run has read.
type previewScope struct {
	topic  kadm.TopicID
	ranges []scan.Range
}

// limit notes the scope of a dry run. It limits a resend to the scope of its preview, if it names one, and uses that preview up.
func (s *jobs) limit(j *job, dryRun bool, preview string, selected *transfer.Selection) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if dryRun {
		j.scope = &previewScope{selected.Topic.Detail.ID, slices.Clone(selected.Ranges)}
	}
	if dryRun || preview == "" {
		return nil
	}
	i := slices.IndexFunc(s.all, func(other *job) bool { return other.view.ID == preview && other.permit.user.Name == j.permit.user.Name })
	if i < 0 || s.all[i].scope == nil || s.all[i].scope.topic != selected.Topic.Detail.ID {
		return errChanged.with("The preview has been applied or has expired, or the topic was created again. Nothing was sent.")
	}
	selected.Ranges, s.all[i].scope = s.all[i].scope.ranges, nil
	return nil
}

var errRightsChanged = errForbidden.with("Your session has ended, or your permissions have changed.")

// runJob does the work of a job while its user keeps the rights.
func (c *Console) runJob(j *job, file io.Writer) (err error) {
	defer j.cancel()
	p, checked := transfer.Progress{}, time.Now()
	err = errRightsChanged
	if c.holds(j.permit) {
		p, err = j.work(file, func(p transfer.Progress) error {
			c.jobs.update(j, transferRunning, p, nil)
			if time.Since(checked) < recheckEvery {
				return nil
			}
			checked = time.Now()
			if !c.holds(j.permit) {
				return errRightsChanged
			}
			return nil
		})
	}
	if j.file == "" {
		c.changed()
	}
	switch {
	case err == nil:
		c.jobs.update(j, transferDone, p, nil)
	case err == context.Canceled:
		c.jobs.update(j, transferStopped, p, nil)
	default:
		c.jobs.update(j, transferFailed, p, c.problem(scanProblem(err)))
	}
	return err
}

func (c *Console) showTransfer(r *call) (any, error) {
	j, err := c.jobs.find(r.Request)
	if err != nil {
		return nil, err
	}
	return c.jobs.viewOf(j), nil
}

func (c *Console) stopTransfer(r *call) (any, error) {
	j, err := c.jobs.find(r.Request)
	if err != nil {
		return nil, err
	}
	j.cancel()
	if c.jobs.begin(j) == nil { // no download will end it
		c.jobs.update(j, transferStopped, transfer.Progress{}, nil)
	}
	return emptyResponse{}, nil
}

// downloadTransfer runs an export. After an error it breaks the connection, so that the browser keeps no file that seems whole.
func (c *Console) downloadTransfer(w http.ResponseWriter, r *http.Request) {
	j, err := c.jobs.find(r)
	if err == nil && r.Method == http.MethodGet {
		err = c.jobs.begin(j)
	}
	if err != nil {
		c.fail(w, r, err)
		return
	}
	asAttachment(w, j.file)
	if r.Method != http.MethodGet {
		return
	}
	defer context.AfterFunc(r.Context(), j.cancel)()
	if err := http.NewResponseController(w).Flush(); err != nil { // a rare match may come late
		j.cancel()
	}
	if c.runJob(j, w) != nil {
		panic(http.ErrAbortHandler)
	}
}

// asAttachment has a browser save the answer. The name needs no escapes.
func asAttachment(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	w.Header().Set("Cache-Control", "no-store")
}
