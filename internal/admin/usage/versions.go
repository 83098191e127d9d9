package usage

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// OldVersion is a version of a request that is older than what Apache Kafka 2.1 sends, or that the brokers no longer have.
type OldVersion struct {
	API     string `json:"api"`
	Version int16  `json:"version"`
	Refused bool   `json:"refused"` // the broker has closed the connection
}

// String returns a text such as "Fetch v4" or "Produce v2 (refused)".
func (v OldVersion) String() string {
	if v.Refused {
		return fmt.Sprintf("%s v%d (refused)", v.API, v.Version)
	}
	return fmt.Sprintf("%s v%d", v.API, v.Version)
}

// baseline has the versions of Apache Kafka 2.1, the oldest release that Kafka 4 works with (KIP-896), for the requests by which records
// and offsets move. Below them a client has neither zstd nor leader epochs. Other requests are left out, because current libraries send
// old versions of those where the newer ones add nothing.
var baseline = map[wire.APIKey]int16{
	wire.KeyProduce:      7,
	wire.KeyFetch:        10,
	wire.KeyOffsetCommit: 6,
	wire.KeyOffsetFetch:  5,
	wire.KeyJoinGroup:    3,
}

func oldVersion(sent wire.DescribeClusterResponseVersions) (OldVersion, bool) {
	key := wire.APIKey(sent.ApiKey)
	info, known := wire.Lookup(key)
	tooNew := sent.Refused && sent.Version > key.Baseline()
	old := known && !tooNew && (sent.Refused || sent.Version < baseline[key])
	return OldVersion{API: info.Name, Version: sent.Version, Refused: sent.Refused}, old
}
