package quorum

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// begunBy is what a controller has whose metadata began with these voters.
func begunBy(t *testing.T, voters ...*BootstrapPeer) []byte {
	t.Helper()
	disk := vfs.NewMem()
	if err := FormatTogether(disk, "/", nil, voters); err != nil {
		t.Fatal(err)
	}
	begun, snapshot, err := FirstSnapshot(disk, "/")
	if err != nil || !begun || len(snapshot) == 0 {
		t.Fatalf("begun %v with %d bytes, %v", begun, len(snapshot), err)
	}
	return snapshot
}

func TestDecideFounding(t *testing.T) {
	founder := func(id int32, directory byte) *BootstrapPeer {
		return &BootstrapPeer{Voter: Voter{ID: id, DirectoryID: kafka.DirectoryID{directory}, Endpoints: []VoterEndpoint{{"CONTROLLER", fmt.Sprint("c", id), 9093}}}}
	}
	one, two, three, replaced := founder(1, 1), founder(2, 2), founder(3, 3), founder(1, 9)
	begun := func(f *BootstrapPeer, voters ...*BootstrapPeer) *BootstrapPeer {
		now := *f
		now.HasMetadata = true
		if len(voters) > 0 {
			now.Snapshot = begunBy(t, voters...)
		}
		return &now
	}
	damaged := begun(two, one, two, three)
	damaged.Snapshot[len(damaged.Snapshot)/2] ^= 1
	for _, c := range []struct {
		what    string
		me      *BootstrapPeer
		answers []*BootstrapPeer
		next    BootstrapAction
		why     string
	}{
		{"all are new, and this one has the lowest number", one, []*BootstrapPeer{three, one, two}, BootstrapFormat, ""},
		{"all are new, and another one has the lowest number", two, []*BootstrapPeer{one, two, three}, BootstrapRetry, "the lowest node.id begins"},
		{"one is missing", one, []*BootstrapPeer{one, two, nil}, BootstrapRetry, "no answer came from c:2"},
		{"another has begun with this directory", three, []*BootstrapPeer{begun(one, one, two, three), nil, three}, BootstrapAdopt, ""},
		{"this node had another directory when the cluster began", replaced, []*BootstrapPeer{replaced, begun(two, one, two, three), nil}, BootstrapJoin, ""},
		{"the cluster is so old that its beginning is gone", three, []*BootstrapPeer{begun(one), nil, three}, BootstrapJoin, ""},
		{"one has lost its directory, the other one has the beginning", three, []*BootstrapPeer{replaced, begun(two, one, two, three), three}, BootstrapAdopt, ""},
		{"the beginning is damaged", three, []*BootstrapPeer{one, damaged, three}, BootstrapJoin, ""},
		{"two addresses lead to one controller", one, []*BootstrapPeer{one, two, two}, BootstrapRetry, "c:1 and c:2 are the same controller"},
		{"two controllers have one number", one, []*BootstrapPeer{one, two, founder(2, 5)}, BootstrapRetry, "c:1 and c:2 both have the node.id 2"},
		{"this node is not one of them", founder(0, 8), []*BootstrapPeer{one, two, three}, BootstrapRetry, "node 0 is not among"},
		{"a controller alone", one, []*BootstrapPeer{one}, BootstrapFormat, ""},
	} {
		next, snapshot, why := DecideBootstrap(c.me.ID, c.me.DirectoryID, []string{"c:0", "c:1", "c:2"}[:len(c.answers)], c.answers)
		if next != c.next || !strings.Contains(why, c.why) || (next == BootstrapAdopt) != (len(snapshot) > 0) || (next == BootstrapRetry) != (why != "") {
			t.Errorf("%s: decided %d with a snapshot of %d bytes because of %q; want %d because of %q", c.what, next, len(snapshot), why, c.next, c.why)
		}
	}
}

// TestOneBeginning has controllers ask each other while some end, lose their directories and come back, and answers are late. As long as a
// directory is left of the majority that began a cluster, no other majority begins one.
func TestOneBeginning(t *testing.T) {
	established := 0
	for seed := range uint64(100) {
		dice := rand.New(rand.NewPCG(seed, 7))
		type node struct {
			BootstrapPeer
			up      bool
			answers []*BootstrapPeer // to its questions, as far as they have come
		}
		nodes := make([]*node, 3+2*dice.IntN(2))
		asked := make([]string, len(nodes))
		drawn := byte(0)
		wipe := func(i int) {
			drawn++
			nodes[i].BootstrapPeer = BootstrapPeer{Voter: Voter{ID: int32(i), DirectoryID: kafka.DirectoryID{byte(i + 1), drawn}}}
		}
		for i := range nodes {
			nodes[i] = &node{up: true, answers: make([]*BootstrapPeer, len(nodes))}
			wipe(i)
		}
		first := "" // what the majority has begun with
		for range 400 {
			i := dice.IntN(len(nodes))
			n := nodes[i]
			switch event := dice.IntN(200); {
			case event == 0 && drawn < 250:
				wipe(i)
				n.up = false
			case event < 10:
				n.up = false
			case event < 40:
				n.up = true
			case !n.up || n.HasMetadata:
			case event < 160: // one more answer
				if j := dice.IntN(len(nodes)); nodes[j].up {
					now := nodes[j].BootstrapPeer
					n.answers[j] = &now
				}
				continue
			default:
				next, snapshot, _ := DecideBootstrap(n.ID, n.DirectoryID, asked, n.answers)
				switch next {
				case BootstrapFormat:
					n.HasMetadata, n.Snapshot = true, begunBy(t, n.answers...)
				case BootstrapAdopt:
					n.HasMetadata, n.Snapshot = true, snapshot
				case BootstrapJoin:
					n.HasMetadata = true // it has no vote
				}
			}
			if !n.up || n.HasMetadata || dice.IntN(4) == 0 { // the next round of questions
				clear(n.answers)
			}
			have := make(map[string]int)
			for _, n := range nodes {
				if votesIn(n.Snapshot, n.ID, n.DirectoryID) {
					have[string(n.Snapshot)]++
				}
			}
			if have[first] == 0 {
				first = ""
			}
			for snapshot, n := range have {
				if n <= len(nodes)/2 || snapshot == first {
					continue
				}
				if first != "" {
					t.Fatalf("seed %d: a second cluster has begun", seed)
				}
				first = snapshot
				established++
			}
		}
	}
	if established < 40 {
		t.Errorf("only %d clusters have begun", established)
	}
}
