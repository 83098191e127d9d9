package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// candidate is a server of database.hostname.
type candidate struct {
	link    *link
	history *logHistory
	replica bool   // it takes no writes, or receives them from another server
	missing string // see logHistory.missing
	// behind says that replication may still bring the missing transactions to this server.
	behind bool
}

// choose returns the first primary of database.hostname whose binlog continues from a position, or else the best other server.
// The position is nil if any log will do. The position is marked as interrupted if its own server has stopped logging.
func (t *task) choose(ctx context.Context, p *position) (*candidate, error) {
	var found []*candidate
	var failures []error
	defer clear(t.rejected)
	for _, host := range hosts(t.Config) {
		c, err := t.examine(ctx, host, p)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		found = append(found, c)
		if !c.replica && c.missing == "" {
			break
		}
	}
	chosen, err := best(found, failures)
	for _, c := range found {
		if c != chosen {
			c.link.close()
		}
	}
	return chosen, err
}

// best chooses among the servers that have answered. It accepts a gap only when waiting cannot avoid it.
func best(found []*candidate, failures []error) (*candidate, error) {
	if len(found) == 0 {
		return nil, errors.Join(failures...)
	}
	rank := func(c *candidate) int {
		switch {
		case !c.replica && c.missing == "":
			return 0
		case !c.replica && c.behind: // it has lost transactions, and a replica that has them does not follow it
			return 1
		case c.missing == "":
			return 2
		case !c.replica:
			return 3
		}
		return 4
	}
	switch c := slices.MinFunc(found, func(a, b *candidate) int { return rank(a) - rank(b) }); {
	case c.missing == "" || !c.replica:
		return c, nil
	case c.behind:
		return nil, fmt.Errorf("%s: %s; %w", c.link.host, c.missing, errBehind)
	case len(failures) > 0:
		return nil, fmt.Errorf("%w; and on %s %s", errors.Join(failures...), c.link.host, c.missing)
	default:
		return c, nil
	}
}

func (t *task) examine(ctx context.Context, host string, p *position) (_ *candidate, err error) {
	l := &link{c: t.Config, host: host}
	if l.k, err = dialTask(ctx, t.Config, host, nil); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*responseTimeout)
	defer cancel()
	c := &candidate{link: l}
	if err := c.read(ctx, p); err != nil {
		l.close()
		return nil, err
	}
	c.missing = cmp.Or(c.missing, t.rejected[host])
	return c, nil
}

func (c *candidate) read(ctx context.Context, p *position) (err error) {
	l := c.link
	if l.server, err = describeServer(ctx, l.k); err != nil {
		return err
	}
	channels, err := l.server.channels(ctx, l.k)
	if err := errors.Join(append(l.server.check(l.c, channels), err)...); err != nil {
		if p != nil && p.isInterrupted(l.server, channels) {
			p.Log.Interrupted = true
		}
		return err
	}
	c.replica = l.server.readOnly || slices.ContainsFunc(channels, func(c channel) bool { return c.running })
	if c.history, err = readHistory(ctx, l.k, l.server); err != nil || p == nil {
		return err
	}
	if c.history.reaches(p.at) {
		c.history.head, err = l.head(ctx, p.at)
	}
	c.missing, c.behind = c.history.missing(p)
	return err
}
