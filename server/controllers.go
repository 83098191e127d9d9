package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/observe/watch"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// controllers knows the addresses of the controllers. They come from the voters in the metadata log, from other controllers that name the
// leader, from controller.quorum.voters, and from controller.quorum.bootstrap.servers. The node ids of the bootstrap servers are unknown,
// so they get the placeholder ids firstServer, firstServer-1 and so on.
type controllers struct {
	s *instance
	// configured are the addresses of controller.quorum.bootstrap.servers, followed by those of controller.quorum.voters.
	configured []peer.Endpoint

	mu        sync.Mutex
	voters    map[int32]peer.Endpoint
	moved     map[int32]peer.Endpoint // voters that answer at another address than the stored one; see followMoves
	named     map[int32]peer.Endpoint
	watched   map[int32]bool
	connected map[int32]bool // the watched voters to which this node can send Raft messages
	itself    int32          // this node's placeholder id among the bootstrap servers; NoNode while it is unknown

	refused string // the last logged reason why this controller has not become a voter; only announce uses it
}

const firstServer = -2

func newControllers(s *instance) *controllers {
	c := &controllers{
		s: s, configured: slices.Clone(s.cfg.ControllerServers), itself: kafka.NoNode,
		moved: make(map[int32]peer.Endpoint), named: make(map[int32]peer.Endpoint), watched: map[int32]bool{s.cfg.NodeID: true},
		connected: make(map[int32]bool),
	}
	for _, v := range s.cfg.Voters {
		c.configured = append(c.configured, peer.Endpoint{Host: v.Host, Port: v.Port})
	}
	return c
}

// at returns where a controller listens.
func (c *controllers) at(id int32) (peer.Endpoint, bool) {
	if i := int(firstServer - id); i >= 0 {
		if i >= len(c.configured) {
			return peer.Endpoint{}, false
		}
		return c.configured[i], true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range []map[int32]peer.Endpoint{c.moved, c.voters, c.named} {
		if e, ok := known[id]; ok {
			return e, true
		}
	}
	for _, v := range c.s.cfg.Voters {
		if v.ID == id {
			return peer.Endpoint{Host: v.Host, Port: v.Port}, true
		}
	}
	return peer.Endpoint{}, false
}

// contacts returns the controllers that may know the leader of the quorum.
func (c *controllers) contacts() []int32 {
	c.mu.Lock()
	ids, itself := slices.Sorted(maps.Keys(c.voters)), c.itself
	c.mu.Unlock()
	for _, v := range c.s.cfg.Voters {
		if !slices.Contains(ids, v.ID) {
			ids = append(ids, v.ID)
		}
	}
	for i := range c.s.cfg.ControllerServers {
		ids = append(ids, firstServer-int32(i))
	}
	return slices.DeleteFunc(ids, func(id int32) bool { return id == c.s.cfg.NodeID || id == itself })
}

// changed takes the voters that the quorum has now, and has it know when the process of one is gone.
func (c *controllers) changed(n *node, voters quorum.Voters) {
	now := make(map[int32]peer.Endpoint)
	var news []int32
	c.mu.Lock()
	for _, v := range voters.Voters {
		for _, e := range v.Endpoints {
			if _, ok := now[v.VoterID]; !ok || e.Name == c.s.cfg.ControllerListener {
				now[v.VoterID] = peer.Endpoint{Host: e.Host, Port: int(e.Port)}
			}
		}
		if !c.watched[v.VoterID] && c.s.cfg.Controller {
			c.watched[v.VoterID] = true
			news = append(news, v.VoterID)
		}
	}
	maps.DeleteFunc(c.moved, func(id int32, _ peer.Endpoint) bool { return now[id] != c.voters[id] })
	c.voters = now
	c.mu.Unlock()
	for _, id := range news {
		n.controllers.Watch(id, func(sign peer.Sign) {
			c.mu.Lock()
			c.connected[id] = sign == peer.Connected
			c.mu.Unlock()
			if sign == peer.Refused && n.quorum != nil {
				n.quorum.Suspect(id)
			}
		})
	}
}

// reaches reports whether this controller has a connection to another voter.
func (c *controllers) reaches(id int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected[id]
}

// call sends a request to another controller.
func (c *controllers) call(ctx context.Context, n *node, to int32, request wire.Message) (wire.Message, error) {
	switch r := request.(type) {
	case *wire.FetchRequest:
		r.ClusterID = &c.s.clusterID
	case *wire.FetchSnapshotRequest:
		r.ClusterID = &c.s.clusterID
	}
	response, err := n.controllers.Call(ctx, to, peer.Metadata, request)
	if r, ok := response.(*wire.FetchResponse); ok {
		if r.ErrorCode == kafka.InconsistentClusterID {
			return nil, n.controllers.Stranger(ctx, to, peer.Metadata)
		}
		c.mu.Lock()
		for _, e := range r.NodeEndpoints {
			c.named[e.NodeID] = peer.Endpoint{Host: e.Host, Port: int(e.Port)}
		}
		c.mu.Unlock()
	}
	return response, err
}

// laneOf sets changes of the voters apart: they are answered when they are committed.
func laneOf(request wire.Message) peer.Lane {
	switch r := request.(type) {
	case *wire.AddRaftVoterRequest, *wire.RemoveRaftVoterRequest:
		return voterLane
	case *wire.DescribeClusterRequest:
		if r.Inspect != nil {
			return inspectLane
		}
	}
	return peer.Requests
}

const voterLane peer.Lane = 60

// inspectLane is for profiles, which take seconds.
const inspectLane peer.Lane = 66

// static are the voters of controller.quorum.voters as the metadata log would name them.
func (c *controllers) static() (voters []quorum.Voter) {
	for _, v := range c.s.cfg.Voters {
		voters = append(voters, quorum.Voter{ID: v.ID, Endpoints: []quorum.VoterEndpoint{{Name: c.s.cfg.controllerListener(), Host: v.Host, Port: uint16(v.Port)}}})
	}
	return voters
}

// controllerListener is the name of the controllers' listener, for which there is none in the properties of a node alone.
func (c *Config) controllerListener() string {
	if c.ControllerListener == "" {
		return "CONTROLLER"
	}
	return c.ControllerListener
}

// controllerTimeout is how long a connection to a controller, or a heartbeat, may take.
func (s *instance) controllerTimeout() time.Duration {
	return quorum.ParseTimeouts(s.cfg.values.int).Effective().Request
}

// open opens the metadata log. A node that has none gets it from the leader first: it is a broker alone, a controller that was
// formatted to get its vote later, or one whose metadata was moved to another directory.
func (c *controllers) open(ctx context.Context, n *node, machine quorum.StateMachine) (*quorum.Node, error) {
	s := c.s
	o := quorum.Options{FS: s.fs, Dir: s.cfg.MetadataLogDir, NodeID: s.cfg.NodeID, DirectoryID: n.dirs.metadata, StateMachine: machine, Log: s.log,
		Config: quorum.ParseConfig(s.cfg.values.int), Voters: c.static(), Observer: !s.cfg.Controller,
		Call: func(ctx context.Context, to int32, r wire.Message) (wire.Message, error) {
			return c.call(ctx, n, to, r)
		},
		BrokerSession: s.cfg.values.millis("broker.session.timeout.ms"),
		Contacts:      c.contacts,
		History:       func() kafka.UUID { return historyOf(n.loader.Image()) },
		VotersChanged: func(voters quorum.Voters) { c.changed(n, voters) },
		Failed: func(err error) {
			n.deafen()
			s.fail(fmt.Errorf("the metadata log failed: %w", err))
		}}
	if s.cfg.Controller {
		o.Send = func(from quorum.Sender, to int32, messages []quorum.Message) { s.sendFrames(n, from, to, messages) }
	}
	begun, err := quorum.HasMetadata(s.fs, s.cfg.MetadataLogDir)
	if err != nil {
		return nil, err
	}
	staticVoter := s.cfg.Controller && len(s.cfg.Voters) > 0
	if !begun && s.founds && s.cfg.Controller && len(s.cfg.ControllerServers) > 0 {
		if err := c.found(ctx, n, o); err != nil {
			return nil, err
		}
	} else if !begun && len(c.contacts()) > 0 && !(staticVoter && quorum.Bootstrapped(s.fs, s.cfg.MetadataLogDir)) {
		s.at("the metadata is fetched from a controller")
		if err := quorum.Join(ctx, o); err != nil {
			return nil, err
		}
	}
	opened, err := quorum.Open(o)
	if err != nil {
		return nil, err
	}
	s.protectMetadata()
	if staticVoter {
		c.admitVoters(n)
	}
	return opened, nil
}

// admitVoters lets the other voters log in with the nodes' SCRAM user until this one has replayed its first record. A replaced disk gets
// the users from a leader, whose election may need this node's vote.
func (c *controllers) admitVoters(n *node) {
	empty := func() bool { return n.loader.Image().Offset() < 0 }
	for _, k := range c.s.sockets {
		if k.cfg.Name == c.s.cfg.ControllerListener && k.sasl != nil && k.founding == nil && empty() {
			k.sasl.AcceptOwnUser(c.s.cfg.values.text("sasl.mechanism.controller.protocol"), empty)
		}
	}
}

// announce tells the leader where this node listens as a controller, when the metadata log says something else, and asks for a vote when
// the node is to give itself one.
func (c *controllers) announce(ctx context.Context, n *node) {
	for begun := time.Now(); ; {
		pause := announceEvery
		if n.quorum.KRaftVersion() >= 1 {
			if request := c.outdated(n); request != nil {
				c.update(ctx, n, request)
			}
		}
		if c.s.seeksVote(n) {
			c.join(ctx, n)
			if time.Since(begun) < voteTimeout {
				pause = joinEvery
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

const announceEvery = 3 * time.Second

// outdated returns what the log should say of this voter; nil when it does, or when this node has no vote.
func (c *controllers) outdated(n *node) *wire.UpdateRaftVoterRequest {
	endpoints := c.s.endpoints(true)
	for _, v := range n.quorum.Voters().Voters {
		if v.VoterID != c.s.cfg.NodeID || v.VoterDirectoryID != n.dirs.metadata || len(endpoints) == 0 {
			continue
		}
		request := wire.NewUpdateRaftVoterRequest()
		request.ClusterID, request.VoterID, request.VoterDirectoryID = &c.s.clusterID, v.VoterID, v.VoterDirectoryID
		request.KraftVersionFeature.MaxSupportedVersion = 1
		same := len(endpoints) == len(v.Endpoints)
		for i, e := range endpoints {
			same = same && v.Endpoints[i] == wire.VotersRecordEndpoints{Name: e.Name, Host: e.Host, Port: e.Port}
			request.Listeners = append(request.Listeners, wire.UpdateRaftVoterRequestListeners{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		if !same {
			return request
		}
	}
	return nil
}

func (c *controllers) update(ctx context.Context, n *node, request *wire.UpdateRaftVoterRequest) {
	leader, epoch := n.quorum.Leader()
	request.CurrentLeaderEpoch = epoch
	var err error
	switch leader {
	case kafka.NoNode:
		return
	case c.s.cfg.NodeID:
		v := quorum.Voter{ID: request.VoterID, DirectoryID: request.VoterDirectoryID}
		for _, l := range request.Listeners {
			v.Endpoints = append(v.Endpoints, quorum.VoterEndpoint{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		err = n.quorum.UpdateVoter(ctx, v)
	default:
		ctx, cancel := context.WithTimeout(ctx, announceEvery)
		defer cancel()
		var response wire.Message
		if response, err = n.controllers.Call(ctx, leader, peer.Requests, request); err == nil && response.(*wire.UpdateRaftVoterResponse).ErrorCode != kafka.None {
			err = response.(*wire.UpdateRaftVoterResponse).ErrorCode
		}
	}
	if err != nil {
		c.s.log.Debug("the quorum does not note yet where this controller listens", "err", err)
	}
}

// localController is the controller of this node, which also raises kraft.version, which the quorum keeps, and takes what concerns findings.
type localController struct {
	*controller.Controller
	quorum   *quorum.Node
	findings *watch.Watcher
}

// Decide is that of the controller. An update of features is checked whole before kraft.version is raised.
func (d localController) Decide(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, int64, error) {
	if r, ok := request.(*wire.DescribeClusterRequest); ok {
		return d.findings.Decide(ctx, caller, r)
	}
	if refusal := d.RefuseOldBroker(request); refusal != nil {
		return refusal, -1, nil
	}
	update, ok := request.(*wire.UpdateFeaturesRequest)
	if ok && !update.ValidateOnly && d.quorum.KRaftVersion() < 1 && slices.ContainsFunc(update.FeatureUpdates, func(u wire.UpdateFeaturesRequestFeatureUpdates) bool {
		return u.Feature == "kraft.version" && u.MaxVersionLevel == 1
	}) {
		check := *update
		check.ValidateOnly = true
		response, offset, err := d.Controller.Decide(ctx, caller, &check, version)
		if r, _ := response.(*wire.UpdateFeaturesResponse); err != nil || r.ErrorCode != kafka.None {
			return response, offset, err
		}
		if err := d.quorum.UpgradeKRaftVersion(ctx); err != nil {
			if kafka.CodeOf(err) == kafka.NotLeaderOrFollower {
				return nil, -1, kafka.NotController.Errorf("%v", err)
			}
			refusal := wire.NewUpdateFeaturesResponse()
			refusal.ErrorCode, refusal.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
			return refusal, -1, nil
		}
	}
	return d.Controller.Decide(ctx, caller, request, version)
}

// Handle is that of the controller, with Decide.
func (d localController) Handle(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	response, _, err := d.Decide(ctx, caller, request, version)
	return response, err
}

// parseServers reads host:port entries that were checked.
func parseServers(servers []string) (all []peer.Endpoint) {
	for _, s := range servers {
		if host, port, err := splitHostPort(s); err == nil {
			all = append(all, peer.Endpoint{Host: host, Port: port})
		}
	}
	return all
}
