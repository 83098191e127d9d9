package peer

import "errors"

var errForgotten = errors.New("the node was fenced or has registered again")

// Forget closes all connections to a node, and fails their requests. Watch reports neither Closed nor Refused until the node has been
// reached again, since these signs would be about its previous process. Forget does not block.
func (p *Pool) Forget(node int32) {
	p.mu.Lock()
	k := p.keepers[node]
	p.mu.Unlock()
	if k != nil {
		k.forget()
	}
	for _, c := range p.detach(node, func(Lane) bool { return true }) {
		c.reset(errForgotten)
	}
}

// Renew has later calls to a node use new connections, and lets the requests under way finish. It is for a node whose new process may
// be answering already. The connection of Send notices a dead peer by itself.
func (p *Pool) Renew(node int32) {
	for _, c := range p.detach(node, func(lane Lane) bool { return lane != frames }) {
		c.retire()
	}
}

// detach takes connections to a node out of the pool, and drops the cached addresses of its host.
func (p *Pool) detach(node int32, wanted func(Lane) bool) (conns []*conn) {
	if at, ok := p.o.Locate(node); ok {
		p.forget(at.Host)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for a, s := range p.slots {
		if a.node != node || !wanted(a.lane) {
			continue
		}
		s.mu.Lock()
		if s.conn != nil {
			conns = append(conns, s.conn)
			s.conn = nil
		}
		s.mu.Unlock()
	}
	return conns
}
