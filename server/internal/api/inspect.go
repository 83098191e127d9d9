package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/bundleproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/profile"
)

// The private tagged field of DescribeCluster by which `doctor --bundle` asks a node about its process. A broker forwards the request to a
// voter that the client cannot reach, after checking the client's permission on the cluster: Describe for the metrics, DescribeConfigs for
// the settings, and Alter for a profile. An anonymous caller on another machine gets no profile, whatever the ACLs allow.

func (c *call) inspect(requested *wire.DescribeClusterRequestInspect) *wire.DescribeClusterResponseInspection {
	if requested == nil {
		return nil
	}
	data, err := c.inspected(requested)
	if err != nil {
		return &wire.DescribeClusterResponseInspection{ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err), Data: []byte{}}
	}
	return &wire.DescribeClusterResponseInspection{Data: data}
}

func (c *call) inspected(requested *wire.DescribeClusterRequestInspect) ([]byte, error) {
	if err := c.mayInspect(requested.Kind); err != nil {
		return nil, err
	}
	switch {
	case requested.NodeID != c.t.o.NodeID:
		return c.inspectVoter(requested)
	case requested.Kind == bundleproto.Metrics:
		return c.ownMetrics()
	case requested.Kind == bundleproto.Settings:
		own := wire.DescribeConfigsRequestResources{ResourceType: int8(kafka.ResourceBroker), ResourceName: strconv.Itoa(int(requested.NodeID))}
		request := &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{own}}
		return describeConfigs(c, request).AppendTo(nil, bundleproto.SettingsVersion), nil
	}
	data, err := profile.Take(c, profile.Kind(requested.Kind), amount.Millis(int64(requested.DurationMs)))
	switch {
	case errors.Is(err, profile.ErrInvalid):
		return nil, kafka.InvalidRequest.Errorf("%v", err)
	case err != nil:
		return nil, kafka.RequestTimedOut.Errorf("%v", err)
	}
	return data, nil
}

func (c *call) mayInspect(kind string) error {
	op, needs := OpAlter, "profiles need Alter"
	switch kind {
	case bundleproto.Metrics:
		op, needs = OpDescribe, "metrics need Describe"
	case bundleproto.Settings:
		op, needs = OpDescribeConfigs, "settings need DescribeConfigs"
	}
	if !c.allowed(op, ResCluster, clusterName) {
		return kafka.ClusterAuthorizationFailed.Errorf("%s on the cluster", needs)
	}
	peer, _ := c.Conn.Remote.(*net.TCPAddr)
	if op == OpAlter && c.Conn.Principal == "User:ANONYMOUS" && (peer == nil || !peer.IP.IsLoopback()) {
		return kafka.ClusterAuthorizationFailed.Errorf("without authentication, node %d serves profiles only to local clients",
			c.t.o.NodeID)
	}
	return nil
}

func (c *call) ownMetrics() ([]byte, error) {
	if c.t.o.Metrics == nil {
		return nil, kafka.BrokerNotAvailable.Errorf("node %d is starting", c.t.o.NodeID)
	}
	defer c.t.token(manyPartitions)() // a few bytes ask for megabytes
	var page bytes.Buffer
	packer := gzip.NewWriter(&page)
	if err := errors.Join(c.t.o.Metrics(packer), packer.Close()); err != nil {
		return nil, kafka.UnknownServerError.Errorf("%v", err)
	}
	return page.Bytes(), nil
}

// inspectTimeout is how long a broker waits for a voter, in addition to the duration of a profile.
const inspectTimeout = 3 * time.Second

func (c *call) inspectVoter(requested *wire.DescribeClusterRequestInspect) ([]byte, error) {
	if c.t.o.SendToController == nil || !slices.Contains(c.t.voters(), requested.NodeID) {
		return nil, kafka.InvalidRequest.Errorf("node %d answers for itself and for voters, not for node %d", c.t.o.NodeID, requested.NodeID)
	}
	ctx, cancel := context.WithTimeout(c, inspectTimeout+min(max(amount.Millis(int64(requested.DurationMs)), 0), profile.MaxDuration))
	defer cancel()
	reply, err := c.t.o.SendToController(ctx, requested.NodeID, &wire.DescribeClusterRequest{EndpointType: endpointsOfControllers, Inspect: requested})
	response, _ := reply.(*wire.DescribeClusterResponse)
	switch {
	case err != nil || response == nil:
		return nil, kafka.BrokerNotAvailable.Errorf("it did not answer broker %d", c.t.o.NodeID)
	case response.ErrorCode != kafka.None:
		return nil, response.ErrorCode.Errorf("it refused broker %d with %s", c.t.o.NodeID, response.ErrorCode)
	case response.Inspection == nil:
		return nil, kafka.UnsupportedVersion
	case response.Inspection.ErrorCode != kafka.None:
		code, message := response.Inspection.ErrorCode, response.Inspection.ErrorMessage
		if message == nil {
			return nil, code
		}
		return nil, code.Errorf("%s", *message)
	}
	return response.Inspection.Data, nil
}
