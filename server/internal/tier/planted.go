package tier

import "github.com/millrace-io/millrace/internal/system/planted"

// Broken names rules that are broken on purpose, to show that the simulator finds them.
type Broken uint

// The rules.
const (
	BeginsBehindHoles      Broken = 1 << iota // what lies before a missing object counts as deleted
	FillsFromOtherBranches                    // a start deletes the other branches that reach beyond it, and they fill each other's holes
	KeepsOneDirectory                         // all periods of tiering share their directory
	AppliesEveryStart                         // the start of a dropped branch deletes the records that reuse its offsets
)

func (t *Tier) broken(rule Broken) bool { return planted.Enabled && t.options.Broken&rule != 0 }
