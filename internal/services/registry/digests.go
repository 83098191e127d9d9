package registry

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"weak"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

type digest = [sha256.Size]byte

// digests are the hashes of the two forms in which match compares a schema. resolved is zero for a format without a resolved form.
type digests struct{ canonical, resolved digest }

func digestsOf(canonical string, parsed format.Parsed) digests {
	d := digests{canonical: sha256.Sum256([]byte(canonical))}
	if whole, can := parsed.(format.Resolver); can {
		d.resolved = sha256.Sum256([]byte(whole.Resolved()))
	}
	return d
}

func (d digests) matches(other digests) bool {
	return d.canonical == other.canonical || d.resolved != digest{} && d.resolved == other.resolved
}

// digestCache has the digests of stored versions, so that a registration does not parse and print all earlier versions of its subject.
// Its zero value is ready.
type digestCache struct {
	mu    sync.Mutex
	known map[weak.Pointer[state.Version]]versionDigests // a version never changes, and the cache does not keep a deleted one alive
}

type versionDigests struct {
	digests
	// sources is the hash of the schemas that the version references. A reference to the latest version gets another text with each
	// registration in that subject, and the resolved form changes with it.
	sources digest
}

// maxDigests is how many versions the cache has. They take about 14 MB.
const maxDigests = 100_000

// of returns the digests of a version. It parses the version outside the cache of parsed schemas, which is for those in use.
func (c *digestCache) of(s *state.Snapshot, v *state.Version) (digests, error) {
	sources, err := sourcesOf(s, v.Subject, &v.Schema)
	if err != nil {
		return digests{}, err
	}
	key, sum := weak.Make(v), digestOfSources(sources)
	c.mu.Lock()
	known, found := c.known[key]
	c.mu.Unlock()
	if found && known.sources == sum {
		return known.digests, nil
	}
	parsed, err := parseText(&v.Schema, sources, parseOptions{})
	if err != nil {
		return digests{}, err
	}
	known = versionDigests{digestsOf(parsed.Canonical(), parsed), sum}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) >= maxDigests {
		c.known = make(map[weak.Pointer[state.Version]]versionDigests)
	}
	c.known[key] = known
	return known.digests, nil
}

func digestOfSources(sources []format.Source) digest {
	if len(sources) == 0 {
		return digest{}
	}
	hash := sha256.New()
	for _, source := range sources {
		fmt.Fprintf(hash, "%d %s%d %s", len(source.Name), source.Name, len(source.Text), source.Text)
	}
	return digest(hash.Sum(nil))
}
