package replica

import (
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// resizePools applies the dynamic broker settings in a metadata image that size thread pools: the number of replica fetchers, which
// also applies to each cluster link, and the number of copiers that upload segments to object storage. It also applies the limits
// of how long requests wait for object storage.
func (m *Manager) resizePools(image *metadata.Image) {
	if m.dynamicBroker == nil {
		return
	}
	c, err := m.dynamicBroker(image)
	if err != nil { // a client that talks to the controller directly can store any value
		// Verdict: harmless.
		m.log.Error("keeping the present numbers of threads, because a dynamic broker setting is invalid; correct it with kafka-configs",
			logged.ThreadSettingInvalid, "err", err)
		return
	}
	m.fetchers.Resize(c.Fetcher.Fetchers)
	m.links.resize(c.Fetcher.Fetchers)
	if m.tiers != nil {
		m.tiers.SetCopiers(c.Tier.Copiers)
		m.tiers.SetWaits(c.Tier)
	}
}

// resize changes the number of fetchers of every link, including those that start later.
func (all *linkSet) resize(fetchers int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.fetchers = fetchers
	for _, k := range all.all {
		k.fetchers.Resize(fetchers)
	}
}
