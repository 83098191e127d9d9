package server

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// OfCluster sets the id of the node's cluster. Unformatted directories are formatted with that id, and directories of another cluster are
// refused. The controllers in controller.quorum.bootstrap.servers bootstrap the cluster once all of them have started on empty directories
// (quorum/cluster_bootstrap.go). A controller that starts on an empty directory later fetches the metadata from the others, as an observer.
func OfCluster(id string) Option {
	return func(s *Server) { s.autoFormat, s.formatFor, s.founds = true, id, true }
}

// The pattern does not limit the length, because a counted repetition would be expanded to one copy of the character class per character
// each time the binary starts.
var clusterIDs = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// checkCluster validates the use of OfCluster before any directory is formatted. Static voters (controller.quorum.voters) have no directory
// ids, so the others could not tell a lost directory from its replacement. Such a controller must be formatted manually.
func (s *instance) checkCluster(unformatted []string) error {
	switch {
	case !s.founds:
		return nil
	case len(s.formatFor) > 128 || !clusterIDs.MatchString(s.formatFor):
		return fmt.Errorf("the cluster id is %q; it has letters, digits, '_', '-' and '.' only, as `millrace storage random-uuid` prints one", s.formatFor)
	case s.cfg.Controller && len(s.cfg.Voters) > 1 && slices.Contains(unformatted, s.cfg.MetadataLogDir):
		return fmt.Errorf("the directory %s is not formatted, and may replace one that was lost: a voter of controller.quorum.voters would vote without the log that it had. Set controller.quorum.bootstrap.servers in place of controller.quorum.voters, or format it with `millrace storage format`", s.cfg.MetadataLogDir)
	}
	return nil
}

const (
	// foundEvery is how often a controller without metadata queries the other controllers, and foundWithin is the timeout of each query.
	foundEvery  = 200 * time.Millisecond
	foundWithin = time.Second
)

// found bootstraps the metadata log of this controller. It formats the log together with the other controllers, adopts the initial snapshot
// of one that has done so, or fetches the metadata from the leader of an existing quorum.
func (c *controllers) found(ctx context.Context, n *node, o quorum.Options) error {
	s := c.s
	s.at("the controllers begin a cluster")
	s.serveFounding(n)
	lastLogged := ""
	for {
		responses := c.queryBootstrapPeers(ctx, n, len(s.cfg.ControllerServers))
		next, snapshot, why := quorum.DecideBootstrap(s.cfg.NodeID, n.dirs.metadata, s.cfg.controllerServers(), responses)
		switch next {
		case quorum.BootstrapFormat:
			var features []wire.Message
			for _, level := range metadata.InitialFeatures() {
				features = append(features, level)
			}
			s.log.Info("bootstrapping the metadata quorum of a new cluster",
				"cluster", s.clusterID, "controllers", strings.Join(s.cfg.controllerServers(), ","))
			return quorum.FormatTogether(s.fs, s.cfg.MetadataLogDir, features, responses)
		case quorum.BootstrapAdopt:
			s.log.Info("joining a new cluster with the initial metadata snapshot of another controller", "cluster", s.clusterID)
			return quorum.AdoptFirstSnapshot(s.fs, s.cfg.MetadataLogDir, snapshot)
		case quorum.BootstrapJoin:
			s.log.Info("this empty controller joins an existing cluster as an observer, and has no vote until `add-controller` or "+autoJoinKey+" gives it one", "cluster", s.clusterID)
			s.at("the metadata is fetched from a controller")
			return quorum.Join(ctx, o)
		}
		if why != lastLogged {
			lastLogged = why
			s.at("%s", why)
			s.log.Info("waiting for the other controllers to bootstrap the metadata quorum", "why", why)
		}
		select {
		case <-time.After(foundEvery):
		case <-ctx.Done():
			return fmt.Errorf("the metadata quorum was not bootstrapped in time: %s", why)
		}
	}
}

// queryBootstrapPeers asks the controllers at the first count configured addresses, this one among them, and returns nil for those without an answer.
func (c *controllers) queryBootstrapPeers(ctx context.Context, n *node, count int) []*quorum.BootstrapPeer {
	ctx, cancel := context.WithTimeout(ctx, foundWithin)
	defer cancel()
	responses := make([]*quorum.BootstrapPeer, count)
	var wg sync.WaitGroup
	for i := range responses {
		wg.Go(func() {
			request := &wire.FoundQuorumRequest{ClusterID: c.s.clusterID, Controllers: slices.Sorted(slices.Values(c.s.cfg.controllerServers()))}
			response, err := n.controllers.Call(ctx, firstServer-int32(i), foundLane, request)
			r, ok := response.(*wire.FoundQuorumResponse)
			if err == nil && ok && r.ErrorCode != kafka.None {
				err = r.ErrorCode
			}
			if err != nil || !ok {
				c.s.log.Debug("a controller does not say whether it has metadata", "controller", c.configured[i].String(), "err", err)
				return
			}
			f := &quorum.BootstrapPeer{Voter: quorum.Voter{ID: r.NodeID, DirectoryID: r.DirectoryID}, HasMetadata: r.Begun, Snapshot: r.Snapshot}
			for _, l := range r.Listeners {
				f.Endpoints = append(f.Endpoints, quorum.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
			}
			responses[i] = f
			if i < len(c.s.cfg.ControllerServers) && f.ID == c.s.cfg.NodeID && f.DirectoryID == n.dirs.metadata {
				c.mu.Lock()
				c.itself = firstServer - int32(i)
				c.mu.Unlock()
			}
		})
	}
	wg.Wait()
	return responses
}

// foundLane sets these questions apart: what waits until a controller has metadata must not hold them up.
const foundLane = voterLane + 1

// handleBootstrapRequest says whether this controller has metadata.
func (c *controllers) handleBootstrapRequest(n *node, request *wire.FoundQuorumRequest) *wire.FoundQuorumResponse {
	r := wire.NewFoundQuorumResponse()
	r.NodeID, r.DirectoryID, r.Snapshot = c.s.cfg.NodeID, n.dirs.metadata, []byte{}
	for _, e := range c.s.endpoints(true) {
		r.Listeners = append(r.Listeners, wire.FoundQuorumResponseListeners{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	begun, snapshot, err := quorum.FirstSnapshot(c.s.fs, c.s.cfg.MetadataLogDir)
	switch {
	case err != nil:
		// Verdict: harmless.
		c.s.log.Error("cannot answer another controller's request to bootstrap the metadata quorum; check the disk of metadata.log.dir",
			logged.BootstrapResponseFailed, "err", err)
		r.ErrorCode = kafka.KafkaStorageError
	case begun:
		r.Begun, r.Snapshot = true, append(r.Snapshot, snapshot...)
	case !slices.Equal(request.Controllers, slices.Sorted(slices.Values(c.s.cfg.controllerServers()))):
		// Verdict: harmless.
		c.s.log.Error("controller.quorum.bootstrap.servers differs on another controller (`its` is that controller's value, `these` is "+
			"this node's). A new cluster cannot form until all controllers have the same value", logged.BootstrapServersDiffer,
			"its", strings.Join(request.Controllers, ","), "these", strings.Join(c.s.cfg.controllerServers(), ","))
		r.ErrorCode = kafka.InconsistentVoterSet
	}
	return r
}

// controllerServers are those of controller.quorum.bootstrap.servers as text.
func (c *Config) controllerServers() (all []string) {
	for _, e := range c.ControllerServers {
		all = append(all, e.String())
	}
	return all
}

// serveFounding opens the controller's listeners for other controllers without metadata. serve takes them over.
func (s *instance) serveFounding(n *node) {
	options := api.Options{NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Image: n.loader.Image, Features: metadata.ServedFeatures(), Log: s.log,
		Founder: func(r *wire.FoundQuorumRequest) *wire.FoundQuorumResponse {
			return n.others.handleBootstrapRequest(n, r)
		}}
	if n.authorizer != nil {
		options.Authorizer = n.authorizer
	}
	for _, k := range s.sockets {
		if !k.cfg.Controller {
			continue
		}
		f := &bootstrapHandler{ready: make(chan struct{}), over: make(chan struct{})}
		gate := api.NewFounding(options, deferredHandler{f})
		f.early = gate
		if k.sasl != nil {
			f.early = gate.Behind(k.sasl)
		}
		f.listener = s.listen(n, k, f)
		k.founding = f
		s.onClose("the requests that wait for metadata", func(context.Context) error {
			close(f.over)
			return nil
		})
	}
}

// bootstrapHandler is the handler of a controller's listener that was opened before there was metadata. Requests that need metadata wait for it, as
// they would if the listener was not open yet.
type bootstrapHandler struct {
	early listener.Handler
	ready chan struct{} // closed when full is set
	over  chan struct{} // closed when the node stops
	full  listener.Handler

	listener *listener.Listener
}

// Handle implements listener.Handler.
func (f *bootstrapHandler) Handle(r *listener.Request) {
	select {
	case <-f.ready:
		f.full.Handle(r)
	default:
		f.early.Handle(r)
	}
}

// deferredHandler is what the early handler does not answer.
type deferredHandler struct{ *bootstrapHandler }

func (l deferredHandler) Handle(r *listener.Request) {
	select {
	case <-l.ready:
		l.full.Handle(r)
	case <-l.over:
		r.Fail(errors.New("the node stops before it has metadata"))
	}
}
