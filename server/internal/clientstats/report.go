package clientstats

import (
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Report lists the clients, in no order.
func (c *Census) Report(now time.Time) *wire.DescribeClusterResponseCensus {
	c.mu.Lock()
	r := &wire.DescribeClusterResponseCensus{SinceMs: c.started.UnixMilli(), Forgotten: c.forgotten, UnlistedConnections: c.unlisted}
	connections := make(map[*Client]int, len(c.clients))
	for _, client := range c.clients {
		connections[client] = client.connections
	}
	c.mu.Unlock()
	r.Clients = make([]wire.DescribeClusterResponseClients, 0, len(connections))
	for client, n := range connections {
		r.Clients = append(r.Clients, client.report(n, now.UnixMilli()))
	}
	return r
}

func (c *Client) report(connections int, nowMs int64) wire.DescribeClusterResponseClients {
	c.dropUses((*Topic).isDeleted)
	r := wire.DescribeClusterResponseClients{
		Host: c.id.Host, Listener: c.id.Listener, Principal: c.id.Principal, ClientID: c.id.ClientID,
		SoftwareName: c.id.SoftwareName, SoftwareVersion: c.id.SoftwareVersion,
		Connections: int32(connections), FirstMs: c.firstMs, LastMs: max(c.firstMs, c.last.Load()), MoreTopics: c.incomplete.Load(),
		WrittenRate: c.written.rate(c.firstMs, nowMs), ReadRate: c.read.rate(c.firstMs, nowMs), Versions: c.sentVersions(),
		ThrottledMs: time.Duration(c.throttled.Load()).Milliseconds(), LastThrottledMs: c.lastThrottled.Load(),
	}
	for key, value := range c.topics.Range {
		u := value.(*use)
		r.ClientTopics = append(r.ClientTopics, wire.DescribeClusterResponseClientTopics{
			Name: key.(*Topic).name, WrittenMs: u.lastWrite.Load(), ReadMs: u.lastRead.Load(), PolledMs: u.lastPoll.Load(),
			WrittenRate: u.written.rate(u.firstMs, nowMs), ReadRate: u.read.rate(u.firstMs, nowMs),
		})
	}
	// Any client can use the names of a node, but it cannot hide its writes and reads in this way.
	r.Node = c.id.NamesANode() && len(r.ClientTopics) == 0 && !r.MoreTopics
	return r
}

// NamesANode reports whether the identity is what package peer sends.
func (id Identity) NamesANode() bool {
	return id.SoftwareName == "millrace" && id.SoftwareVersion == "1" && strings.HasPrefix(id.ClientID, "node-")
}

func (c *Client) sentVersions() (sent []wire.DescribeClusterResponseVersions) {
	for key := range c.versions {
		bits := c.versions[key].Load()
		if bits == 0 {
			continue
		}
		info, known := wire.Lookup(wire.APIKey(key))
		for version := range int16(maxVersions) {
			if bits&(1<<version) != 0 {
				refused := !known || version < info.MinVersion || version > info.MaxVersion
				sent = append(sent, wire.DescribeClusterResponseVersions{ApiKey: int16(key), Version: version, Refused: refused})
			}
		}
	}
	return sent
}
