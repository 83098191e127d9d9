package api

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// DescribeCluster, versions 0 to 2: the nodes of one kind, 1 brokers or, on controllers (KIP-919), 2 controllers; fenced
// brokers when asked (KIP-1073). A controller tells only callers that may alter the cluster. Private tags tell a caller that asks
// and may describe the cluster which processes run: a rolling restart needs that.
const (
	endpointsOfBrokers     = 1
	endpointsOfControllers = 2
)

func describeCluster(c *call, request *wire.DescribeClusterRequest) wire.Message {
	response := wire.NewDescribeClusterResponse()
	own := int8(endpointsOfControllers)
	if c.t.ofBroker {
		own = endpointsOfBrokers
	}
	refuse := func(err error) wire.Message {
		response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		return response
	}
	switch {
	case !c.t.ofBroker && !c.allowed(OpAlter, ResCluster, clusterName):
		return refuse(kafka.ClusterAuthorizationFailed)
	case request.EndpointType != endpointsOfBrokers && request.EndpointType != endpointsOfControllers:
		return refuse(kafka.UnsupportedEndpointType.Errorf("unsupported endpoint type %d: 1 means brokers, 2 means controllers", request.EndpointType))
	case request.EndpointType != own && c.version() == 0:
		return refuse(kafka.InvalidRequest.Errorf("version 0 asks for brokers, and this listener is a controller's"))
	case request.EndpointType != own:
		return refuse(kafka.MismatchedEndpointType.Errorf("the request asks for endpoints of type %d, this listener has those of type %d", request.EndpointType, own))
	}
	if err := c.exchangeFindings(request, response); err != nil {
		return refuse(err)
	}
	response.EndpointType = own
	response.ClusterID = c.t.o.ClusterID
	response.ClusterAuthorizedOperations = c.authorizedOperations(request.IncludeClusterAuthorizedOperations, ResCluster, clusterName)
	processes := request.Processes && c.shows(OpDescribe, ResCluster, clusterName)
	if processes {
		response.Processes = c.processes()
	}
	c.describeUse(request, response)
	response.Inspection = c.inspect(request.Inspect)
	response.LetterList = c.queryLetters(request.LetterQuery)
	if !c.t.ofBroker {
		c.describeControllers(response)
		return response
	}
	for b := range c.image.Brokers() {
		if c.isFenced(b) && !request.IncludeFencedBrokers {
			continue
		}
		if host, port, ok := c.endpoint(b); ok {
			one := wire.DescribeClusterResponseBrokers{BrokerID: b.ID, Host: host, Port: port, Rack: b.Rack, IsFenced: c.isFenced(b), BrokerEpoch: -1}
			if processes {
				one.BrokerEpoch = b.Epoch
			}
			response.Brokers = append(response.Brokers, one)
			if !c.isFenced(b) && (b.ID == c.t.o.NodeID || response.ControllerID != c.t.o.NodeID) {
				response.ControllerID = b.ID // any broker forwards requests to the controller, and this one is known to be up
			}
		}
	}
	return response
}

// voterTimeout is how long a broker waits for a voter to say which software it runs.
const voterTimeout = 2 * time.Second

// processes describes this node. A broker adds the voters that are no brokers, which its client cannot reach.
func (c *call) processes() []wire.DescribeClusterResponseProcesses {
	o := &c.t.o
	all := []wire.DescribeClusterResponseProcesses{{NodeID: o.NodeID, Version: o.Version, StartedMs: o.Started.UnixMilli()}}
	if o.SendToController == nil {
		return all
	}
	for _, id := range c.t.voters() {
		if c.image.Broker(id) == nil && id != o.NodeID {
			all = append(all, wire.DescribeClusterResponseProcesses{NodeID: id})
		}
	}
	ctx, cancel := context.WithTimeout(c, voterTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := 1; i < len(all); i++ {
		voter := &all[i]
		if at := c.controllerAt(voter.NodeID); len(at) > 0 {
			voter.Host, voter.Port = at[0].Host, int32(at[0].Port)
		}
		wg.Go(func() {
			response, _ := o.SendToController(ctx, voter.NodeID, &wire.DescribeClusterRequest{EndpointType: endpointsOfControllers, Processes: true})
			if r, ok := response.(*wire.DescribeClusterResponse); ok && len(r.Processes) > 0 {
				voter.Version, voter.StartedMs = r.Processes[0].Version, r.Processes[0].StartedMs
			}
		})
	}
	wg.Wait()
	return all
}

// describeControllers lists the controllers that have registered or have a vote, and this one when none has.
func (c *call) describeControllers(response *wire.DescribeClusterResponse) {
	response.ControllerID, _ = c.t.o.Quorum.Leader()
	add := func(id int32, endpoints []metadata.Endpoint) {
		for _, e := range endpoints {
			if e.Name == c.Conn.Listener {
				response.Brokers = append(response.Brokers, wire.DescribeClusterResponseBrokers{BrokerID: id, Host: e.Host, Port: int32(e.Port), BrokerEpoch: -1})
			}
		}
	}
	listed := make(map[int32]bool)
	for n := range c.image.Controllers() {
		listed[n.ID] = true
		add(n.ID, n.Endpoints)
	}
	if voters := c.t.o.Quorum.Voters(); voters != nil {
		for _, v := range voters.Voters {
			if !listed[v.VoterID] {
				add(v.VoterID, c.endpointsOf(v.VoterID))
			}
		}
	}
	if len(response.Brokers) == 0 {
		add(c.t.o.NodeID, c.t.o.ControllerEndpoints)
	}
}
